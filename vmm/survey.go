package vmm

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"one-clvm/agent"
	"one-clvm/opennebula"
	"one-clvm/vmm/cluster"
)

// VerbPoll asks for all VMs of the node, whatever VM it names: one question to each source
// costs the same.
const VerbPoll cluster.Verb = "poll"

// Survey is what a node knows of its VMs.
type Survey struct {
	Clustered bool    `json:"clustered"` // a VM that is missing here may run on another node
	VMs       []Sight `json:"vms"`
}

// Sight of one VM.
type Sight struct {
	VM      int              `json:"vm"`
	Report  cluster.Report   `json:"report"`
	Here    bool             `json:"here"` // it is this node's to tell
	CPU     float64          `json:"cpu"`  // percent of one processor; below 0 unknown
	Figures *cluster.Figures `json:"figures,omitempty"`

	Resource bool `json:"resource,omitempty"` // the VM is a resource of the cluster
	Busy     bool `json:"busy,omitempty"`     // a driver action on the VM is in progress or has just ended
	// PoweredOff is true if the guest has powered off on this node and the cluster has no resource for the VM.
	PoweredOff bool `json:"powered_off,omitempty"`
}

// lately is how long after a verb nothing is concluded from what is seen of its VM: oned may not
// have heard yet that the verb has ended.
const lately = 30 * time.Second

// survey asks the hypervisor and the cluster manager. The silence of either, or one that takes
// longer than Settle, is an error: the probe prints nothing, and oned keeps what it knows.
func (a *Agent) survey(ctx context.Context, q Request, log func(string, ...any)) (*Survey, error) {
	began := a.Clock.Now()
	ctx, cancel := context.WithTimeout(ctx, time.Duration(q.Settle)*time.Second)
	defer cancel()
	stack, err := a.Stack(nil)
	if err != nil {
		return nil, err
	}
	domains, vmOf, err := a.domains(ctx)
	if err != nil {
		return nil, err
	}
	var seen cluster.Survey
	services, names := map[string]cluster.Condition{}, map[string]bool{}
	surveyor, clustered := stack.(cluster.Surveyor)
	if clustered {
		if seen, err = surveyor.Survey(ctx); err != nil {
			return nil, err
		}
		for _, v := range seen.VMs {
			services[v.Name], names[v.Name] = v.Condition, true
		}
		if pinner, ok := stack.(cluster.Pinner); ok && !q.DryRun {
			defer a.pin(ctx, pinner, seen, domains, log)
		}
	}
	used, err := a.processors(domains)
	if err != nil {
		return nil, err
	}
	for name := range domains {
		names[name] = true
	}
	out := &Survey{Clustered: clustered}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		vm, ok := vmOf(name)
		if !ok {
			continue
		}
		d, found := domains[name]
		if !found {
			d.State = cluster.Absent
		}
		sight := Sight{VM: vm, CPU: -1, Figures: d.Figures}
		_, sight.Resource = services[name]
		state := cluster.State{Domain: d.State}
		if clustered {
			state = seen.Of(services[name], d.State)
		}
		sight.Report, sight.Here = cluster.Judge(state)
		if cpu, known := used[name]; known {
			sight.CPU = cpu
		}
		out.VMs = append(out.VMs, sight)
	}
	if clustered {
		out.VMs = append(out.VMs, a.collectPoweredOff(ctx, q, seen, domains, log)...)
	}
	return out, a.addBusy(out, began)
}

// domains are those of this node, and which VM a name is.
func (a *Agent) domains(ctx context.Context) (map[string]cluster.Sighting, func(name string) (int, bool), error) {
	if a.Config.Xen == "" {
		seen, err := a.virsh().Survey(ctx, a.Config.Hypervisor)
		return seen, vmOf, err
	}
	names, err := xenFiles{a.Config.XenFiles, a.Config.HomeBases}.names()
	if err != nil {
		return nil, nil, err
	}
	seen, err := a.xen().Survey(ctx)
	if err == nil && len(names) == 0 && len(seen) > 0 {
		err = xenFiles{a.Config.XenFiles, a.Config.HomeBases}.mounted(slices.Collect(maps.Keys(seen)))
	}
	return seen, func(name string) (int, bool) { vm, found := names[name]; return vm, found }, err
}

// addBusy: a VM that a verb is about is neither on nor off. oned would take one that was seen
// running before it was suspended for one that runs again. What a verb that ended since the survey
// began, or lately before, has left may have been seen or not.
func (a *Agent) addBusy(s *Survey, began time.Time) error {
	locks, err := agent.MachineLocks(a.Config.LockDir)
	if err != nil {
		return err
	}
	for _, lock := range locks {
		if lock.Holder <= 0 && began.Sub(lock.Last) >= lately {
			continue
		}
		i := slices.IndexFunc(s.VMs, func(sight Sight) bool { return sight.VM == lock.VM })
		if i < 0 {
			i = len(s.VMs)
			s.VMs = append(s.VMs, Sight{VM: lock.VM, CPU: -1})
		}
		s.VMs[i].Report, s.VMs[i].Here, s.VMs[i].Busy = cluster.ReportUnknown, true, true
	}
	return nil
}

func vmOf(name string) (int, bool) {
	text, found := strings.CutPrefix(name, "one-")
	vm, err := opennebula.ParseID(text)
	return vm, found && err == nil
}
