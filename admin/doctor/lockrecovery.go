package doctor

import (
	"slices"
	"strings"

	"one-clvm/agent/facts"
	"one-clvm/lvm/lvm2"
)

const (
	// adoptsSince is the first LVM in which "lvmlockd --adopt 1" adopts the locks of a crashed lvmlockd.
	adoptsSince = "2.03.10"
	// recoversSince is the first LVM in which that option hangs, and "tm-clvm recover-locks" adopts the locks.
	recoversSince = "2.03.25"
)

// checkLockRecovery warns about each node that could not recover the VG's locks after a crash of lvmlockd.
func checkLockRecovery(j *judge, group string) {
	j.each(func(n Node, f *facts.Facts) {
		if g, ok := state(f, group); !ok || !lvmlockd(g) || older(f.LVM.Version, adoptsSince) {
			return
		}
		dropIn := f.Files[facts.LVMLockdFile].Content
		switch byDaemon := older(f.LVM.Version, recoversSince); {
		case byDaemon && f.LVM.Forgets:
			j.warn(n.Name, fix(n.Name, "%s setup node", j.FrontEnd.Program), "lvmlockd runs without --adopt 1. After a crash of lvmlockd, the VMs of this node cannot start anywhere until the node reboots. The fix takes effect at the next boot. If Pacemaker starts lvmlockd, set the resource's parameter adopt to 1")
		case !byDaemon && dropIn != "" && !strings.Contains(dropIn, "recover-locks"):
			j.warn(n.Name, fix(n.Name, "%s setup node --run", j.FrontEnd.Program), "%s is outdated. After a crash, systemd would restart lvmlockd %s in a way that hangs every LVM command on this node", facts.LVMLockdFile, f.LVM.Version)
		}
	})
}

// startLVMLockdFix returns the fix for a node on which lvmlockd is not running.
func startLVMLockdFix(j *judge, n Node, f *facts.Facts, g lvm2.GroupState) *Fix {
	command := start(n, "lvmlockd", "lvmlockd --adopt 1 -g "+g.LockManager).Command
	if !older(f.LVM.Version, recoversSince) {
		recovery := orphanFix(j, n, f).Command
		command = recovery + " --prepare && " + command + " && " + recovery
	}
	return fix(n.Name, "%s && vgchange --lockstart %s", command, g.Name)
}

// lockstartFix returns the fix for a lockspace that lvmlockd has not started. vgchange cannot start a lockspace that a
// crashed lvmlockd has left in the lock manager.
func lockstartFix(j *judge, n Node, f *facts.Facts, g lvm2.GroupState) *Fix {
	left := g.LockManager == "sanlock" && slices.Contains(f.Sanlock.Lockspaces, "lvm_"+g.Name)
	if g.LockManager == "dlm" {
		_, left = f.DLM.Lockspace("lvm_" + g.Name)
	}
	if left {
		return orphanFix(j, n, f)
	}
	return fix(n.Name, "vgchange --lockstart %s", g.Name)
}

// orphanFix returns the fix for a lockspace or lock that a crashed lvmlockd has left.
func orphanFix(j *judge, n Node, f *facts.Facts) *Fix {
	if older(f.LVM.Version, recoversSince) {
		return fix(n.Name, "systemctl reboot")
	}
	return fix(n.Name, "%s recover-locks", j.FrontEnd.Program)
}

// reportOrphanLock reports an active LV whose lock the running lvmlockd does not own.
func reportOrphanLock(j *judge, n Node, f *facts.Facts, a facts.Active) {
	first := ""
	if older(f.LVM.Version, recoversSince) {
		first = ". Power the node's VMs off before the reboot"
	}
	j.fail(n.Name, orphanFix(j, n, f), "the lock of %s/%s was left by an lvmlockd that died. The VM keeps running, but it cannot migrate or start again%s", a.Group, a.Name, first)
}
