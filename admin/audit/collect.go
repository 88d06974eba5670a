package audit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/disks/steps"
	"one-clvm/internal/atonce"
	"one-clvm/opennebula"
)

// Auditor collects, and repairs.
type Auditor struct{ *steps.Executor }

// Target is what to look at.
type Target struct {
	Datastore int    // the volume group of this system datastore, or opennebula.None
	Group     string // else this one; "": that of cxmrc
	Node      string // as this node sees it; "": as all do
}

// maxAsked is how many records of oned are asked for at a time.
const maxAsked = 16

// Collect asks nodes and oned; nothing is changed. A node that does not answer is in
// Unasked; it is an error when none does.
func (a *Auditor) Collect(ctx context.Context, t Target) (*State, error) {
	s := &State{
		Group: t.Group, Prefix: a.Config.String("LV_PREFIX"), Shared: a.Config.List("SHARED_DIRS"), Now: time.Now(),
		VMs: map[int]opennebula.VM{}, Images: map[int]opennebula.Image{}, Disks: map[int][]int{}, Bases: map[int]string{}, Unasked: map[string]string{}, Alone: t.Node != "",
	}
	if err := a.datastores(ctx, t, s); err != nil {
		return nil, err
	}
	before, err := a.Records.VMs(ctx)
	if err != nil {
		return nil, err
	}
	if t.Datastore == opennebula.None {
		if err := a.addClustersOfVMs(ctx, before, s); err != nil {
			return nil, err
		}
	}
	hosts := []string{t.Node}
	if t.Node == "" {
		if hosts, err = a.hosts(ctx, s); err != nil {
			return nil, err
		}
	}
	if err := a.nodes(ctx, hosts, s); err != nil {
		return nil, err
	}
	// Of the VMs after the volumes: what was made in between is no orphan.
	err = a.records(ctx, s)
	s.Changed = changed(before, s.VMs)
	return s, err
}

// changed are the VMs that oned has not as it had them before.
func changed(before []opennebula.VM, now map[int]opennebula.VM) []opennebula.VM {
	all := maps.Clone(now)
	for _, was := range before {
		is, known := now[was.ID]
		switch {
		case !known:
			all[was.ID] = was
		case is.State == was.State && is.LCMState == was.LCMState && host(is) == host(was):
			delete(all, was.ID)
		}
	}
	return slices.Collect(maps.Values(all))
}

// datastores finds the group, the system datastores that have their disks in it, and the
// clusters whose hosts see it.
func (a *Auditor) datastores(ctx context.Context, t Target, s *State) error {
	all, err := a.Records.Datastores(ctx)
	if err != nil {
		return err
	}
	configs := map[int]*cxmrc.Config{}
	for _, ds := range all {
		if configs[ds.ID], err = a.Config.WithDatastore(ds.Template, ds.Origin()); err != nil {
			return err
		}
		if ds.ID == t.Datastore && s.Group == "" {
			s.Group, s.Clusters = configs[ds.ID].String("VG_NAME"), ds.ClusterIDs
		}
	}
	if _, known := configs[t.Datastore]; t.Datastore != opennebula.None && !known {
		return fmt.Errorf("datastore %d: %w", t.Datastore, opennebula.ErrNoSuchObject)
	}
	if s.Group == "" {
		s.Group = a.Config.String("VG_NAME")
	}
	var system, image []opennebula.Datastore
	for _, ds := range all {
		switch group, _ := steps.GroupOf(&ds, configs[ds.ID]); {
		case group != s.Group:
		case ds.IsSystem():
			s.Bases[ds.ID] = path.Clean("/" + ds.BasePath)
			system = append(system, ds)
		default:
			image = append(image, ds)
		}
	}
	switch {
	case t.Datastore != opennebula.None:
	case len(system) > 0: // An image datastore can also be in a cluster that has no access to the SAN.
		s.Clusters = listClusters(system)
	default:
		s.Clusters = listClusters(image)
	}
	return nil
}

// listClusters returns the OpenNebula clusters of the datastores. It returns nil, which stands for all clusters, if a
// datastore is in no cluster.
func listClusters(datastores []opennebula.Datastore) []int {
	var clusters []int
	for _, ds := range datastores {
		if len(ds.ClusterIDs) == 0 {
			return nil
		}
		clusters = append(clusters, ds.ClusterIDs...)
	}
	return clusters
}

// addClustersOfVMs adds the clusters whose hosts have a VM of the volume group to s.Clusters. A host keeps its VMs
// when the host or the datastore is moved to another cluster.
func (a *Auditor) addClustersOfVMs(ctx context.Context, vms []opennebula.VM, s *State) error {
	if len(s.Clusters) == 0 {
		return nil
	}
	used := map[string]bool{}
	for _, vm := range vms {
		if s.IsInGroup(vm) {
			used[host(vm)] = true
		}
	}
	hosts, err := a.Records.Hosts(ctx)
	for _, h := range hosts {
		if used[h.Name] && !s.covers(h.ClusterID) {
			s.Clusters = append(s.Clusters, h.ClusterID)
		}
	}
	return err
}

// hosts are all but those that are said to be off: VMs run on a disabled one, too. One that oned
// has lost is told of.
func (a *Auditor) hosts(ctx context.Context, s *State) ([]string, error) {
	all, err := a.Records.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	var hosts []string
	for _, h := range all {
		switch {
		case h.State == opennebula.HostOffline, !s.covers(h.ClusterID):
		case steps.IsDead(&h):
			s.Unasked[h.Name] = "oned cannot reach it"
		default:
			hosts = append(hosts, h.Name)
		}
	}
	return hosts, nil
}

func (a *Auditor) nodes(ctx context.Context, hosts []string, s *State) error {
	slices.Sort(hosts)
	type answer struct {
		report agent.Result
		err    error
	}
	answers := atonce.Ask(hosts, func(host string) answer {
		if err := opennebula.CheckHost(host); err != nil {
			return answer{err: err}
		}
		report, err := a.Ask(ctx, host, agent.Request{Op: agent.OpAudit, Operation: steps.NewOperation(), Group: s.Group})
		if err == nil && report.Audit == nil {
			err = errors.New("the agent answered without a report: install the same release on both ends")
		}
		return answer{report, err}
	})
	for i, host := range hosts {
		if err := answers[i].err; err != nil {
			s.Unasked[host] = err.Error()
			continue
		}
		s.add(host, answers[i].report)
	}
	if len(s.Nodes) == 0 {
		return fmt.Errorf("volume group %s: no node has answered: %s", s.Group, s.WhyUnasked())
	}
	return nil
}

// add keeps a report; two hosts may be one machine.
func (s *State) add(host string, report agent.Result) {
	for _, n := range s.Nodes {
		if report.Audit.Boot == n.Report.Audit.Boot {
			n.Names = append(n.Names, host)
			return
		}
	}
	s.Nodes = append(s.Nodes, &Node{Names: []string{host}, Report: report})
}

// WhyUnasked lists the hosts that could not be asked, with the reasons; "" for none.
func (s *State) WhyUnasked() string {
	var all []string
	for _, host := range sortedKeys(s.Unasked) {
		all = append(all, host+": "+s.Unasked[host])
	}
	return strings.Join(all, "; ")
}

func (a *Auditor) records(ctx context.Context, s *State) error {
	vms, err := a.Records.VMs(ctx)
	if err != nil {
		return err
	}
	images, err := a.Records.Images(ctx)
	if err != nil {
		return err
	}
	for _, image := range images {
		s.Images[image.ID] = image
	}
	var mutex sync.Mutex
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(maxAsked)
	for _, vm := range vms {
		s.VMs[vm.ID] = vm
	}
	for _, vm := range vms {
		if !s.hasDisksHere(vm) {
			continue
		}
		all.Go(func() error {
			whole, err := a.Records.VM(ctx, vm.ID)
			if err != nil {
				return err
			}
			mutex.Lock()
			defer mutex.Unlock()
			s.expect(*whole)
			return nil
		})
	}
	return all.Wait()
}

// covers says whether the hosts of a cluster are asked.
func (s *State) covers(cluster int) bool {
	return len(s.Clusters) == 0 || slices.Contains(s.Clusters, cluster)
}

// hasDisksHere: the VM has been deployed in a system datastore of the group, and no verb is
// at its disks. Another cluster may have a group of the same name.
func (s *State) hasDisksHere(vm opennebula.VM) bool {
	last := vm.Last()
	if last == nil || !Settled(vm) || last.ClusterID != opennebula.None && !s.covers(last.ClusterID) {
		return false
	}
	return s.IsInGroup(vm)
}

// IsInGroup says whether the VM was last in a system datastore of the volume group.
func (s *State) IsInGroup(vm opennebula.VM) bool {
	last := vm.Last()
	return last != nil && s.Bases[last.DatastoreID] != ""
}

// expect keeps a VM, and which of its disks must have a volume.
func (s *State) expect(vm opennebula.VM) {
	s.VMs[vm.ID] = vm
	if s.hasDisksHere(vm) { // else it has changed meanwhile
		s.Disks[vm.ID] = s.Expected(&vm)
	}
}

// Expected are the disks of a VM that must have a volume, by their ids.
func (s *State) Expected(vm *opennebula.VM) (disks []int) {
	for _, disk := range vm.Disks {
		if slices.ContainsFunc(s.Shared, func(dir string) bool { return strings.HasPrefix(disk.Source, path.Clean(dir)+"/") }) {
			continue // it is a link to a file
		}
		if disk.Volatile() || disk.TMMAD == "" || disk.TMMAD == vm.Last().TMMAD {
			disks = append(disks, disk.ID)
		}
	}
	return disks
}
