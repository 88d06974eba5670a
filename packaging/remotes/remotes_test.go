package remotes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
)

// host has the shell scripts of this package, changed so that they look for one-clvm in programs.
type host struct {
	*testing.T
	remotes, programs string
}

func newHost(t *testing.T) host {
	h := host{t, t.TempDir(), t.TempDir()}
	for _, directory := range []string{Router, KVMProbes, MonitorClient} {
		for name, text := range listScripts(directory) {
			h.write(filepath.Join(h.remotes, directory, name), strings.ReplaceAll(text, "/usr/libexec/one-clvm", h.programs))
		}
	}
	return h
}

func (h host) write(path, text string) {
	require.NoError(h, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(h, os.WriteFile(path, []byte(text), 0o755))
}

// addProgram installs a program that prints its name, its arguments and its standard input.
func (h host) addProgram(directory, name string) {
	h.write(filepath.Join(directory, name), "#!/bin/sh\nprintf '%s|' "+name+" \"$@\"\ncat\n")
}

// call runs a script in its directory, and returns the output with the path of remotes removed.
func (h host) call(script string, env []string, args ...string) string {
	path := filepath.Join(h.remotes, script)
	result, err := run.Exec{}.Run(h.Context(), run.Cmd{Path: path, Args: args, Env: env, Dir: filepath.Dir(path), Stdin: strings.NewReader("input")})
	require.NoError(h, err)
	return strings.ReplaceAll(string(result.Stdout), h.remotes+"/", "")
}

const statusProbe, monitorProbe = KVMProbes + "/vm/status/one-clvm", KVMProbes + "/vm/monitor/one-clvm"

func (h host) isStockProbeEnabled() bool {
	info, err := os.Stat(filepath.Join(h.remotes, KVMProbes, "vm/status/state.rb"))
	require.NoError(h, err)
	return info.Mode()&0o100 != 0
}

func TestHostWithoutOneCLVMRunsTheStockScripts(t *testing.T) {
	h := newHost(t)
	h.addProgram(h.remotes, "vmm/kvm/cancel")
	h.addProgram(h.remotes, KVMProbes+"/vm/status/state.rb")
	require.NoError(t, os.Chmod(filepath.Join(h.remotes, KVMProbes, "vm/status/state.rb"), 0o644)) // The host was a node.

	assert.Equal(t, "vmm/kvm/cancel|a b||input", h.call(Router+"/cancel", nil, "a b", ""))
	assert.Empty(t, h.call(monitorProbe, nil)+h.call(statusProbe, nil))
	assert.True(t, h.isStockProbeEnabled())
}

func TestNodeRunsTheRouter(t *testing.T) {
	h := newHost(t)
	h.addProgram(h.programs, "route")
	for _, script := range []string{Router + "/cancel", statusProbe, monitorProbe} {
		assert.Equal(t, "route|"+script+"|a b|input", h.call(script, nil, "a b"))
	}
}

// A node with an earlier release has vmm-rhcs, but no router.
func TestNodeWithAnEarlierRelease(t *testing.T) {
	h := newHost(t)
	h.addProgram(h.programs, "vmm-rhcs")
	h.addProgram(h.remotes, KVMProbes+"/vm/status/state.rb")

	assert.Empty(t, h.call(statusProbe, nil, "kvm"))
	assert.True(t, h.isStockProbeEnabled(), "kvm host")
	assert.Equal(t, "vmm-rhcs|"+statusProbe+"|kvm|input", h.call(statusProbe, []string{"ONE_CLVM_IM_MAD=rhcs"}, "kvm"))
	assert.False(t, h.isStockProbeEnabled(), "rhcs host")
}

func TestRHCSHostRunsTheMonitorClientOfKVM(t *testing.T) {
	h := newHost(t)
	const stock, own = "im/kvm.d/monitord-client_control.sh", MonitorClient + "/one-clvm_control.sh" //nolint:misspell // OpenNebula's file name
	h.addProgram(h.remotes, stock)
	assert.Equal(t, stock+"|kvm|3|node1|input", h.call(own, nil, "rhcs", "3", "node1"))
	assert.Equal(t, stock+"|stop|kvm|3|node1|input", h.call(own, nil, "stop", "rhcs", "3", "node1"))
}
