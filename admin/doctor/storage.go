package doctor

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"one-clvm/agent/facts"
	"one-clvm/lvm"
	"one-clvm/lvm/lvm2"
	"one-clvm/opennebula"
)

func disks(j *judge) {
	j.each(func(n Node, f *facts.Facts) {
		for _, target := range f.Manual {
			j.warn(n.Name, fix(n.Name, "iscsiadm -m node -T %s --op update -n node.startup -v automatic", target), "after a reboot the node does not log in to %s, and is without the SAN", target)
		}
		for _, d := range f.Disks {
			paths(j, n, d)
			for _, group := range j.groups() {
				if g, ok := state(f, group); ok && d.WriteZeroesMax == 0 && isOf(d, group) && !g.Tags.Has(lvm.TagClean) && j.first(group) {
					j.warn("", fix("", "runuser -u oneadmin -- %s wipe-free %s --node %s", j.FrontEnd.Program, group, n.Name), "the disks of %s cannot write zeroes by themselves (%s on %s): zeroing a new disk sends every block over the SAN; once all free space is wiped, new disks need none", group, d.Name, n.Name)
				}
			}
		}
	})
	discards(j)
}

// discards: with WIPE=discard a deleted disk's data stays where the device cannot discard.
func discards(j *judge) {
	for _, ds := range j.Oned.Datastores {
		cfg, ours := j.serves(ds)
		if !ours || cfg.String("WIPE") != "discard" {
			continue
		}
		j.each(func(n Node, f *facts.Facts) {
			_, sees := state(f, cfg.String("VG_NAME"))
			i := slices.IndexFunc(f.Disks, func(d facts.Disk) bool { return d.DiscardMax == 0 && isOf(d, cfg.String("VG_NAME")) })
			if sees && i >= 0 && j.first(ds.Origin()) {
				j.fail("", j.updateDatastore(ds.ID, "WIPE", "delete"), "datastore %d has WIPE=discard, and disk %s on %s cannot discard: nothing is done against the data of deleted disks", ds.ID, f.Disks[i].Name, n.Name)
			}
		})
	}
}

// isOf says whether a volume group is on a disk, and not, say, the node's own system. Nodes with an older release do
// not tell.
func isOf(d facts.Disk, group string) bool { return d.Group == "" || d.Group == group }

// runs says whether the kernel uses a disk; one that is not SCSI has no state.
func runs(d facts.Disk) bool { return d.State == "" || d.State == "running" }

func paths(j *judge, n Node, d facts.Disk) {
	legs := d.Paths
	if d.Multipath == "" {
		legs = []facts.Disk{d}
	}
	for _, leg := range legs {
		if !runs(leg) {
			j.fail(n.Name, fix(n.Name, "echo running > /sys/block/%s/device/state", leg.Name), "disk %s is %s", leg.Name, leg.State)
		} else if d.Multipath != "" && len(legs) == 1 {
			j.warn(n.Name, fix(n.Name, "multipath -ll %s", d.Multipath), "%s has one path only: when it fails, the node has no SAN", d.Multipath)
		}
	}
}

// sanlockLease is when sanlock gives a lease up, with its usual time for a request of 10 s:
// 80 s after the last renewal; 60 s later at most the watchdog resets the node.
const sanlockLease = 80

// scsiTimeoutMost is how long a request may take so that one lost path leaves time for
// another one within a lease.
const scsiTimeoutMost = 30

func budget(j *judge) {
	j.each(func(n Node, f *facts.Facts) {
		leased := f.LVM != nil && slices.ContainsFunc(j.sharedGroups(f), func(g lvm2.GroupState) bool { return g.LockManager == "sanlock" })
		for _, d := range f.Disks {
			if d.QueueWithoutPath {
				j.add(severityOf(leased), n.Name, fix(n.Name, "multipathd disablequeueing map %s", d.Multipath), "%s waits for ever when no path is left: VMs hang instead of being started elsewhere, and a lease of sanlock is lost after %d s; set no_path_retry in multipath.conf", d.Multipath, sanlockLease)
			}
			if leased && d.QueueTime > sanlockLease {
				most := d.QueueRetries * sanlockLease / d.QueueTime
				j.fail(n.Name, fix(n.Name, `sed -i -E 's/(no_path_retry[[:space:]]+)"?%d"?/\1%d/' /etc/multipath.conf && multipathd reconfigure`, d.QueueRetries, most), "%s waits %d s when no path is left, and sanlock gives a lease up after %d s: the watchdog resets the node before its VMs are told", d.Multipath, d.QueueTime, sanlockLease)
			}
			for _, leg := range append(d.Paths, d) {
				if leased && leg.Timeout > scsiTimeoutMost {
					j.warn(n.Name, fix(n.Name, "echo %d > /sys/block/%s/device/timeout", scsiTimeoutMost, leg.Name), "a request to %s may take %d s: two of them are longer than sanlock waits (%d s)", leg.Name, leg.Timeout, sanlockLease)
				}
			}
		}
		if leased && f.Sanlock != nil && f.Sanlock.Watchdog == "" {
			j.fail(n.Name, fix(n.Name, "modprobe softdog"), "there is no watchdog: a node that loses its leases goes on writing; a real one is better than softdog")
		}
		if leased && f.Sanlock != nil && f.Sanlock.Unwatched {
			j.fail(n.Name, fix(n.Name, "%s setup node --yes && reboot", j.FrontEnd.Program), "sanlock runs with -w 0, as Debian starts it: no watchdog resets a node that loses its leases, and it goes on writing. Move the VMs away before the command")
		}
	})
	j.ok("%s", budgetOf(j.View))
}

// budgetOf is the clocks that run when a node is lost, the longest of each kind.
func budgetOf(v *View) string {
	request, token, queue := 0, 0, 0
	for _, n := range v.Nodes {
		if n.Facts == nil {
			continue
		}
		for _, d := range n.Facts.Disks {
			queue = max(queue, d.QueueTime)
			for _, leg := range append(d.Paths, d) {
				request = max(request, leg.Timeout)
			}
		}
		if n.Facts.Cluster != nil {
			token = max(token, n.Facts.Cluster.Token)
		}
	}
	return fmt.Sprintf("a request to a disk ends after %d s, multipath gives up after another %d s, the cluster loses a node after %s, sanlock a lease after %d s", request, queue, time.Duration(token)*time.Millisecond, sanlockLease)
}

func severityOf(bad bool) Severity {
	if bad {
		return Fail
	}
	return Warn
}

// reserve is what a node keeps for itself, MiB.
const reserve = 1024

func memory(j *judge) {
	clusters := map[int][]opennebula.Host{}
	for _, h := range j.Oned.Hosts {
		if f := j.factsOf(h.Name); f != nil && (f.Cluster != nil || f.Sanlock != nil) {
			clusters[h.ClusterID] = append(clusters[h.ClusterID], h)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(clusters)) {
		total := map[string]int64{}
		var used, all int64
		for _, h := range clusters[id] {
			total[h.Name] = max(0, j.factsOf(h.Name).Memory>>20-reserve)
			used, all = used+h.MemUsage, all+total[h.Name]
		}
		for _, name := range sortedKeys(total) {
			if left := all - total[name]; len(total) > 1 && used > left {
				j.warn("", fix("", "onehost list"), "without %s the others have %d MiB for VMs that need %d MiB: not all could be started again", name, left, used)
			}
		}
	}
	j.together()
}
