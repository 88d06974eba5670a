package opennebula_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/beevik/etree"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/opennebula"
	"one-clvm/test/fakeoned"
)

// warningsOfVM returns the lines of the warning attribute of VM 42.
func warningsOfVM(t *testing.T, oned *fakeoned.Server) []string {
	document := etree.NewDocument()
	require.NoError(t, document.ReadFromString(oned.Document(fakeoned.VMs, 42)))
	assert.Equal(t, "kept", document.FindElement("VM/USER_TEMPLATE/OTHER").Text())
	return strings.Split(document.FindElement("VM/USER_TEMPLATE/"+opennebula.WarningAttribute).Text(), "\n")
}

func TestVMWarningsAreListedNewestFirst(t *testing.T) {
	for _, release := range []string{"4.4.1", "7.4.0"} {
		oned, client := onedOf(t, release)
		oned.Put(fakeoned.VMs, 42, "<VM><ID>42</ID><TEMPLATE/><USER_TEMPLATE><OTHER>kept</OTHER></USER_TEMPLATE></VM>")
		require.NoError(t, client.AddVMWarnings(t.Context(), 42, []string{"first", "second"}))
		require.NoError(t, client.AddVMWarnings(t.Context(), 42, []string{"third"}))
		assert.Equal(t, []string{"third", "first", "second"}, warningsOfVM(t, oned), release)

		var many []string
		for i := range 30 {
			many = append(many, fmt.Sprint("warning ", i))
		}
		require.NoError(t, client.AddVMWarnings(t.Context(), 42, many))
		assert.Equal(t, append(many[:9:9], "21 more warnings of this action are in the system log of the front-end"), warningsOfVM(t, oned), release)
	}
}

// The update is made as oneadmin. Neither a warning nor the old value, which the VM's owner can edit, may set another
// attribute.
func TestWarningsStayText(t *testing.T) {
	oned, client := onedOf(t, "7.4.0")
	oned.Put(fakeoned.VMs, 42, `<VM><ID>42</ID><USER_TEMPLATE><OTHER>kept</OTHER><CLVM_WARNING>old" OTHER="set\</CLVM_WARNING></USER_TEMPLATE></VM>`)
	require.NoError(t, client.AddVMWarnings(t.Context(), 42, []string{"a \"name\"\nOTHER=set ]]> B\u00fcro\\", strings.Repeat("x", 1<<20)}))
	lines := warningsOfVM(t, oned)
	require.Len(t, lines, 3)
	assert.Equal(t, "a 'name' OTHER=set ]] > Buro/", lines[0])
	assert.Less(t, len(lines[1]), 1000)
	assert.Equal(t, "old' OTHER='set/", lines[2])
}

func TestWarningsAreLoggedAndStored(t *testing.T) {
	var stderr bytes.Buffer
	var syslog, stored []string
	report := opennebula.NewReporter(&stderr, opennebula.Version{Major: 7, Minor: 4})
	report.Syslog = func(line string) error { syslog = append(syslog, line); return nil }
	store := func(ctx context.Context, warnings []string) error { stored = warnings; return ctx.Err() }
	require.NoError(t, report.StoreWarnings(t.Context(), "clone", func(context.Context, []string) error { return errors.New("called") }))

	report.Info("no warning")
	report.Warn("disk %d is odd", 0)
	report.Warn("disk %d is odd", 0)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	require.NoError(t, report.StoreWarnings(cancelled, "clone", store))
	require.Len(t, stored, 1)
	assert.Regexp(t, `^20..-..-..T..:..:..Z clone: disk 0 is odd$`, stored[0])

	require.Error(t, report.StoreWarnings(t.Context(), "clone", func(context.Context, []string) error { return errors.New("oned is down") }))
	assert.Equal(t, []string{"disk 0 is odd", "disk 0 is odd", "cannot store the warnings in the attribute CLVM_WARNING: oned is down"}, syslog)
	assert.Contains(t, stderr.String(), "WARN: cannot store the warnings")
}
