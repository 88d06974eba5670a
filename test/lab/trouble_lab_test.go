//go:build lab

package lab

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/lab/wire"
)

// troubled is how many VMs there are: half of them on each node.
const troubled = 30

// TestTroubles makes one fault after the other. During each the cluster stops a VM on the node in trouble, and
// looks at another one anew. All others run on, in the same processes, and no node is fenced.
func TestTroubles(t *testing.T) {
	s, _ := startCrowd(t, troubled)
	one, two := s.Nodes[0], s.Nodes[1]
	s.watchesSeldom(one)
	do := func(argv ...string) func() { return func() { s.Output(s.T, two, argv...) } }
	slow := func(requests int) func() { return func() { require.NoError(s, two.SlowDisks(s.Context(), requests)) } }
	links := func(change func(*cluster.Node, context.Context, cluster.Link) error) func() {
		return func() {
			for _, n := range s.Nodes {
				require.NoError(s, change(n, s.Context(), cluster.Management))
			}
		}
	}
	faults, lost := 0, 0
	for i, f := range []struct {
		name       string
		make, mend func()
	}{
		{"lvmlockd was killed", do("pkill", "-KILL", "-x", "lvmlockd"), func() {
			s.RestartLVMLockd(s.T, two, "--adopt", "1")
			s.Output(s.T, two, cluster.Program, "recover-locks")
		}},
		{"the lock manager is frozen", do("pkill", "-STOP", "-x", "lvmlockd"), do("pkill", "-CONT", "-x", "lvmlockd")},
		{"the SAN is slow", slow(5), slow(0)},
		{"the front-end is away", links((*cluster.Node).Cut), links((*cluster.Node).Heal)},
		{"libvirt hangs", do("pkill", "-STOP", "-x", "libvirtd"), do("pkill", "-CONT", "-x", "libvirtd")},
		{"GFS2 has withdrawn", func() { s.withdraws(two) }, nil},
		{"a dead node cannot be fenced", func() {
			require.NoError(s, s.RefuseFencing(true))
			require.NoError(s, two.Kill())
			s.await("fencing fails", func() bool { return strings.Contains(s.fencing(), "off "+two.Name+": the fence device refuses") })
		}, func() { s.Output(s.T, one, "dlm_tool", "fence_ack", fmt.Sprint(two.Index)) }}, // as a person who has seen it off
	} {
		s.sub(f.name, func() {
			on, ends := two, 2*i+1 // the odd ones are there
			before := s.processes()
			f.make()
			if running, err := two.Running(); err == nil && !running {
				on, ends = one, 2*i+2
				maps.DeleteFunc(before, func(_, process string) bool { return strings.HasPrefix(process, two.Name) })
			}
			began := time.Now()
			s.stops(on, ends)
			s.Logf("%s has ended after %.0f s", name(ends), time.Since(began).Seconds())
			s.looksAnew(on, ends+2)
			if f.mend != nil {
				f.mend()
				s.await("its disk is free", func() bool { return s.volumes(on)[volume(ends, 0)].Mode == lvm.Off })
			}
			delete(before, name(ends))
			after := s.processes()
			for vm, process := range before {
				if after[vm] != process {
					s.Logf("LOST: %s was process %s, and is %q", vm, process, after[vm])
					lost++
				}
			}
			faults++
		})
	}
	lost += strings.Count(s.fencing(), ": "+wire.FenceDone) // nodes; nobody fences the dead one
	fmt.Printf("trouble: %d faults, %d bystanders lost\n", faults, lost)
	assert.Zero(t, lost)
}

// watchesSeldom has the cluster look at the VMs once a minute: emulated nodes would do nothing else.
func (s *site) watchesSeldom(n *cluster.Node) {
	s.Helper()
	s.Output(s.T, n, "sh", "-c", `cibadmin -Q -o resources | sed 's/name="monitor" interval="10s" timeout="30s"/name="monitor" interval="60s" timeout="120s"/' | cibadmin -R -o resources -p`)
	s.Output(s.T, n, "crm_resource", "--wait", "--timeout=600s")
}

// processes are those of the hypervisor on all nodes, by the VM's name.
func (s *site) processes() map[string]string {
	s.Helper()
	all := map[string]string{}
	for _, n := range s.Nodes {
		if running, err := n.Running(); err == nil && !running {
			continue
		}
		for line := range strings.Lines(s.Output(s.T, n, "pgrep", "-a", "qemu")) {
			process, command, _ := strings.Cut(line, " ")
			_, vm, _ := strings.Cut(command, "guest=")
			vm, _, _ = strings.Cut(vm, ",")
			all[vm] = n.Name + " " + process
		}
	}
	return all
}

// withdraws has a node give up its GFS2.
func (s *site) withdraws(n *cluster.Node) {
	s.Helper()
	// Whoever withdraws waits for the others to recover the journal.
	s.Output(s.T, n, "sh", "-c", "(echo 1 > /sys/fs/gfs2/lab:home/withdraw) < /dev/null > /dev/null 2>&1 &")
	s.await("it has withdrawn", func() bool { return s.Output(s.T, n, "cat", "/sys/fs/gfs2/lab:home/withdraw") == "1\n" })
}

// stops has the cluster stop a VM on a node, and waits for that.
func (s *site) stops(n *cluster.Node, vm int) {
	s.Helper()
	s.Output(s.T, n, "crm_resource", "-r", name(vm), "--meta", "-p", "target-role", "-v", "Stopped")
	s.await("it has ended", func() bool {
		report := s.Output(s.T, n, "crm_mon", "-1", "--output-as=xml", "--resource="+name(vm), "--exclude=all", "--include=resources")
		return strings.Contains(report, `role="Stopped"`) && strings.Contains(report, `active="false"`) && !strings.Contains(report, "pending=")
	})
	assert.NotContains(s, s.processes(), name(vm))
}

// looksAnew has the cluster forget what it knows of a VM on a node, and waits until it watches it again.
func (s *site) looksAnew(n *cluster.Node, vm int) {
	s.Helper()
	watched := fmt.Sprintf(`//node_state[@uname='%s']//lrm_rsc_op[@operation_key='%s_monitor_60000'][@rc-code='0']`, n.Name, name(vm))
	s.Output(s.T, n, "crm_resource", "--refresh", "-r", name(vm), "-N", n.Name)
	s.await("it is watched", func() bool {
		_, err := n.Output(s.Context(), "cibadmin", "-Q", "--xpath", watched)
		return err == nil
	})
}
