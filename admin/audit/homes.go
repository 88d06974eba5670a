package audit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"one-clvm/agent"
	"one-clvm/lvm"
)

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

// links are those of disks that are active, of VMs that no verb is at: the hypervisor
// opens the disk through them.
func (s *State) links(volumes []Seen) []Finding {
	var all []Finding
	for _, v := range volumes {
		vm, known := s.VMs[id(v, lvm.TagVM)]
		ds, disk := id(v, lvm.TagDS), id(v, lvm.TagDisk)
		if !isDisk(v) || !known || !Settled(vm) || resting(vm) || v.Tags.Has(lvm.TagBuilding) || agent.IsUnlinked(v.Volume) || ds < 0 || disk < 0 {
			continue
		}
		for _, h := range v.Holders {
			if !h.is(host(vm)) {
				continue
			}
			name := fmt.Sprintf("disk.%d", disk)
			path, target := s.home(ds, vm.ID), ""
			if home := h.Home(ds, vm.ID); home != nil {
				path, target = home.Path, home.Links[name]
			}
			if target == h.Path {
				continue
			}
			f := Finding{Kind: Link, Object: h.name() + ":" + path + "/" + name, Why: "it is missing",
				Repair: fmt.Sprintf("on %s: ln -sfn %s %s/%s", h.name(), h.Path, path, name)}
			if target != "" {
				f.Why = fmt.Sprintf("it leads to %s instead of %s", target, h.Path)
			}
			if h.Mode == lvm.Exclusive {
				f.Fixes = []Fix{s.activate(v, h.Node)}
			}
			all = append(all, s.heedCluster(f, v, vm, h.Node))
		}
	}
	return all
}

// Home is the directory of a VM as the node has it, nil for none.
func (n *Node) Home(ds, vm int) *agent.Home {
	for i, h := range n.Report.Audit.Homes {
		if h.DS == ds && h.VM == vm {
			return &n.Report.Audit.Homes[i]
		}
	}
	return nil
}

// homes are the directories without a VM, and links in the others to volumes that are not
// there. On a shared file system every node has the same: each is told once.
func (s *State) homes(volumes []Seen) []Finding {
	var all []Finding
	there, disks := map[string]bool{}, disksOf(volumes)
	for _, v := range volumes {
		there["/dev/"+s.Group+"/"+v.Name], there[v.Path] = true, true
	}
	told := map[string]bool{}
	for _, node := range s.Nodes {
		for _, h := range node.Report.Audit.Homes {
			if _, ours := s.Bases[h.DS]; !ours || told[h.Path] {
				continue
			}
			told[h.Path] = true
			if _, known := s.VMs[h.VM]; !known {
				all = append(all, s.homeLeft(node, h, volumes)...)
				continue
			}
			all = append(all, s.dangling(node, h, there, disks)...)
		}
	}
	return all
}

func (s *State) homeLeft(node *Node, h agent.Home, volumes []Seen) []Finding {
	if slices.ContainsFunc(volumes, func(v Seen) bool { return isDisk(v) && id(v, lvm.TagVM) == h.VM }) {
		return nil // its disks are found, and it goes with them
	}
	holds := "links only"
	if len(h.Files) > 0 {
		holds = strings.Join(h.Files, ", ")
	} else if len(h.Links) == 0 {
		holds = "nothing"
	}
	return []Finding{{Kind: HomeLeft, Object: node.name() + ":" + h.Path, Why: fmt.Sprintf("VM %d does not exist, or is done; the directory holds %s", h.VM, holds),
		Repair: fmt.Sprintf("tm-clvm delete %s:%s %d %d", node.name(), h.Path, h.VM, h.DS)}}
}

// dangling are links to volumes of the group that it does not have. Of a disk the link is looked at where it is
// active.
func (s *State) dangling(node *Node, h agent.Home, there map[string]bool, disks map[vmDisk]bool) []Finding {
	var all []Finding
	if !Settled(s.VMs[h.VM]) {
		return nil
	}
	for _, name := range sortedKeys(h.Links) {
		target := h.Links[name]
		disk, err := strconv.Atoi(strings.TrimPrefix(name, "disk."))
		itsDisk := err == nil && disks[vmDisk{h.VM, disk}]
		if !strings.HasPrefix(target, "/dev/"+s.Group+"/") || there[target] || itsDisk {
			continue
		}
		all = append(all, Finding{Kind: Link, Object: node.name() + ":" + h.Path + "/" + name, Why: fmt.Sprintf("it leads to %s, which does not exist", target),
			Repair: fmt.Sprintf("look for the disk; if VM %d has no such disk, on %s: rm %s/%s", h.VM, node.name(), h.Path, name)})
	}
	return all
}
