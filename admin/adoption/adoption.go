// Package adoption takes disks over that OpenNebula's own drivers for LVM (fs_lvm, fs_lvm_ssh), or
// the cxm drivers, have made, and gives them back. Names and places are the same, so tags are all that
// changes: no data moves, no VM stops. What is taken is decided by a function of what nodes and oned say.
package adoption

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"one-clvm/admin/audit"
	"one-clvm/agent"
	"one-clvm/agent/facts"
	"one-clvm/disks/steps"
	"one-clvm/internal/mounts"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// Verdict on one volume.
type Verdict string

// The verdicts.
const (
	Adopt   Verdict = "adopt"   // it is a disk that can be taken over
	Adopted Verdict = "adopted" // it is the suite's
	Refused Verdict = "refused" // it needs a person first
)

// Disk is a volume that is named like a disk, and what is to be done with it.
type Disk struct {
	Volume  string  `json:"volume"`
	VM      int     `json:"vm"`
	Disk    int     `json:"disk"`
	DS      int     `json:"ds"` // system datastore
	Size    int64   `json:"size"`
	Verdict Verdict `json:"verdict"`
	Why     string  `json:"why,omitempty"`
	Rests   bool    `json:"rests"` // the VM is stopped or undeployed

	// ReleaseObstacle is the reason why the stock driver could not operate an adopted disk; empty if there is none.
	ReleaseObstacle string `json:"-"`

	Node   string `json:"-"` // to be asked
	active bool   // on any node
	here   bool   // the VM is there
	native bool   // an adopted one, which oned has with the suite's own TM
	home   string
	want   int64 // bytes, oned's word
}

// Request has the node make the disk the suite's, or what it was.
func (d Disk) Request(op agent.Op, group string) agent.Request {
	q := agent.Request{Op: op, Group: group, VM: d.VM, Disk: d.Disk, DS: d.DS, Home: d.home, Rests: !d.here}
	if op == agent.OpAdopt {
		q.Size, q.Rests = max(d.want, 1), d.Rests // 3.8 does not know all sizes
	}
	return q
}

// Decide judges all volumes of a group that are named like disks, in the order of their names. nodes are Facts.
func Decide(s *audit.State, nodes map[string]*facts.Facts) []Disk {
	volumes := s.Volumes()
	var all []Disk
	for _, v := range volumes {
		name, err := lvm.ParseName(s.Prefix, v.Name)
		if err != nil || name.Kind != lvm.KindDisk || name.Snapshot != lvm.NoSnapshot {
			continue
		}
		all = append(all, decide(s, nodes, volumes, v, name))
	}
	return all
}

// decide judges one: the first thing that speaks against it is told.
func decide(s *audit.State, nodes map[string]*facts.Facts, volumes []audit.Seen, v audit.Seen, name lvm.Name) Disk {
	d := Disk{Volume: v.Name, VM: name.VM, Disk: name.Disk, Size: v.Size, DS: opennebula.None, Verdict: Refused, Node: s.Nodes[0].Names[0]}
	vm, known := s.VMs[name.VM]
	if !known || vm.Last() == nil {
		d.Why = fmt.Sprintf("oned has no VM %d with disks: it was left behind, perhaps by a deletion; %s", name.VM, lvm.RemovalAdvice(s.Group, v.Name))
		return d
	}
	last := vm.Last()
	base, here := s.Bases[last.DatastoreID]
	if !here {
		d.Why = fmt.Sprintf("VM %d is in datastore %d, whose disks are in another volume group", vm.ID, last.DatastoreID)
		return d
	}
	d.DS, d.home = last.DatastoreID, path.Join(base, fmt.Sprint(vm.ID))
	d.Rests = vm.State == opennebula.StateStopped || vm.State == opennebula.StateUndeployed
	host := s.At(last.Hostname)
	switch {
	case len(v.Holders) > 0:
		d.Node = v.Holders[0].Names[0]
	case host != nil:
		d.Node = host.Names[0]
	}
	d.here = !d.Rests && host != nil && host.Names[0] == d.Node
	d.active = len(v.Holders) > 0
	if v.Tags.Has(lvm.DiskTags(d.VM, d.Disk, d.DS)...) {
		d.Verdict, d.native = Adopted, driver(vm, d.Disk) == onedconf.StorageDriver
		d.ReleaseObstacle = findReleaseObstacle(vm, d)
		return d
	}
	if v.Tags.Has(lvm.TagOurs) {
		d.Why = fmt.Sprintf("its tags (%q) are not those of disk %d of VM %d: tm-clvm audit says what it is", v.Tags, d.Disk, d.VM)
		return d
	}
	for _, look := range []func(*audit.State, audit.Seen, opennebula.VM, *Disk) string{record, place, link, memory, checkRestingDirectory} {
		if d.Why = look(s, v, vm, &d); d.Why != "" {
			return d
		}
	}
	if d.Why = cmp.Or(kin(s, volumes, v, vm), checkRaw(vm, d.Disk), checkSharedDatastore(s, nodes, vm, d)); d.Why == "" {
		d.Verdict = Adopt
	}
	return d
}

// driver is the transfer manager that oned calls for a disk; "" where an old one does not tell.
func driver(vm opennebula.VM, id int) string {
	disk, err := vm.Disk(id)
	if err != nil || disk.Volatile() || disk.TMMAD == "" {
		return vm.Last().TMMAD
	}
	return disk.TMMAD
}

// record: oned must have the disk, of a driver whose disks are such volumes.
func record(_ *audit.State, v audit.Seen, vm opennebula.VM, d *Disk) string {
	if why := checkSettled(vm); why != "" {
		return why
	}
	disk, err := vm.Disk(d.Disk)
	if err != nil {
		return fmt.Sprintf("oned's record: %v", err)
	}
	d.want = disk.Size << 20
	switch tm := driver(vm, d.Disk); {
	case tm != "" && tm != onedconf.StorageDriver && tm != opennebula.CXM && !slices.Contains(opennebula.StockLVM, tm):
		return fmt.Sprintf("oned has the disk with TM %s, whose disks are no such volumes", tm)
	case v.Size < d.want:
		return fmt.Sprintf("it has %d MiB, and oned's record of the disk %d MiB: find out which is right", v.Size>>20, disk.Size)
	}
	return ""
}

// place: it is in use where its VM is, and nowhere else.
func place(s *audit.State, v audit.Seen, vm opennebula.VM, d *Disk) string {
	host := vm.Last().Hostname
	if why, unasked := s.Unasked[host]; unasked && !d.Rests {
		return fmt.Sprintf("%s, where VM %d is, could not be asked: %s", host, vm.ID, why)
	}
	for _, h := range v.Holders {
		switch {
		case d.Rests:
			return fmt.Sprintf("it is active on %s, and VM %d is %s: find out whether something uses it, then deactivate it (lvchange -an %s/%s)", h.Names[0], vm.ID, audit.StateOf(vm), s.Group, v.Name)
		case h.Node != s.At(host):
			return fmt.Sprintf("it is active on %s, and VM %d is on %s: deactivate it there (lvchange -an %s/%s), or two nodes may write", h.Names[0], vm.ID, host, s.Group, v.Name)
		}
	}
	return ""
}

// link: where the VM's home has disk.N, it leads to this volume.
func link(s *audit.State, v audit.Seen, vm opennebula.VM, d *Disk) string {
	at := s.At(vm.Last().Hostname)
	if at == nil || at.Home(d.DS, vm.ID) == nil {
		return ""
	}
	name := fmt.Sprintf("disk.%d", d.Disk)
	home, usual := at.Home(d.DS, vm.ID), "/dev/"+s.Group+"/"+v.Name
	if target, there := home.Links[name]; there && target != v.Path && target != usual {
		return fmt.Sprintf("%s/%s leads to %s: the VM has another disk", home.Path, name, target)
	}
	return ""
}

// memory: that of a stopped VM is in its home. fs_lvm_ssh takes this to the front-end, where the suite never looks.
func memory(s *audit.State, _ audit.Seen, vm opennebula.VM, d *Disk) string {
	if vm.State != opennebula.StateStopped || slices.ContainsFunc(s.Nodes, func(n *audit.Node) bool {
		home := n.Home(d.DS, vm.ID)
		return home != nil && slices.Contains(home.Files, agent.CheckpointName)
	}) {
		return ""
	}
	return fmt.Sprintf("VM %d is stopped, and no node has its memory (%s/%s): resume it first", vm.ID, d.home, agent.CheckpointName)
}

// checkRestingDirectory refuses an undeployed VM whose directory fs_lvm_ssh has moved to the front-end. The VM would
// resume without its kernel, UEFI variables and TPM state.
func checkRestingDirectory(s *audit.State, _ audit.Seen, vm opennebula.VM, d *Disk) string {
	if !d.Rests || vm.Last().TMMAD != opennebula.StockLVMSSH || slices.ContainsFunc(s.Nodes, func(n *audit.Node) bool { return n.Home(d.DS, vm.ID) != nil }) {
		return ""
	}
	return fmt.Sprintf(`VM %d is %s, and fs_lvm_ssh has moved its directory to the front-end: run "onevm resume %[1]d" first`, vm.ID, audit.StateOf(vm))
}

// checkSharedDatastore refuses a VM of fs_lvm_ssh while a node has the system datastore on a local disk. fs_lvm_ssh
// copies the VM directory when the VM moves, and one-clvm does not.
func checkSharedDatastore(s *audit.State, nodes map[string]*facts.Facts, vm opennebula.VM, d Disk) string {
	at := s.At(vm.Last().Hostname)
	if vm.Last().TMMAD != opennebula.StockLVMSSH || d.Rests || at == nil || len(s.Nodes)+len(s.Unasked) < 2 {
		return ""
	}
	for _, n := range s.Nodes {
		var mounted []facts.Home
		if f := nodes[n.Names[0]]; f != nil {
			mounted = f.Homes
		}
		i := slices.IndexFunc(mounted, func(h facts.Home) bool { return h.Path == s.Bases[d.DS] })
		// A node without the directory does not use the datastore, unless the VM is on that node.
		if i < 0 && n == at || i >= 0 && !mounts.IsShared(mounted[i].Type) {
			return fmt.Sprintf("%s is not a shared file system on %s: move the VM directories first, as docs/migrate-from-fs_lvm.md describes", s.Bases[d.DS], n.Names[0])
		}
	}
	return ""
}

// checkSettled refuses a VM while a driver action may be changing its disks, or has failed.
func checkSettled(vm opennebula.VM) string {
	if audit.Settled(vm) {
		return ""
	}
	return fmt.Sprintf("VM %d is %s: wait until the action has finished, or recover the VM", vm.ID, audit.StateOf(vm))
}

// checkRaw refuses a disk that the stock drivers open in another format than raw. fs_lvm_ssh copies an image file into
// the LV without conversion, whereas one-clvm converts the file and treats every LV as a raw disk.
func checkRaw(vm opennebula.VM, id int) string {
	disk, err := vm.Disk(id)
	if err != nil || !slices.Contains(opennebula.StockLVM, driver(vm, id)) {
		return ""
	}
	if format, _ := steps.RecordedFormat(disk.Driver); format == "" {
		return ""
	}
	return fmt.Sprintf("disk %d has DRIVER=%s, and one-clvm treats every LV as a raw disk: replace the disk with a disk from a raw image", id, disk.Driver)
}

// findReleaseObstacle returns why the stock driver could not operate an adopted disk, or "".
func findReleaseObstacle(vm opennebula.VM, d Disk) string {
	if d.Rests && vm.Last().TMMAD == opennebula.StockLVMSSH {
		return fmt.Sprintf(`VM %d is %s, and fs_lvm_ssh would expect its directory on the front-end: run "onevm resume %[1]d" first`, vm.ID, audit.StateOf(vm))
	}
	return cmp.Or(checkSettled(vm), checkRaw(vm, d.Disk))
}

// kin: thin volumes and their snapshots are not taken over.
func kin(s *audit.State, volumes []audit.Seen, v audit.Seen, vm opennebula.VM) string {
	pool := fmt.Sprintf("%s-%d-pool", s.Prefix, vm.ID)
	for _, other := range volumes {
		switch {
		case other.Name == pool:
			return fmt.Sprintf(`VM %d has the thin pool %s, and one-clvm does not support thin LVs: save its disks with "onevm disk-saveas", and create a new VM from these images without LVM_THIN_ENABLE`, vm.ID, pool)
		case other.Origin == v.Name, strings.HasPrefix(other.Name, v.Name+"_"), v.Origin != "":
			return fmt.Sprintf("it has snapshots (%s) that the suite has not made: delete them by the driver that has", other.Name)
		}
	}
	return ""
}

// Releasable are the adopted disks that another driver works with again once they are released. For those that
// stay, oned calls the suite's TM whatever tags they have.
func Releasable(all []Disk) (free, stay []Disk) {
	for _, d := range all {
		switch {
		case d.native:
			stay = append(stay, d)
		case d.Verdict == Adopted:
			free = append(free, d)
		}
	}
	return free, stay
}

// Missing are the disks of VMs that should be in the group and have no volume of their name.
func Missing(s *audit.State) []string {
	volumes := s.Volumes()
	var all []string
	for id, disks := range s.Disks {
		for _, disk := range disks {
			name := lvm.DiskName(s.Prefix, id, disk).String()
			if !slices.ContainsFunc(volumes, func(v audit.Seen) bool {
				return v.Name == name || v.Tags.Has(lvm.KeyTag(lvm.TagVM, id), lvm.KeyTag(lvm.TagDisk, disk))
			}) {
				all = append(all, fmt.Sprintf("disk %d of VM %d has no volume %s", disk, id, name))
			}
		}
	}
	slices.Sort(all)
	return all
}

// Stays are volumes of the suite that are no disks of VMs: images on the SAN, snapshots, what waits
// to be wiped.
func Stays(s *audit.State) []string {
	var all []string
	for _, v := range s.Volumes() {
		name, err := lvm.ParseName(s.Prefix, v.Name)
		if v.Tags.Has(lvm.TagOurs) && (err != nil || name.Kind != lvm.KindDisk || name.Snapshot != lvm.NoSnapshot) {
			all = append(all, v.Name)
		}
	}
	return all
}
