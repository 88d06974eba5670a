package vmm

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"one-clvm/cxmrc"
	"one-clvm/vmm/cluster"
)

// remotes returns the directory of OpenNebula's scripts on the node.
func (n *node) remotes() string { return filepath.Join(n.config().Root, n.config().Remotes) }

func TestShutdownOfAGuestThatIgnoresACPI(t *testing.T) {
	const press, destroy = "virsh shutdown one-42", "virsh destroy one-42"
	for name, c := range map[string]struct {
		kvmrc, features string
		calls           []string
	}{
		"FORCE_DESTROY":             {"export FORCE_DESTROY=yes\n", "", []string{press, press, destroy, off}},
		"FORCE_DESTROY is disabled": {"#export FORCE_DESTROY=yes\n", "", []string{press, press}},
		"CANCEL_NO_ACPI":            {"CANCEL_NO_ACPI=yes\n", "", []string{destroy, off}},
		"CANCEL_NO_ACPI with ACPI":  {"CANCEL_NO_ACPI=yes\n", "<features><acpi/></features>", []string{press, press}},
	} {
		t.Run(name, func(t *testing.T) {
			n := running(t)
			n.stubborn = true
			require.NoError(t, n.complete("<domain>"+c.features+"<devices/></domain>"))
			writeKVMRC(t, n.remotes(), c.kvmrc)
			failure := serve(t, n.agent(), n.request(cluster.VerbShutdown))
			assert.Equal(t, c.calls, n.calls)
			assert.Equal(t, n.state == "", failure == "", failure)
		})
	}
}

// oneadmin can replace kvmrc, which the agent reads as root.
func TestShutdownWithAnUnreadableKVMRC(t *testing.T) {
	n := running(t)
	writeKVMRC(t, n.remotes(), "")
	file := filepath.Join(n.remotes(), "etc/vmm/kvm/kvmrc")
	require.NoError(t, os.Remove(file))
	require.NoError(t, unix.Mkfifo(file, 0o600))
	assert.Empty(t, serve(t, n.agent(), n.request(cluster.VerbShutdown)))
	assert.Equal(t, []string{"virsh shutdown one-42", off}, n.calls)
}

func TestShutdownTimeout(t *testing.T) {
	for _, c := range []struct {
		cxmrc, kvmrc string
		want         int
	}{
		{"", "export SHUTDOWN_TIMEOUT=900", 900},
		{"SHUTDOWN_TIMEOUT=300", "export SHUTDOWN_TIMEOUT=900", 300},
		{"", "export SHUTDOWN_TIMEOUT=$OTHER", 300},
		{"", "export SHUTDOWN_TIMEOUT=0", 300},
		{"", "", 300},
	} {
		p := &peer{says: done}
		d, _, _ := front(p, "")
		var err error
		d.Config, err = cxmrc.Parse(strings.NewReader(c.cxmrc), "cxmrc", cxmrc.Driver)
		require.NoError(t, err)
		d.Remotes = t.TempDir()
		writeKVMRC(t, d.Remotes, c.kvmrc)
		require.NoError(t, d.Do(t.Context(), "shutdown", strings.Fields("one-42 node1 42 node1")))
		assert.Equal(t, c.want, p.got.Shutdown, "%+v", c)
	}
}
