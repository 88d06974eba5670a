package facts

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The names are those of dlm-controld 4.3.0-3 and libstonithd56 3.0.0-2 in Debian 13.
func TestFindMissingFenceLibrary(t *testing.T) {
	const lib = "usr/lib/x86_64-linux-gnu/libstonithd.so."
	files := map[string]string{"usr/sbin/dlm_stonith": "\x7fELF\x00libstonithd.so.26\x00stonith_api_kick\x00", lib + "56.0.0": ""}
	missing := &MissingLibrary{Path: "/" + lib + "26", Installed: "libstonithd.so.56"}
	for name, c := range map[string]struct {
		files, links map[string]string
		want         *MissingLibrary
	}{
		"Debian 13":         {files, map[string]string{lib + "56": "libstonithd.so.56.0.0"}, missing},
		"a dangling link":   {files, map[string]string{lib + "56": "libstonithd.so.56.0.0", lib + "26": "libstonithd.so.55"}, missing},
		"after setup":       {files, map[string]string{lib + "56": "libstonithd.so.56.0.0", lib + "26": "libstonithd.so.56"}, nil},
		"without Pacemaker": {files, nil, nil},
		"without dlm":       {map[string]string{lib + "56": ""}, nil, nil},
	} {
		got, err := FindMissingFenceLibrary(node(t, c.files, c.links))
		require.NoError(t, err, name)
		assert.Equal(t, c.want, got, name)
	}
}
