package audit

import (
	"fmt"
	"strings"
	"time"

	"one-clvm/agent"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// Running says which nodes run each VM, as their hypervisors tell. On a silent one, which tells nothing,
// any may run.
func (s *State) Running() (on map[int][]*Node, silent []*Node) {
	on = map[int][]*Node{}
	for _, node := range s.Nodes {
		if node.Report.Audit.Domains == nil {
			silent = append(silent, node)
			continue
		}
		for _, d := range node.Report.Audit.Domains {
			on[d.VM] = append(on[d.VM], node)
		}
	}
	return on, silent
}

// machines compares what runs with oned and with the cluster. Nothing of it is repaired
// here: ending or starting a machine is for a person to decide.
func (s *State) machines() []Finding {
	runs, silent := s.Running()
	var all []Finding
	for _, id := range sortedKeys(runs) {
		if f, found := s.judgeMachine(id, runs[id]); found {
			all = append(all, f)
		}
	}
	if s.Alone || len(s.Unasked)+len(silent) > 0 { // there the cluster may have started what others miss
		return all
	}
	for _, id := range sortedKeys(s.VMs) {
		vm := s.VMs[id]
		at := s.At(host(vm))
		if len(runs[id]) > 0 || !running(vm) || at == nil {
			continue
		}
		f := Finding{Kind: Machine, Object: fmt.Sprintf("VM %d", id), Why: fmt.Sprintf("oned takes it for running on %s, and it runs nowhere", host(vm)),
			Repair: fmt.Sprintf("onevm show %d; start it again: onevm poweroff --hard %d, onevm resume %d", id, id, id)}
		if _, owned := s.service(id, at); owned {
			f.Repair = "unless the cluster is just moving it (crm_mon -1rf, clustat): " + f.Repair
		}
		all = append(all, f)
	}
	return all
}

func (s *State) judgeMachine(id int, nodes []*Node) (Finding, bool) {
	f := Finding{Kind: Machine, Object: fmt.Sprintf("VM %d", id)}
	vm, known := s.VMs[id]
	switch {
	case known && (migrating(vm) || vm.Last() != nil && !s.IsInGroup(vm)):
		return f, false // two for a while, or perhaps: the disks tell it, which are in another group
	case len(nodes) > 1:
		f.Why = "it runs on " + names(nodes) + ": two machines write the same disks"
		f.Repair = fmt.Sprintf("now, on all of these nodes but one: virsh destroy one-%d; then check its file systems", id)
	case !known:
		f.Why = fmt.Sprintf("it runs on %s, and oned does not have it", nodes[0].name())
		f.Repair = fmt.Sprintf("find out whose it is; on %s: virsh shutdown one-%d", nodes[0].name(), id)
	case !Settled(vm):
		return f, false
	case vm.State != opennebula.StateActive:
		f.Why = fmt.Sprintf("it runs on %s, and for oned it is %s", nodes[0].name(), StateOf(vm))
		f.Repair = fmt.Sprintf("on %s: virsh shutdown one-%d; or start it in oned", nodes[0].name(), id)
	case !nodes[0].is(host(vm)):
		f.Why = fmt.Sprintf("it runs on %s, and oned has it on %s", nodes[0].name(), host(vm))
		f.Repair = fmt.Sprintf("tell oned (one-migrate-hook reconcile), or move it back as oneadmin on %s: virsh -c qemu:///system migrate --live one-%d qemu+ssh://%s/system", nodes[0].name(), id, host(vm))
	default:
		return s.judgeService(vm, nodes[0])
	}
	return f, true
}

// judgeService: where there is a cluster manager, it has to have the machine, or nobody
// starts it again when its node dies.
func (s *State) judgeService(vm opennebula.VM, at *Node) (Finding, bool) {
	service, owned := s.service(vm.ID, at)
	if last := vm.Last(); !owned && last != nil && last.VMMAD != "" && last.VMMAD != onedconf.ClusterDriver {
		return Finding{}, false // OpenNebula's own driver has it, and its own hook starts it elsewhere
	}
	f := Finding{Kind: Unowned, Object: fmt.Sprintf("VM %d", vm.ID), Repair: fmt.Sprintf("deploy it again: onevm poweroff %d, onevm resume %d", vm.ID, vm.ID)}
	switch {
	case !owned && at.Report.Audit.Services == nil:
		return f, false // nobody says that this node has a cluster manager
	case !owned:
		f.Why = fmt.Sprintf("it runs on %s, and the cluster has no service for it: nobody starts it again when the node dies", at.name())
	case !service.Started:
		f.Why = fmt.Sprintf("it runs on %s, and its service is not started", at.name())
	case service.Node != "" && !at.is(service.Node):
		f.Why = fmt.Sprintf("it runs on %s, and the cluster has it on %s", at.name(), service.Node)
	default:
		return f, false
	}
	return f, true
}

// service of a VM, as its own node tells, or another one where that cannot. There may be several
// clusters, and each knows its own alone.
func (s *State) service(vm int, at *Node) (agent.Service, bool) {
	for _, n := range append([]*Node{at}, s.Nodes...) {
		for _, service := range n.Report.Audit.Services {
			if service.VM == vm {
				return service, true
			}
		}
	}
	return agent.Service{}, false
}

// spoolPatience is how long an event may wait: tries are five minutes apart at most.
const spoolPatience = 15 * time.Minute

// spools are those in which something has been waiting for too long, or cannot be told.
func (s *State) spools() []Finding {
	var all []Finding
	for _, n := range s.Nodes {
		spool := n.Report.Audit.Spool
		if spool == nil {
			continue
		}
		f := Finding{Kind: Spooled, Object: n.name() + ":" + spool.Dir}
		if age := s.Now.Sub(spool.Oldest); spool.Waiting > 0 && age > spoolPatience {
			f.Why = fmt.Sprintf("%d events wait, the first of them for %s: oned may have VMs where they are not", spool.Waiting, age.Round(time.Second))
			f.Repair = fmt.Sprintf("on %s: one-migrate-hook status, which says why; then one-migrate-hook deliver", n.name())
			all = append(all, f)
		}
		if len(spool.Unreadable) > 0 {
			f.Why = fmt.Sprintf("%d files in it are no events, or cannot be read: what they were to tell is lost", len(spool.Unreadable))
			f.Repair = fmt.Sprintf("on %s: look at them, then: one-migrate-hook reconcile on the front-end, and rm %s", n.name(), strings.Join(spool.Unreadable, " "))
			all = append(all, f)
		}
	}
	return all
}
