// Package recovery ends what oned waits for in vain: VMs in transient states whose driver is
// gone, after a failover of the front-end or of a node. What the nodes, the cluster and the
// volumes say are facts; the decision is a function of oned's state and of them; and what is
// not clear needs a person.
package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"one-clvm/admin/audit"
	"one-clvm/agent"
	"one-clvm/hook"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// Disks is what became of a VM's volumes, as their tags say. The zero value is not to know.
type Disks string

// The states of a VM's volumes; of several disks the worst counts.
const (
	Whole    Disks = "whole"
	Building Disks = "building" // one was never completed
	Half     Disks = "half"     // an operation on one has not ended
	Missing  Disks = "missing"  // one is not there
	Gone     Disks = "gone"     // none is there
)

// Checkpoint is what became of a VM's saved memory. The zero value is not to know.
type Checkpoint string

// The states of a checkpoint.
const (
	Saved   Checkpoint = "saved"   // complete, by libvirt's own mark in it
	Partial Checkpoint = "partial" // its writing was cut off
	Absent  Checkpoint = "absent"
)

// Facts is what is known of a stuck VM besides oned's record.
type Facts struct {
	// Truth is where the VM runs, and the fates of the nodes. Truth.Doubt: that is not known.
	Truth      hook.Truth `json:"truth"`
	Disks      Disks      `json:"disks"`
	Checkpoint Checkpoint `json:"checkpoint"`
	// Busy is what still works for the VM; "" nothing. It is then not stuck.
	Busy string `json:"busy,omitempty"`
}

// Stuck is a VM in a state in which oned waits for something.
type Stuck struct {
	Version  opennebula.Version
	VM       int
	State    opennebula.State
	LCM      opennebula.LCMState
	Host     string // of the last history record: of a migration, the target
	Previous string // of the record before; "" there is none
	Driver   string // VM_MAD of the last record
	Facts    Facts
}

// Name of the state, as onevm shows it.
func (s Stuck) Name() string {
	return audit.StateOf(opennebula.VM{State: s.State, LCMState: s.LCM})
}

// Nodes ask all nodes of a system datastore for its volumes and homes; *audit.Auditor does.
type Nodes interface {
	Collect(ctx context.Context, t audit.Target) (*audit.State, error)
}

// API is what is needed of oned.
type API interface {
	hook.API
	DaemonConfig(ctx context.Context) (*opennebula.DaemonConfig, error)
}

// Recoverer finds stuck VMs and ends what they are stuck in.
type Recoverer struct {
	OneD    API
	Version opennebula.Version
	Nodes   Nodes
	// Clusters are asked where their VMs are; a VM may be in none.
	Clusters func(ctx context.Context) hook.Heard
	Work     Work // what still works on this front-end
	Now      func() time.Time
}

// seen is what all others have said.
type seen struct {
	hosts  []opennebula.Host
	at     time.Time            // before the nodes were asked
	states map[int]*audit.State // by system datastore; nil: nobody could say
	heard  hook.Heard
}

// Stuck collects what is known of all VMs that oned waits for. It changes nothing. With an error
// it is of those that oned tells of.
func (r *Recoverer) Stuck(ctx context.Context) ([]Stuck, error) {
	if err := r.seen(ctx); err != nil {
		return nil, err
	}
	vms, err := r.OneD.VMs(ctx)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(vms, func(a, b opennebula.VM) int { return cmp.Compare(a.ID, b.ID) })
	var waiting []*opennebula.VM
	var failed []error
	for _, listed := range vms {
		if !waits(&listed) {
			continue
		}
		vm, err := r.OneD.VM(ctx, listed.ID)
		switch {
		case errors.Is(err, opennebula.ErrUnreachable):
			return nil, err
		case err != nil:
			failed = append(failed, fmt.Errorf("VM %d: %w", listed.ID, err))
		case waits(vm): // else it has ended meanwhile
			waiting = append(waiting, vm)
		}
	}
	if len(waiting) == 0 {
		return nil, errors.Join(failed...)
	}
	said, err := r.ask(ctx, waiting)
	if err != nil {
		return nil, errors.Join(append(failed, err)...)
	}
	var all []Stuck
	for _, vm := range waiting {
		all = append(all, r.look(vm, said))
	}
	return all, errors.Join(failed...)
}

// ask hears everybody. The clusters come last: where a VM runs changes soonest, and is believed
// for hook.MaxAge alone.
func (r *Recoverer) ask(ctx context.Context, waiting []*opennebula.VM) (*seen, error) {
	hosts, err := r.OneD.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	said := &seen{hosts: hosts, at: r.Now(), states: map[int]*audit.State{}}
	for _, vm := range waiting {
		last := vm.Last()
		if last == nil {
			continue
		}
		if _, looked := said.states[last.DatastoreID]; !looked {
			said.states[last.DatastoreID], _ = r.Nodes.Collect(ctx, audit.Target{Datastore: last.DatastoreID}) // nil without an answer
		}
	}
	said.heard = r.Clusters(ctx)
	return said, nil
}

// waits: oned waits for a driver, or for a person after a driver's failure.
func waits(vm *opennebula.VM) bool {
	return vm.State == opennebula.StateCloningFailure ||
		vm.State == opennebula.StateActive && vm.LCMState != 0 && vm.LCMState != opennebula.LCMRunning
}

func (r *Recoverer) look(vm *opennebula.VM, said *seen) Stuck {
	s := Stuck{Version: r.Version, VM: vm.ID, State: vm.State, LCM: vm.LCMState}
	last := vm.Last()
	if last == nil {
		s.Facts.Truth = hook.Truth{VM: vm.ID, Doubt: "oned has had it on no host"}
		return s
	}
	s.Host, s.Driver = last.Hostname, last.VMMAD
	if onedconf.UsesClusterDriver(vm, r.Version) {
		s.Driver = onedconf.ClusterDriver
	}
	if before := vm.Previous(); before != nil {
		s.Previous = before.Hostname
	}
	state := said.states[last.DatastoreID]
	hasDisks := state != nil && state.IsInGroup(*vm) // else another driver has them
	s.Facts = Facts{Truth: said.truth(&s, state), Busy: r.Work.of(vm, hasDisks && s.isOurs())}
	if s.Facts.Busy == "" && !r.Work.Hung {
		s.Facts.Busy = workOn(vm.ID, state)
	}
	if hasDisks {
		s.Facts.Disks, s.Facts.Checkpoint = disksOf(vm, state), checkpointOf(vm.ID, state)
	}
	return s
}

// workOn is what works for a VM on a node: a verb there outlives the front-end that has begun it.
func workOn(vm int, state *audit.State) string {
	if state == nil {
		return ""
	}
	i := slices.IndexFunc(state.Nodes, func(n *audit.Node) bool { return slices.Contains(n.Report.Audit.Working, vm) })
	if i < 0 {
		return ""
	}
	return "a verb on " + state.Nodes[i].Names[0] + " (if it hangs: --hung)"
}

// truth is the cluster's word, or, for a VM that no cluster has, that of the hypervisors: all
// of them have to have answered. That no cluster has it is known when those of its hosts have
// spoken: one that has not might start it the next moment.
func (said *seen) truth(s *Stuck, state *audit.State) hook.Truth {
	known := hook.Truth{VM: s.VM, Nodes: map[string]hook.Fate{}, Seen: said.at}
	for _, t := range said.heard.Truths {
		if t.VM == s.VM {
			return t.TakenOffline(said.hosts)
		}
		maps.Copy(known.Nodes, t.Nodes)
	}
	known = known.TakenOffline(said.hosts)
	for _, host := range s.hosts() {
		if !said.heard.Spoken[host] && (known.Nodes[host] != hook.Fenced || !said.allSpoke(state)) {
			known.Doubt = fmt.Sprintf("%s has not said whether a cluster has it: is the node, or one of its cluster, in NODES of hook.conf? If it is off, and in no cluster: onehost offline %[1]s", host)
			return known
		}
	}
	switch {
	case state == nil:
		known.Doubt = "no node could be asked"
		return known
	case len(state.Unasked) > 0:
		known.Doubt = "not all nodes could be asked: " + state.WhyUnasked()
		return known
	}
	for _, n := range state.Nodes {
		for _, name := range n.Names {
			known.Nodes[name] = hook.Alive
		}
	}
	runs, silent := state.Running()
	on := runs[s.VM]
	if len(on) > 0 {
		known.On = on[0].Names[0]
	}
	switch {
	case len(silent) > 0:
		known.Doubt = fmt.Sprintf("the hypervisor of %s gives no answer", silent[0].Names[0])
	case len(on) > 1:
		known.Doubt = fmt.Sprintf("it runs on %s and %s", known.On, on[1].Names[0])
	}
	for _, host := range s.hosts() {
		if state.At(host) == nil && known.Nodes[host] != hook.Fenced {
			known.Doubt = fmt.Sprintf("%s was not asked: onehost enable %[1]s, or move its VMs away, if it is offline", host)
		}
	}
	return known
}

// allSpoke says whether every node that lives has told of its cluster: one that is off, and in none of these, has
// none whose other nodes could start its VMs.
func (said *seen) allSpoke(state *audit.State) bool {
	return state != nil && !slices.ContainsFunc(state.Nodes, func(n *audit.Node) bool {
		return !slices.ContainsFunc(n.Names, func(name string) bool { return said.heard.Spoken[name] })
	})
}

// isOurs says whether the suite's VMM driver leads it.
func (s *Stuck) isOurs() bool { return s.Driver == "" || s.Driver == onedconf.ClusterDriver }

// hosts of the VM's last two records.
func (s *Stuck) hosts() []string {
	return slices.DeleteFunc([]string{s.Host, s.Previous}, func(host string) bool { return host == "" })
}

// disksOf is the worst that is true of a VM's volumes.
func disksOf(vm *opennebula.VM, state *audit.State) Disks {
	expected, found := state.Expected(vm), 0
	worst := Whole
	for _, disk := range expected {
		volume, ok := volumeOf(vm.ID, disk, state)
		switch {
		case !ok:
			continue
		case volume.Tags.HalfDone():
			worst = Half
		case volume.Tags.Has(lvm.TagBuilding) && worst == Whole:
			worst = Building
		}
		found++
	}
	switch {
	case found < len(expected) && found == 0:
		return Gone
	case found < len(expected) && worst == Whole:
		return Missing
	}
	return worst
}

func volumeOf(vm, disk int, state *audit.State) (lvm.Volume, bool) {
	for _, n := range state.Nodes {
		for _, v := range n.Report.Volumes {
			if lvm.IsOfAnother(state.Prefix, v) {
				continue
			}
			lost := v.Tags.Has(lvm.TagQuarantine) && !v.Tags.HalfDone()
			if v.Tags.Has(lvm.KeyTag(lvm.TagVM, vm), lvm.KeyTag(lvm.TagDisk, disk)) && !v.IsSnapshot() && !lost {
				return v, true
			}
		}
	}
	return lvm.Volume{}, false
}

// checkpointOf is not known where no node has the VM's home, or nodes disagree.
func checkpointOf(vm int, state *audit.State) Checkpoint {
	marks := map[string]Checkpoint{agent.CheckpointSaved: Saved, agent.CheckpointPartial: Partial}
	found := map[Checkpoint]bool{}
	for _, n := range state.Nodes {
		for _, h := range n.Report.Audit.Homes {
			if h.VM == vm && !slices.Contains(h.Files, agent.CheckpointName) {
				found[Absent] = true
			} else if h.VM == vm {
				found[marks[h.Checkpoint]] = true
			}
		}
	}
	if all := slices.Collect(maps.Keys(found)); len(all) == 1 {
		return all[0]
	}
	return ""
}
