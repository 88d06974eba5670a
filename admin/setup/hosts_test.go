package setup

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
	"one-clvm/packaging/remotes"
)

// newKVMFrontEnd returns a front-end with OpenNebula 7.4 on which the package has just been installed.
func newKVMFrontEnd(t *testing.T) FrontEnd {
	t.Helper()
	f := frontEnd(t, "7.4.conf", seven)
	f.Wiring.KVMHosts, f.Remotes = true, t.TempDir()
	put(t, filepath.Join(f.Remotes, "VERSION"), "7.4.0\n", 0o644)
	for _, name := range []string{"deploy", "save.ceph", "opennebula_vm.rb"} {
		put(t, filepath.Join(f.Remotes, "vmm/kvm", name), "", 0o755)
	}
	require.NoError(t, remotes.Write(f.Remotes, remotes.All...))
	return f
}

// runSetup applies the front-end's changes, and returns the commands that they require.
func runSetup(t *testing.T, f FrontEnd) []string {
	t.Helper()
	changes, err := f.Changes()
	require.NoError(t, err)
	makeAll(t, changes)
	return CommandsOf(changes, nil)
}

func readConfig(t *testing.T, f FrontEnd) *opennebula.DaemonConfig {
	t.Helper()
	file, err := onedconf.Parse(get(t, f.OnedConf))
	require.NoError(t, err)
	return file.Config()
}

func TestSetupRoutesKVMHosts(t *testing.T) {
	f := newKVMFrontEnd(t)
	commands := runSetup(t, f)
	assert.Equal(t, []string{SyncCommand, restart}, commands, "the hosts need the scripts before oned uses them")
	assert.Equal(t, []string{restart, SyncCommand}, MoveSyncLast(commands))
	assert.True(t, onedconf.IsRouted(readConfig(t, f)))
	assert.Empty(t, runSetup(t, f))

	put(t, filepath.Join(f.Remotes, "VERSION"), "7.6.0\n", 0o644)
	put(t, filepath.Join(f.Remotes, "vmm/kvm/new_action"), "", 0o755)
	assert.Equal(t, []string{SyncCommand}, runSetup(t, f))
	assert.Equal(t, get(t, filepath.Join(f.Remotes, routerScript)), get(t, filepath.Join(f.Remotes, remotes.Router, "new_action")))
	assert.NoFileExists(t, filepath.Join(f.Remotes, remotes.Router, "save.ceph"))

	removal, err := f.PlanRemoval()
	require.NoError(t, err)
	makeAll(t, removal)
	assert.False(t, onedconf.IsRouted(readConfig(t, f)))
}

func TestSetupDoesNotRouteToMissingScripts(t *testing.T) {
	for _, directory := range []string{"", t.TempDir()} {
		f := newKVMFrontEnd(t)
		f.Remotes = directory
		assert.Equal(t, []string{restart}, runSetup(t, f))
		assert.False(t, onedconf.IsRouted(readConfig(t, f)))
	}
}

// With an earlier release, OpenNebula's own driver ran all VMs of kvm hosts.
func TestSetupKeepsTheDriverOfExistingDatastores(t *testing.T) {
	f := newKVMFrontEnd(t)
	oned := &records{
		all:   []opennebula.Datastore{{ID: 101, Type: opennebula.DatastoreSystem, TMMAD: "clvm", ClusterIDs: []int{0}, Template: map[string]string{"DISK_TYPE": "BLOCK"}}},
		hosts: []opennebula.Host{{VMMAD: "kvm"}}, conf: readConfig(t, f),
	}
	find := func() []onedconf.Datastore {
		found, err := f.findStockDatastores(t.Context(), oned, oned.all)
		require.NoError(t, err)
		return found
	}
	assert.Len(t, find(), 1)

	oned.vms = []opennebula.VM{{ID: 42, DeployID: "one-42", History: []opennebula.History{{VMMAD: "kvm"}}}}
	assert.Empty(t, find(), "an upgrade of OpenNebula has restored the VM_MAD")

	runSetup(t, f)
	oned.vms, oned.conf = nil, readConfig(t, f)
	assert.Empty(t, find(), "the datastore was created after setup")
}

// syncRunner answers onehost sync with one text on standard error for each call. An empty text is a success.
type syncRunner struct {
	stderr []string
	calls  []string
}

func (r *syncRunner) Run(_ context.Context, c run.Cmd) (run.Result, error) {
	text := r.stderr[min(len(r.calls), len(r.stderr)-1)]
	r.calls = append(r.calls, c.Path+" "+strings.Join(c.Args, " "))
	if text == "" {
		return run.Result{}, nil
	}
	return run.Result{Stderr: []byte(text)}, errors.New("exit status 255")
}

type instantClock struct{}

func (instantClock) Now() time.Time                             { return noon }
func (instantClock) Sleep(context.Context, time.Duration) error { return nil }

func TestHostSync(t *testing.T) {
	t.Setenv("ONE_LOCATION", "")
	const failed = "Failed to update the following hosts:\n* node2\n"
	for _, c := range []struct {
		name        string
		stderr      []string
		state       opennebula.HostState // of node2
		output, err string
	}{
		{"oned is starting", []string{"Connection refused", ""}, opennebula.HostMonitored, "", ""},
		{"a host is down", []string{failed}, opennebula.HostError, "not reachable: node2;", ""},
		{"a monitored host lacks the scripts", []string{failed}, opennebula.HostMonitored, "", "cannot copy files to host node2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			runner, out := &syncRunner{stderr: c.stderr}, &strings.Builder{}
			oned := &records{hosts: []opennebula.Host{{Name: "node1", State: opennebula.HostMonitored}, {Name: "node2", State: c.state}}}
			err := HostSync{Runner: runner, Clock: instantClock{}, Hosts: oned.Hosts}.Run(t.Context(), out)
			if c.err != "" {
				require.ErrorContains(t, err, c.err)
				return
			}
			require.NoError(t, err)
			assert.Contains(t, out.String(), c.output)
			assert.Len(t, runner.calls, len(c.stderr))
			assert.Equal(t, SyncCommand, runner.calls[0])
		})
	}
}

func TestHostSyncRestartsTheMonitorClientsOfRHCSHosts(t *testing.T) {
	t.Setenv("ONE_LOCATION", "")
	runner := &syncRunner{stderr: []string{""}}
	oned := &records{hosts: []opennebula.Host{
		{ID: 1, VMMAD: "kvm", State: opennebula.HostMonitored},
		{ID: 2, VMMAD: "rhcs", State: opennebula.HostMonitored},
		{ID: 3, VMMAD: "rhcs", State: opennebula.HostDisabled},
	}}
	require.NoError(t, HostSync{Runner: runner, Clock: instantClock{}, Hosts: oned.Hosts}.Run(t.Context(), &strings.Builder{}))
	assert.Equal(t, []string{SyncCommand, "runuser -u oneadmin -- onehost forceupdate 2"}, runner.calls)
}
