package doctor

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"one-clvm/agent/facts"
	"one-clvm/cxmrc"
	"one-clvm/disks/steps"
	"one-clvm/lvm"
	"one-clvm/lvm/lvm2"
	"one-clvm/opennebula"
)

// groups are the volume groups that oned's datastores use, or that of cxmrc.
func (v *View) groups() []string { return v.groupsOf(func(opennebula.Datastore) bool { return true }) }

// groupsOn are those of the datastores that a node's cluster has.
func (v *View) groupsOn(n Node) []string {
	return v.groupsOf(func(ds opennebula.Datastore) bool { return v.has(n, ds) })
}

// has says whether a datastore is for VMs of a node; one without clusters is for all.
func (v *View) has(n Node, ds opennebula.Datastore) bool {
	return len(ds.ClusterIDs) == 0 || slices.Contains(ds.ClusterIDs, v.host(n.Name).ClusterID)
}

func (v *View) groupsOf(meant func(opennebula.Datastore) bool) []string {
	var list []string
	served := false
	for _, ds := range v.Oned.Datastores {
		cfg, ours := v.serves(ds)
		if served = served || ours; !ours || !meant(ds) {
			continue
		}
		if group := cfg.String("VG_NAME"); !slices.Contains(list, group) {
			list = append(list, group)
		}
	}
	if !served {
		list = []string{v.FrontEnd.Config.String("VG_NAME")}
	}
	return list
}

// serves says whether a datastore has volumes of the suite, and gives the configuration for it: cxmrc's, where its
// template has a wrong value.
func (v *View) serves(ds opennebula.Datastore) (*cxmrc.Config, bool) {
	cfg, err := v.FrontEnd.Config.WithDatastore(ds.Template, ds.Origin())
	if err != nil {
		cfg = v.FrontEnd.Config
	}
	_, ours := steps.GroupOf(&ds, cfg)
	return cfg, ours
}

// singleWriter says whether the front-end alone changes a group, its verbs in turns.
func (v *View) singleWriter(group string) bool {
	return steps.SingleWriter(v.FrontEnd.Config, v.Oned.Datastores, group)
}

// state of a group on a node that has the real LVM.
func state(f *facts.Facts, group string) (lvm2.GroupState, bool) {
	if f.LVM == nil {
		return lvm2.GroupState{}, false
	}
	return f.LVM.Group(group)
}

// wrongTemplates: all verbs of a datastore with a wrong value in its template fail.
func wrongTemplates(j *judge) {
	for _, ds := range j.Oned.Datastores {
		_, ours := j.serves(ds)
		if _, err := j.FrontEnd.Config.WithDatastore(ds.Template, ds.Origin()); ours && err != nil {
			j.fail("", nil, "%v", err)
		}
	}
}

func groupsVisible(j *judge) {
	wrongTemplates(j)
	for _, group := range j.groups() {
		seen := map[string][]string{} // nodes by the group's UUID
		some, unlocked := "", false   // a node that sees it
		j.each(func(n Node, f *facts.Facts) {
			if slices.Contains(f.FileGroups, group) || !slices.Contains(j.groupsOn(n), group) {
				return
			}
			g, ok := state(f, group)
			switch {
			case f.Unknown["lvm"] != "" && !ok:
			case !ok:
				j.fail(n.Name, makeVisible(n, f, group), "volume group %s is not visible", group)
			default:
				some, seen[g.UUID] = cmp.Or(some, n.Name), append(seen[g.UUID], n.Name)
				unlocked = unlocked || g.LockManager == lvm.NoLockManager && len(seen[g.UUID]) > 1
				if g.Missing > 0 {
					j.fail(n.Name, makeVisible(n, f, group), "%d disks of volume group %s are missing", g.Missing, group)
				}
			}
		})
		if unlocked && !j.singleWriter(group) {
			j.fail("", fix(some, "vgchange --lock-type dlm %s", group), "volume group %s has no lock manager, and more than one node sees it: two that change it at once lose volumes; %s", group, j.allOff(group))
		}
		oldCopies(j, group)
		checkLockRecovery(j, group)
		if len(seen) > 1 {
			j.warn("", nil, "volume group %s is not the same on all nodes: there are %d of that name, each on its own disks (right only for nodes that do not share a SAN)", group, len(seen))
		}
	}
	j.ok("%s", strings.Join(j.groups(), ", "))
	j.together()
}

// oldCopies are those of lvmetad, which LVM has up to 2.02. They lack what nodes change in turns without
// a lock manager, and, before 2.02.184, whatever the agent changes: it cannot do so through lvmetad.
func oldCopies(j *judge, group string) {
	j.each(func(n Node, f *facts.Facts) {
		g, ok := state(f, group)
		if !ok || f.LVM.Settings["use_lvmetad"] != "1" || !older(f.LVM.Version, "2.03") {
			return
		}
		unlocked := g.LockManager == lvm.NoLockManager
		if unlocked && j.singleWriter(group) || (unlocked || lvmlockd(g)) && older(f.LVM.Version, scanLVsSince) {
			j.fail(n.Name, withoutLvmetad(n), "lvmetad has an old copy of volume group %s: an LVM command that is typed there would write it back, and volumes made since would be lost", group)
		}
	})
}

func withoutLvmetad(n Node) *Fix {
	return fix(n.Name, `sed -i '/^[[:space:]]*use_lvmetad[[:space:]]*=/d' /etc/lvm/lvm.conf && echo 'global { use_lvmetad = 0 }' >> /etc/lvm/lvm.conf && systemctl disable --now lvm2-lvmetad.service lvm2-lvmetad.socket`)
}

// allOff is what a change of a group's lock manager asks for.
func (v *View) allOff(group string) string {
	text := "all volumes must be off for the command, on every node: LVM itself looks only at the one where it runs"
	var active []string
	for _, n := range v.Nodes {
		if n.Facts == nil {
			continue
		}
		for _, a := range n.Facts.Active {
			if a.Group == group {
				active = append(active, a.Name+" on "+n.Name)
			}
		}
	}
	if len(active) > 0 {
		text += "; active are " + strings.Join(active, ", ")
	}
	return text
}

func makeVisible(n Node, f *facts.Facts, group string) *Fix {
	if listsDevices(f) {
		return fix(n.Name, "%s%s", importDevices, group)
	}
	return fix(n.Name, "for host in /sys/class/scsi_host/*/scan; do echo - - - > $host; done; pvscan --cache")
}

// metadataFull: shares of the metadata area in use, percent. LVM keeps the old metadata
// beside the new, so half of the area is what there is.
const (
	metadataTold = 75
	metadataBad  = 90
)

func metadata(j *judge) {
	done := map[string]bool{}
	size, most := int64(0), int64(0)
	j.each(func(n Node, f *facts.Facts) {
		for _, group := range j.groups() {
			g, ok := state(f, group)
			if !ok || done[g.UUID] || g.MetadataSize == 0 {
				continue
			}
			done[g.UUID] = true
			half := g.MetadataSize / 2
			used := 100 * (half - min(g.MetadataFree, half)) / half
			if size == 0 || used > most {
				size, most = g.MetadataSize, used
			}
			if used < metadataTold {
				continue
			}
			larger, then := j.largerMetadata(n, f, g)
			j.add(severityOf(used >= metadataBad), "", larger, "the metadata area of volume group %s is %d %% full: soon no volume can be made, renamed or tagged; NEW-DISK is a further disk of the SAN%s", group, used, then)
		}
	})
	j.ok("an area of %d KiB is %d %% full", size>>10, most)
}

// largerMetadata: areas cannot grow. A further disk gets a large one, and the small ones
// are not used any more, as soon as all nodes see the new one: then says what that takes.
func (v *View) largerMetadata(n Node, f *facts.Facts, g lvm2.GroupState) (larger *Fix, then string) {
	var old []string
	for _, p := range f.LVM.Physical {
		if p.Group == g.Name {
			old = append(old, p.Path)
		}
	}
	ignore := "pvchange --metadataignore y " + strings.Join(old, " ")
	if then = v.onOthers(g.Name); then != "" {
		return fix(n.Name, "%s", extend(g)), then + ", and last here " + ignore
	}
	return fix(n.Name, "%s && %s", extend(g), ignore), ""
}

// listsDevices: LVM on the node looks only at disks that are in a list.
func listsDevices(f *facts.Facts) bool {
	return f.LVM != nil && f.LVM.Settings["use_devicesfile"] == "1"
}

// importDevices puts the disks of a group into that list. Up to 2.03.24 it wants locks, which do not start before it.
const importDevices = "vgimportdevices --config global/use_lvmlockd=0 "

// onOthers is what is left to do after a group got a disk, or the other nodes would lose the group.
func (v *View) onOthers(group string) string {
	if !slices.ContainsFunc(v.Nodes, func(n Node) bool { return n.Facts != nil && listsDevices(n.Facts) }) {
		return ""
	}
	return "; afterwards, where there is " + facts.DevicesFile + " on other nodes, run " + importDevices + group
}

// extend is the command that gives a group a disk, of which nobody knows what is on it. Each disk's metadata area
// has to hold all of the metadata: the smallest one is the limit.
func extend(g lvm2.GroupState) string {
	command := "pvcreate --metadatasize 64m NEW-DISK && vgextend " + g.Name + " NEW-DISK"
	if g.Tags.Has(lvm.TagClean) {
		command = "vgchange --deltag " + lvm.TagClean + " " + g.Name + " && " + command
	}
	return command
}

// Shares of a volume group's space that are left, percent.
const (
	groupTold = 10
	groupBad  = 1
)

func freeSpace(j *judge) {
	done := map[string]bool{}
	j.each(func(n Node, f *facts.Facts) {
		for _, group := range j.groups() {
			g, ok := state(f, group)
			if !ok || done[g.UUID] || g.Size == 0 {
				continue
			}
			done[g.UUID] = true
			if left := 100 * g.Free / g.Size; left < groupTold {
				j.add(severityOf(left < groupBad), "", fix(n.Name, "%s", extend(g)), "%d %% of volume group %s are free (%d MiB); NEW-DISK is a further disk of the SAN, and tm-clvm audit shows what deleted VMs have left%s", left, group, g.Free>>20, j.onOthers(group))
			}
		}
	})
	j.ok("enough for new disks")
}

// scanLVsSince is the first LVM that can be told not to look into volumes.
const scanLVsSince = "2.02.184"

func guests(j *judge) {
	j.each(func(n Node, f *facts.Facts) {
		if f.LVM == nil {
			return
		}
		stop := fix(n.Name, `sed -i -E 's/(scan_lvs *= *)1/\10/' /etc/lvm/lvm.conf`)
		if older(f.LVM.Version, scanLVsSince) {
			stop = rejecting(n, f, j.groups())
		}
		for _, disk := range f.Guests {
			j.fail(n.Name, stop, "LVM on the node sees the physical volume %s, which a guest made inside its disk: the guest's volume groups can be activated, or take the place of the node's own", disk)
		}
		if len(f.Guests) == 0 && f.LVM.Settings["scan_lvs"] == "1" {
			j.warn(n.Name, stop, "lvm.conf says scan_lvs=1: LVM looks for physical volumes inside guests' disks")
		}
	})
	j.ok("no node looks into guests' disks")
}

// rejecting has an old LVM pass over the groups' volumes. The last value in lvm.conf counts, whatever
// LVM's warning of two says: the old one goes where it is on one line. lvmetad has to look again.
func rejecting(n Node, f *facts.Facts, groups []string) *Fix {
	filter := lvm2.FilterWithoutVolumes(groups, []byte(f.LVM.Settings["global_filter"]))
	return fix(n.Name, `sed -i '/^[[:space:]]*global_filter[[:space:]]*=.*][[:space:]]*$/d' /etc/lvm/lvm.conf && echo 'devices { global_filter = [ %s ] }' >> /etc/lvm/lvm.conf && pvscan --cache`, strings.Join(filter, ", "))
}

// stored finds what LVM has of an active volume.
func stored(f *facts.Facts, uuid string) (lvm2.StoredVolume, bool) {
	for _, v := range f.LVM.Volumes {
		if v.UUID == uuid {
			return v, true
		}
	}
	return lvm2.StoredVolume{}, false
}

func stale(j *judge) {
	j.each(func(n Node, f *facts.Facts) {
		if f.LVM == nil || f.Unknown["lvm"] != "" {
			return
		}
		for _, a := range f.Active {
			g, known := f.LVM.Group(a.Group)
			if !known || lvm.ValidateName(a.Name) != nil {
				continue // not one of ours, or LVM's own, such as sanlock's leases and what pvmove moves
			}
			v, there := stored(f, a.UUID)
			off := fix(n.Name, "lvchange -an %s/%s", a.Group, a.Name)
			switch {
			case !there:
				j.fail(n.Name, fix(n.Name, "dmsetup remove %s", mapperName(a)), "%s/%s is active, and LVM has no such volume any more: its blocks may be another VM's by now", a.Group, a.Name)
			case !v.Tags.Has(lvm.TagOurs):
			case f.LVM.Orphans[a.UUID] != lvm.Off:
				reportOrphanLock(j, n, f, a)
			case f.LVM.Locks != nil && lvmlockd(g) && v.Origin == "" && f.LVM.Locks[a.UUID] == lvm.Off:
				j.fail(n.Name, off, "%s/%s is active without a lock: another node can have it, too. Power its VM off before the command, and resume it afterwards", a.Group, a.Name)
			default:
				if why := j.whyNotHere(n.Name, v.Tags); why != "" {
					j.fail(n.Name, off, "%s/%s is active: %s", a.Group, a.Name, why)
				}
			}
		}
	})
	j.ok("only where VMs run")
}

func lvmlockd(g lvm2.GroupState) bool { return g.LockManager == "dlm" || g.LockManager == "sanlock" }

func mapperName(a facts.Active) string {
	return lvm.MapperName(a.Group) + "-" + lvm.MapperName(a.Name)
}

// whyNotHere is why a disk with these tags must not be active on a node; "" if it may. In
// doubt it may: verbs that run move disks.
func (v *View) whyNotHere(node string, tags lvm.Tags) string {
	id, err := strconv.Atoi(tags.Get(lvm.TagVM))
	if v.Oned.Err != nil || v.Oned.Unasked["VMs"] != nil || err != nil || tags.Has(lvm.TagBuilding) || tags.Has(lvm.TagQuarantine) || tags.Get(lvm.TagMigrating) != "" {
		return ""
	}
	i := slices.IndexFunc(v.Oned.VMs, func(vm opennebula.VM) bool { return vm.ID == id })
	if i < 0 {
		return fmt.Sprintf("VM %d does not exist, or is done", id)
	}
	vm := v.Oned.VMs[i]
	last := vm.Last()
	switch {
	case tags.Get(lvm.TagClone) != "" && (vm.State == opennebula.StateStopped || vm.State == opennebula.StateUndeployed):
		return "" // it is active with its image, which others may use
	case vm.State == opennebula.StateStopped, vm.State == opennebula.StateUndeployed:
		return fmt.Sprintf("VM %d is %s", id, vm.State)
	case vm.State == opennebula.StateActive && vm.LCMState != opennebula.LCMRunning && vm.LCMState != opennebula.LCMUnknown:
		return "" // something goes on
	case last == nil || last.Hostname == node:
		return ""
	}
	return fmt.Sprintf("VM %d is on %s", id, last.Hostname)
}

func owners(j *judge) {
	j.each(func(n Node, f *facts.Facts) {
		if f.LVM == nil {
			return
		}
		want := f.Owner + ":" + f.Owner
		for _, a := range f.Active {
			v, there := stored(f, a.UUID)
			isDisk := there && v.Tags.Has(lvm.TagOurs) && !v.Tags.Has(lvm.TagQuarantine) && (v.Origin == "" || v.Tags.Get(lvm.TagClone) != "")
			if isDisk && a.Owner != "" && a.Owner != want {
				j.fail(n.Name, fix(n.Name, "chown %s /dev/%s/%s", want, a.Group, a.Name), "/dev/%s/%s belongs to %s: the VM cannot use its disk", a.Group, a.Name, a.Owner)
			}
		}
	})
	j.ok("devices of disks belong to the VMs' user")
}

func links(j *judge) {
	told := map[facts.Link]bool{} // a shared home is seen by all
	j.each(func(n Node, f *facts.Facts) {
		if f.LVM == nil {
			return
		}
		volumes := map[string]lvm2.StoredVolume{}
		for _, v := range f.LVM.Volumes {
			volumes[v.Path()] = v
		}
		for _, home := range f.Homes {
			for _, link := range home.Links {
				if why := j.wrongLink(volumes, link); why != "" && !told[link] {
					told[link] = true
					want := fmt.Sprintf("/dev/%s/%s-%s-%s", path.Base(path.Dir(link.Target)), j.FrontEnd.Config.String("LV_PREFIX"), vmOf(link), diskOf(link))
					j.fail(n.Name, fix(n.Name, "ln -sfn %s %s && chown -h %s %s", want, link.Path, f.Owner+":"+f.Owner, link.Path), "%s leads to %s, %s", link.Path, link.Target, why)
				}
			}
		}
	})
	j.ok("disk.N leads to the VM's own volume")
}

func vmOf(link facts.Link) string { return path.Base(path.Dir(link.Path)) }

func diskOf(link facts.Link) string { return strings.TrimPrefix(path.Base(link.Path), "disk.") }

// wrongLink is what is wrong with a link into a volume group, whose volumes are known by their paths; "" if nothing.
func (v *View) wrongLink(volumes map[string]lvm2.StoredVolume, link facts.Link) string {
	group, volume := path.Base(path.Dir(link.Target)), path.Base(link.Target)
	if path.Dir(path.Dir(link.Target)) != "/dev" || !slices.Contains(v.groups(), group) {
		return "" // an image file
	}
	if s, there := volumes[link.Target]; there {
		vm, disk := s.Tags.Get(lvm.TagVM), s.Tags.Get(lvm.TagDisk)
		if vm != "" && (vm != vmOf(link) || disk != diskOf(link)) {
			return fmt.Sprintf("which is disk %s of VM %s", disk, vm)
		}
		if s.Tags.Has(lvm.TagOurs) {
			return ""
		}
		return "which is not a disk that the suite made"
	}
	name, err := lvm.ParseName(v.FrontEnd.Config.String("LV_PREFIX"), volume)
	if err == nil && name.Kind == lvm.KindDisk && name.String() != fmt.Sprintf("%s-%s-%s", v.FrontEnd.Config.String("LV_PREFIX"), vmOf(link), diskOf(link)) {
		return "which is named as another disk"
	}
	return "" // a volume that is gone: audit knows what is missing
}
