package setup

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFenceLibraryIsLinked(t *testing.T) {
	n := Node{Root: t.TempDir()}
	put(t, filepath.Join(n.Root, "usr/sbin/dlm_stonith"), "\x00libstonithd.so.26\x00", 0o755)
	put(t, filepath.Join(n.Root, "usr/lib64/libstonithd.so.56"), "", 0o644)
	for range 2 { // The change is needed until the link exists, even if the file is already written.
		all, err := changes(n.planFenceLibrary)
		require.NoError(t, err)
		require.Len(t, all, 1)
		assert.Equal(t, "systemd-tmpfiles --create /etc/tmpfiles.d/one-clvm-dlm.conf", all[0].Then)
		makeAll(t, all)
	}
	assert.Contains(t, get(t, filepath.Join(n.Root, fenceLibraryFile)), "\nL+ /usr/lib64/libstonithd.so.26 - - - - libstonithd.so.56\n")

	put(t, filepath.Join(n.Root, "usr/lib64/libstonithd.so.26"), "", 0o644)
	all, err := changes(n.planFenceLibrary)
	require.NoError(t, err)
	assert.Empty(t, all)
}
