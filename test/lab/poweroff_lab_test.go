//go:build lab

package lab

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
	"one-clvm/test/guest"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/lab/profile"
)

// Pacemaker restarts a VM whose QEMU is terminated, and leaves a VM off whose guest has powered off.
func TestGuestShutdown(t *testing.T) {
	s := startHA(t, profile.HASingle)
	n := s.Nodes[0]
	before := s.configuration(n)
	// The guest powers off when its power button is pressed. Neither Pacemaker nor the driver is involved.
	pressPowerButton := func() { s.Output(s.T, n, "virsh", "-c", "qemu:///system", "shutdown", name(vmID)) }
	restartsAfter := func(end func()) {
		s.Helper()
		process, boots := s.process(n, vmID), s.writing(n, vmID).Boots
		end()
		s.await("another process runs the VM", func() bool { now := s.process(n, vmID); return now != "" && now != process })
		s.comesTo(n, vmID)
		s.awaitGuest(n, vmID, "the guest boots", func(g guest.Counters) bool { return g.Boots == boots+1 })
	}
	s.sub("deploy", func() {
		s.guestVM(vmID, n.Name)
		s.deploy(n.Name, vmID)
	})
	s.sub("QEMU is terminated", func() {
		restartsAfter(func() { s.Output(s.T, n, "kill", "-TERM", s.process(n, vmID)) })
	})
	s.sub("the guest powers off", func() {
		pressPowerButton()
		s.await("the status probe reports POWEROFF", func() bool { return strings.Contains(s.probeStatus(n), `STATE="POWEROFF"`) })
		s.isOffEverywhere(vmID)
		assert.Equal(s, lvm.Off, s.volumes(n)[volume(vmID, 0)].Mode)
		assert.Equal(s, before, s.configuration(n))
	})
	s.sub("resume", func() {
		s.deploy(n.Name, vmID)
		assert.Equal(s, 3, s.runsOn(n, vmID).Boots)
		assert.NotContains(s, s.probeStatus(n), `STATE="POWEROFF"`)
	})
	s.sub("the monitor is killed before it disables the resource", func() {
		s.installStoppableDriver()
		restartsAfter(func() { s.killDriverAt(n, "poweroff.recorded", pressPowerButton) })
		assert.NotContains(s, s.probeStatus(n), `STATE="POWEROFF"`)
	})
	s.sub("the poll is killed after it has removed the resource", func() {
		s.killDriverAt(n, "cluster.remove", func() {
			pressPowerButton()
			const poll = `while "$@" && [ -e ` + driverStops + `/stop ]; do sleep 1; done >/dev/null 2>&1 &`
			s.Output(s.T, n, append([]string{"sh", "-c", poll, "sh"}, statusProbe...)...)
		})
		s.await("the status probe reports POWEROFF", func() bool { return strings.Contains(s.probeStatus(n), `STATE="POWEROFF"`) })
		assert.Equal(s, before, s.configuration(n))
		s.deploy(n.Name, vmID)
	})
	s.sub("ON_GUEST_SHUTDOWN=restart", func() {
		s.Output(s.T, n, "sed", "-i", "$a ON_GUEST_SHUTDOWN=restart", cluster.AgentConf)
		restartsAfter(pressPowerButton)
	})
	s.sub("FORCE_DESTROY", func() {
		for file, text := range map[string]string{"etc/vmm/kvm/kvmrc": "export FORCE_DESTROY=yes\n", "etc/tm/clvm/cxmrc": "SHUTDOWN_TIMEOUT=2\nSETTLE_TIMEOUT=120\n"} {
			require.NoError(s, n.Put(s.Context(), cluster.Remotes+"/"+file, strings.NewReader(text), 0o644, cluster.OneadminID))
		}
		// The guest polls the power button, and ignores the button once its enable bit is cleared.
		s.Output(s.T, n, "virsh", "-c", "qemu:///system", "qemu-monitor-command", name(vmID), "--hmp", "o /h 0x602 0")
		s.drives(n.Name, "shutdown", vmID, name(vmID), n.Name)
		s.isOffEverywhere(vmID)
		assert.Contains(s, s.Output(s.T, n, "tail", "-n", "3", "/var/log/libvirt/qemu/"+name(vmID)+".log"), "reason=destroyed")
	})
}

// killDriverAt calls trigger, and kills the first vmm-rhcs process on the node that reaches the failpoint.
func (s *site) killDriverAt(n *cluster.Node, point string, trigger func()) {
	s.Helper()
	require.NoError(s, n.Put(s.Context(), driverStops+"/stop", strings.NewReader(point+" 0"), 0o600, 0))
	trigger()
	pid := reached(s.T, n, driverStops, point)
	s.Output(s.T, n, "rm", "-f", driverStops+"/stop")
	s.Output(s.T, n, "kill", "-KILL", pid)
	s.Output(s.T, n, "rm", driverStops+"/reached")
}

var statusProbe = []string{"runuser", "-u", "oneadmin", "--", cluster.Driver, cluster.Remotes + "/im/kvm-probes.d/vm/status/one-clvm"}

// probeStatus returns the output of the status probe on a node.
func (s *site) probeStatus(n *cluster.Node) string {
	s.Helper()
	return s.Output(s.T, n, statusProbe...)
}
