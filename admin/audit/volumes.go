package audit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"one-clvm/agent"
	"one-clvm/lvm"
	"one-clvm/opennebula"
)

// judge says what is wrong with a volume: the first thing that is. What is behind it shows
// once that is repaired.
func (s *State) judge(v Seen) (Finding, bool) {
	switch {
	case !v.Tags.Has(lvm.TagOurs):
		return s.judgeForeign(v)
	case agent.IsCached(s.Prefix, v.Volume):
		return s.judgeCached(v)
	case v.Tags.Has(lvm.TagQuarantine):
		return s.judgeQuarantine(v)
	case v.IsSnapshot():
		return s.judgeSnapshot(v)
	}
	if f, found := s.judgeName(v); found {
		return f, true
	}
	if v.Tags.Get(lvm.TagImage) != "" {
		return s.judgeImage(v)
	}
	vm, known := s.VMs[id(v, lvm.TagVM)]
	if !known {
		f := Finding{Kind: Orphan, Object: s.object(v), Why: fmt.Sprintf("VM %s does not exist, or is done", v.Tags.Get(lvm.TagVM)), Repair: s.deletion(v)}
		f.ifUsed(v.open())
		return f, true
	}
	for _, look := range []func(Seen, opennebula.VM) (Finding, bool){s.judgeUnfinished, s.judgeHalf, s.judgeWindow, s.judgeActivation} {
		if f, found := look(v, vm); found {
			return f, true
		}
	}
	return Finding{}, false
}

// ifUsed has a person find out first what uses the volume.
func (f *Finding) ifUsed(open []Holder) (used bool) {
	if len(open) > 0 {
		f.Why += "; but it is in use on " + names(open)
		f.Repair = "find out what uses it; then " + f.Repair
	}
	return len(open) > 0
}

func (s *State) judgeForeign(v Seen) (Finding, bool) {
	name, err := lvm.ParseName(s.Prefix, v.Name)
	return Finding{Kind: Foreign, Object: s.object(v), Why: fmt.Sprintf("it is named as if the suite had made it, and has not its tags (%q)", v.Tags),
		Repair: fmt.Sprintf("find out whose it is, then: lvrename %s %s OTHER-NAME", s.Group, v.Name)}, err == nil && !name.IsOld() && v.Origin == ""
}

func (s *State) judgeQuarantine(v Seen) (Finding, bool) {
	if slices.ContainsFunc(s.Nodes, func(n *Node) bool { return slices.Contains(n.Report.Audit.Wiping, v.Name) }) {
		return Finding{}, false
	}
	f := Finding{Kind: Quarantine, Object: s.object(v), Why: "it was deleted and is not wiped"}
	if v.Tags.Has(lvm.TagReplacement) || v.Tags.Has(lvm.TagBuilding) { // reap leaves it alone, too
		vm, known := s.VMs[id(v, lvm.TagVM)]
		f.Kind, f.Why, f.Repair = Half, "a RESTORE of the disk has not ended", "restore the disk again"
		return f, !known || !busyWithDisks(vm)
	}
	if name, err := lvm.ParseName(s.Prefix, v.Name); err != nil || name.Kind != lvm.KindQuarantine {
		f.Kind, f.Why, f.Repair = Half, "its deletion has not ended", s.deletion(v)
		return f, true
	}
	wiper := v.Tags.Get(lvm.TagWiper)
	at := s.machine(wiper)
	if wiper != "" {
		f.Why += "; " + wiper + " had it"
	}
	if at == nil {
		at = s.anyNode()
	}
	f.Repair = fmt.Sprintf("tm-clvm reap %s --node %s", s.Group, at.name())
	switch {
	case v.Tags.Has(lvm.TagWipeFailed):
		f.Why = "it was deleted and could not be wiped: look for errors of its device"
	case v.Tags.Has(lvm.TagFreeSpace):
		f.Why = "it holds free space for wipe-free, which was cut off"
		f.Repair = fmt.Sprintf("tm-clvm wipe-free %s --node %s goes on; %s gives the space back", s.Group, at.name(), f.Repair)
	case wiper != "" && s.machine(wiper) == nil:
		f.Why += ", and may be at it: it was not asked"
	default:
		f.Fixes = []Fix{{What: "wipe and remove " + v.Name, Host: at.name(), Request: agent.Request{Op: agent.OpReap, Group: s.Group, Volume: v.Name}}}
	}
	return f, true
}

// asDisk has a snapshot of an image that a VM uses in place be one of the VM's disk: its own tags are the image's, whose
// it stays.
func asDisk(v Seen, volumes []Seen) Seen {
	if !v.IsSnapshot() || v.Tags.Get(lvm.TagImage) == "" {
		return v
	}
	if i := slices.IndexFunc(volumes, func(other Seen) bool { return other.Name == v.Origin }); i >= 0 {
		v.Tags = v.Tags.With(volumes[i].Tags.Of(lvm.TagVM, lvm.TagDisk, lvm.TagDS)...)
	}
	return v
}

func (s *State) judgeSnapshot(v Seen) (Finding, bool) {
	number, disk := id(v, lvm.TagSnapshot), id(v, lvm.TagDisk)
	vm, known := s.VMs[id(v, lvm.TagVM)]
	f := Finding{Kind: Snapshot, Object: s.object(v)}
	if !known || !Settled(vm) {
		return f, false // it goes with its disk, or a verb is at it
	}
	f.Repair = fmt.Sprintf("tm-clvm snap_delete %s:%s/disk.%d %d %d %d", cmp.Or(host(vm), "NODE"), s.home(id(v, lvm.TagDS), vm.ID), disk, number, vm.ID, id(v, lvm.TagDS))
	listed := slices.ContainsFunc(vm.Snapshots[disk], func(snapshot opennebula.Snapshot) bool { return snapshot.ID == number })
	switch {
	case agent.IsTemporary(v.Volume):
		q := s.request(agent.OpRemove, v)
		q.Snapshot = &number
		f.Why = fmt.Sprintf("a backup or a save of disk %d of VM %d has left it", disk, vm.ID)
		f.Fixes = []Fix{{What: "remove " + v.Name, Host: s.holderOrAny(v).name(), Request: q}}
		return f, true
	case v.Invalid:
		f.Why = "it ran out of space, and its content is lost"
		if listed {
			f.Repair = fmt.Sprintf("onevm disk-snapshot-delete %d %d %d", vm.ID, disk, number)
		}
		return f, true
	case v.Tags.Has(lvm.TagBuilding):
		f.Why = "it was never completed"
		return f, true
	}
	if _, whole := s.Disks[vm.ID]; !whole && !listed { // the list of all VMs has no snapshots
		return f, false
	}
	f.Why = fmt.Sprintf("oned knows no snapshot %d of disk %d of VM %d", number, disk, vm.ID)
	return f, !listed
}

// judgeName compares a volume's name with its tags.
func (s *State) judgeName(v Seen) (Finding, bool) {
	name, err := lvm.ParseName(s.Prefix, v.Name)
	f := Finding{Kind: Tags, Object: s.object(v), Repair: "find out which of the two is right, and correct the other with lvrename, or with lvchange --addtag and --deltag"}
	says := ""
	switch {
	case err != nil || v.Tags.Has(lvm.TagBuilding):
	case name.Kind == lvm.KindImage && id(v, lvm.TagImage) != name.Image:
		says = fmt.Sprintf("image %d", name.Image)
	case name.Kind == lvm.KindDisk && (id(v, lvm.TagVM) != name.VM || id(v, lvm.TagDisk) != name.Disk || v.Tags.Get(lvm.TagImage) != ""):
		says = fmt.Sprintf("disk %d of VM %d", name.Disk, name.VM)
	}
	f.Why = fmt.Sprintf("its name says that it is %s, its tags (%q) say something else", says, v.Tags)
	return f, says != ""
}

func (s *State) judgeImage(v Seen) (Finding, bool) {
	image := id(v, lvm.TagImage)
	record, known := s.Images[image]
	vm, lent := v.Tags.Get(lvm.TagVM), v.Tags.Get(lvm.TagVM) != ""
	switch {
	case !known:
		return Finding{Kind: Orphan, Object: s.object(v), Why: fmt.Sprintf("image %d does not exist", image),
			Repair: "make sure that nobody misses it, then: " + s.unclean() + "lvremove " + s.object(v)}, true
	case v.Tags.Has(lvm.TagBuilding) && (record.State == opennebula.ImageReady || record.State == opennebula.ImageError) && len(v.open()) == 0:
		return Finding{Kind: Unfinished, Object: s.object(v), Why: fmt.Sprintf("operation %s never completed image %d", v.Tags.Get(lvm.TagOp), image),
			Repair: fmt.Sprintf("oneimage delete %d, and make it again", image)}, true
	case !lent && record.State == opennebula.ImageReady && len(v.Holders) > 0 && len(v.open()) == 0: // used by nobody
		return Finding{Kind: Stale, Object: s.object(v), Why: fmt.Sprintf("it is active on %s, and nobody uses image %d", names(v.Holders), image),
			Repair: fmt.Sprintf("on %s: lvchange -an %s", names(v.Holders), s.object(v))}, true
	case !lent && v.Tags.Has(lvm.TagReplacement):
		return Finding{Kind: Half, Object: s.object(v), Why: "a RESTORE of the VM that used it in place has not ended, and no VM gets it",
			Repair: fmt.Sprintf("delete image %d, and make it from the backup (oneimage restore)", image)}, true
	case !lent && v.Tags.Get(lvm.TagUnzeroed) != "":
		return Finding{Kind: Half, Object: s.object(v), Why: extended(v),
			Repair: fmt.Sprintf("use image %d in place once (LN checks that space), or delete it and make it again", image)}, true
	case !lent:
		return Finding{}, false
	}
	number := id(v, lvm.TagDisk)
	if s.uses(id(v, lvm.TagVM), number, image) {
		user := s.VMs[id(v, lvm.TagVM)]
		if f, half := s.judgeHalf(v, user); half {
			return f, true
		}
		return s.judgeActivation(v, user)
	}
	f := Finding{Kind: Lent, Object: s.object(v), Why: fmt.Sprintf("image %d is lent to VM %s as disk %d, which does not use it", image, vm, number),
		Repair: fmt.Sprintf("tm-clvm delete %s:%s/disk.%d %s %d gives it back", s.anyNode().name(), s.home(id(v, lvm.TagDS), id(v, lvm.TagVM)), number, vm, id(v, lvm.TagDS))}
	used := f.ifUsed(v.open())
	if _, known := s.VMs[id(v, lvm.TagVM)]; known || used {
		return f, true // its home may have another disk of that number
	}
	q := s.request(agent.OpUnlink, v)
	q.Image = &agent.Image{Group: s.Group, ID: image}
	f.Fixes = []Fix{{What: fmt.Sprintf("give image %d back", image), Host: s.holderOrAny(v).name(), Request: q}}
	return f, true
}

// judgeCached: a copy that is complete is of use, or goes when space is short.
func (s *State) judgeCached(v Seen) (Finding, bool) {
	at := s.holderOrAny(v)
	q := agent.Request{Op: agent.OpReap, Group: s.Group, Volume: v.Name}
	f := Finding{Kind: Unfinished, Object: s.object(v), Why: fmt.Sprintf("operation %s never completed this copy of image %s", v.Tags.Get(lvm.TagOp), v.Tags.Get(lvm.TagImage)),
		Repair: fmt.Sprintf("tm-clvm reap %s --cached --node %s", s.Group, at.name()), Fixes: []Fix{{What: "remove " + v.Name, Host: at.name(), Request: q}}}
	_, known := s.Images[id(v, lvm.TagImage)]
	switch {
	case len(v.Holders) > 0: // it is being made, or read
		return f, false
	case !known:
		f.Kind, f.Why = Orphan, fmt.Sprintf("it is a copy of image %s, which does not exist", v.Tags.Get(lvm.TagImage))
		return f, true
	case v.Tags.Has(lvm.TagQuarantine):
		f.Kind, f.Why = Half, "its removal has not ended"
		return f, true
	}
	return f, v.Tags.Has(lvm.TagBuilding)
}

// unclean is what a command begins with that frees space which is not wiped.
func (s *State) unclean() string {
	if info := s.anyNode().Report.Info; info == nil || !info.Tags.Has(lvm.TagClean) {
		return ""
	}
	return fmt.Sprintf("vgchange --deltag %s %s && ", lvm.TagClean, s.Group)
}

// uses says whether a disk of a VM is that image, or may be on its way to be.
func (s *State) uses(vmID, disk, image int) bool {
	vm, known := s.VMs[vmID]
	if !known {
		return false
	}
	found, err := vm.Disk(disk)
	return !Settled(vm) || err == nil && found.ImageID == image
}

func (s *State) judgeUnfinished(v Seen, vm opennebula.VM) (Finding, bool) {
	if !v.Tags.Has(lvm.TagBuilding) {
		return Finding{}, false
	}
	q := s.request(agent.OpDrop, v)
	q.Volume = v.Name
	return Finding{Kind: Unfinished, Object: s.object(v), Why: fmt.Sprintf("operation %s never completed it, and VM %d is %s", v.Tags.Get(lvm.TagOp), vm.ID, StateOf(vm)), Repair: s.deletion(v),
		Fixes: []Fix{{What: "remove " + v.Name, Host: s.holderOrAny(v).name(), Request: q}}}, !busyWithDisks(vm)
}

func (s *State) holderOrAny(v Seen) *Node {
	if len(v.Holders) > 0 {
		return v.Holders[0].Node
	}
	return s.anyNode()
}

func (s *State) judgeHalf(v Seen, vm opennebula.VM) (Finding, bool) {
	f := Finding{Kind: Half, Object: s.object(v)}
	disk := id(v, lvm.TagDisk)
	switch {
	case busyWithDisks(vm):
		return f, false
	case v.Tags.Get(lvm.TagReverting) != "":
		f.Why = fmt.Sprintf("it was not brought back to snapshot %s to the end, and is of no use until it is", v.Tags.Get(lvm.TagReverting))
		f.Repair = fmt.Sprintf("onevm disk-snapshot-revert %d %d %s", vm.ID, disk, v.Tags.Get(lvm.TagReverting))
	case v.Tags.Has(lvm.TagReplacement):
		f.Why, f.Repair = "a RESTORE of the disk has not ended", "restore the disk again"
	case v.Tags.Get(lvm.TagUnzeroed) != "":
		f.Why = extended(v)
		f.Repair = fmt.Sprintf("tm-clvm resize %s:%s/disk.%d %d %d %d", cmp.Or(host(vm), "NODE"), s.home(id(v, lvm.TagDS), vm.ID), disk, v.Size>>20, vm.ID, id(v, lvm.TagDS))
		if len(v.open()) > 0 || running(vm) {
			f.Repair = "power the VM off; then " + f.Repair // it may know of the new space
			return f, true
		}
		q := s.request(agent.OpExtend, v)
		q.Size = v.Size
		f.Fixes = []Fix{{What: "zero the new space of " + v.Name, Host: s.holderOrAny(v).name(), Request: q}}
	default:
		return f, false
	}
	return f, true
}

func extended(v Seen) string {
	return fmt.Sprintf("it was extended, and from byte %s on it may show old data", v.Tags.Get(lvm.TagUnzeroed))
}

// judgeWindow: the tag of a live migration that nobody has ended. (Until its time is over the VM
// is not settled.)
func (s *State) judgeWindow(v Seen, vm opennebula.VM) (Finding, bool) {
	window := v.Tags.Get(lvm.TagMigrating)
	if window == "" || !Settled(vm) || len(v.Holders) > 1 {
		return Finding{}, false
	}
	f := Finding{Kind: Window, Object: s.object(v), Why: fmt.Sprintf("a live migration (%s) was to end long ago, and VM %d is %s", window, vm.ID, StateOf(vm))}
	at := s.At(host(vm))
	if at == nil || len(v.Holders) == 1 && v.Holders[0].Node != at {
		return f, false // where it is active is the greater trouble
	}
	f.Repair = fmt.Sprintf("lvchange --deltag %s=%s %s", lvm.TagMigrating, window, s.object(v))
	if !resting(vm) {
		f.Fixes = []Fix{s.activate(v, at)}
	}
	return s.heedCluster(f, v, vm, at), true
}

// names of nodes, or of those that have a volume.
func names[T interface{ name() string }](nodes []T) string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.name())
	}
	return strings.Join(all, " and ")
}

// duplicates are disks that two complete volumes are tagged as. Both are undecided: what
// else is wrong with them is of no interest before, and requests mean disks, not volumes.
func (s *State) duplicates(volumes []Seen) (all []Finding, undecided map[string]bool) {
	undecided = map[string]bool{}
	first := map[string]Seen{}
	for _, v := range volumes {
		if !isDisk(v) || v.Tags.Has(lvm.TagBuilding) {
			continue
		}
		key := v.Tags.Get(lvm.TagVM) + " " + v.Tags.Get(lvm.TagDisk)
		other, again := first[key]
		if !again {
			first[key] = v
			continue
		}
		undecided[v.Name], undecided[other.Name] = true, true
		all = append(all, Finding{Kind: Duplicate, Object: s.object(v), Why: fmt.Sprintf("it and %s are both tagged as disk %s of VM %s", other.Name, v.Tags.Get(lvm.TagDisk), v.Tags.Get(lvm.TagVM)),
			Repair: "find out which of the two is the disk, and correct the tags of the other"})
	}
	return all, undecided
}

// isDisk: a volume that is some VM's disk, its own or an image in place.
func isDisk(v Seen) bool {
	return v.Tags.Has(lvm.TagOurs) && v.Tags.Get(lvm.TagVM) != "" && !v.Tags.Has(lvm.TagQuarantine) && !v.IsSnapshot()
}

// vmDisk is a disk of a VM, by both ids.
type vmDisk struct{ vm, disk int }

// disksOf are the disks that there are volumes of.
func disksOf(volumes []Seen) map[vmDisk]bool {
	disks := map[vmDisk]bool{}
	for _, v := range volumes {
		if isDisk(v) {
			disks[vmDisk{id(v, lvm.TagVM), id(v, lvm.TagDisk)}] = true
		}
	}
	return disks
}

// missing are the disks that no volume is tagged as.
func (s *State) missing(volumes []Seen) []Finding {
	var all []Finding
	disks := disksOf(volumes)
	for _, vm := range sortedKeys(s.Disks) {
		if !Settled(s.VMs[vm]) {
			continue
		}
		for _, disk := range s.Disks[vm] {
			if disks[vmDisk{vm, disk}] {
				continue
			}
			all = append(all, Finding{Kind: Missing, Object: fmt.Sprintf("VM %d disk %d", vm, disk),
				Why:    fmt.Sprintf("the VM is %s, and no volume in %s is tagged as this disk", StateOf(s.VMs[vm]), s.Group),
				Repair: "look for its volume: tm-clvm volumes; is the disk in another group?"})
		}
	}
	return all
}
