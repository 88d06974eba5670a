package lvm2

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"one-clvm/internal/failpoint"
	"one-clvm/internal/run"
	"one-clvm/lvm"
)

// lockoptAdoptSince is the first LVM whose commands adopt orphan locks with --lockopt. The same release broke
// "lvmlockd --adopt 1": if the adopt file lists a lockspace, the daemon waits for ever for its own request to rejoin
// that lockspace (adopt_locks in lvmlockd-core.c, also in 2.03.39).
var lockoptAdoptSince = version{2, 3, 25}

// adoptFile is the file in which "lvmlockd --adopt 1" records its locks for the next lvmlockd.
const adoptFile = "/run/lvm/lvmlockd.adopt"

// unusedTag is a tag that no VG and no PV has. Deleting the tag takes an exclusive lock and changes nothing.
const unusedTag = "one-clvm-unused"

// PrepareLockRecovery makes it safe to start "lvmlockd --adopt 1". It removes the adopt file if that file would hang
// the installed lvmlockd.
func PrepareLockRecovery(ctx context.Context, r run.Runner) error {
	needed, err := adoptsWithLockopt(ctx, r)
	if needed {
		_, err = r.Run(ctx, run.Cmd{Path: "rm", Args: []string{"-f", adoptFile}})
	}
	return err
}

func adoptsWithLockopt(ctx context.Context, r run.Runner) (bool, error) {
	installed, err := New("", r, Options{}).installed(ctx)
	return installed.atLeast(lockoptAdoptSince), err
}

// RecoverLocks lets a restarted lvmlockd adopt the lockspaces and locks of its predecessor, and returns the names of
// the recovered VGs. Active LVs keep their locks throughout. The locks of inactive LVs and of interrupted LVM commands
// are released. Before LVM 2.03.25 only lvmlockd can adopt locks, and RecoverLocks verifies that it has done so.
//
// RecoverLocks is idempotent. A crash leaves:
//
//	locks.rejoined  a started lockspace with orphan locks
//	locks.released  no orphan VG lock or global lock
//	locks.adopted   locks on inactive LVs, which the next call releases
func RecoverLocks(ctx context.Context, r run.Runner) ([]string, error) {
	joined, err := listLockspaces(ctx, r)
	if err != nil || len(joined) == 0 {
		return nil, err
	}
	// lvmlockd answers only after its own adoption has finished.
	if _, err := joined[0].vg.listing(ctx); err != nil {
		return nil, fmt.Errorf("lvmlockd does not answer: %w; start lvmlockd, then repeat this command", err)
	}
	adopt, err := adoptsWithLockopt(ctx, r)
	if err != nil {
		return nil, err
	}
	type step func(joinedLockspace, context.Context) error
	steps := []step{joinedLockspace.verifyRecovered}
	if adopt { // The commands that release the global lock need the locks of all VGs.
		steps = []step{joinedLockspace.recoverVG, joinedLockspace.releaseGlobalLock, joinedLockspace.verifyRecovered}
	}
	var failures []error
	for _, step := range steps {
		joined = slices.DeleteFunc(joined, func(l joinedLockspace) bool { // A failed VG must not block the others.
			err := step(l, ctx)
			if err != nil {
				failures = append(failures, fmt.Errorf("cannot recover the lockspace %s: %w", l.vg.lockspaceName(), err))
			}
			return err != nil
		})
	}
	var recovered []string
	for _, l := range joined {
		if l.hasVG() {
			recovered = append(recovered, l.vg.name)
		}
	}
	return recovered, errors.Join(failures...)
}

// recoverVG rejoins the lockspace of a VG, and adopts the VG lock and the LV locks.
func (l joinedLockspace) recoverVG(ctx context.Context) error {
	if !l.hasVG() {
		return nil // lvmlockd rejoins the global lockspace together with the first VG.
	}
	if err := l.vg.write(ctx, "vgchange", "--lockstart", "--lockopt", "adoptls", l.vg.name); err != nil {
		return err
	}
	failpoint.Hit("locks.rejoined")
	orphans, err := l.readOrphans(ctx)
	if err != nil {
		return err
	}
	err = l.releaseOrphan(ctx, orphans[vgLock], map[lvm.Mode][]string{
		lvm.Shared:    {"vgs", "--lockopt", "adoptvg", l.vg.name},
		lvm.Exclusive: {"vgchange", "--lockopt", "adoptvg", "--deltag", unusedTag, l.vg.name},
	})
	if err != nil {
		return err
	}
	if err := l.adoptLVLocks(ctx, orphans); err != nil {
		return err
	}
	return l.unlockInactiveLVs(ctx)
}

// releaseGlobalLock releases the global lock if it is an orphan in this lockspace.
func (l joinedLockspace) releaseGlobalLock(ctx context.Context) error {
	orphans, err := l.readOrphans(ctx)
	if err != nil {
		return err
	}
	return l.releaseOrphan(ctx, orphans[globalLock], map[lvm.Mode][]string{
		lvm.Shared:    {"vgs", "--lockopt", "adoptgl"},
		lvm.Exclusive: {"pvchange", "--lockopt", "adoptgl", "--deltag", unusedTag, "--select", "pv_tags=" + unusedTag},
	})
}

// releaseOrphan runs the command for the mode of an orphan lock. The command adopts the lock and releases it on exit.
// If the LVM command that took the lock is still running, LVM's local file lock makes this command wait for it.
func (l joinedLockspace) releaseOrphan(ctx context.Context, mode lvm.Mode, commands map[lvm.Mode][]string) error {
	if mode == lvm.Off {
		return nil
	}
	if err := l.vg.write(ctx, commands[mode][0], commands[mode][1:]...); err != nil {
		return err
	}
	failpoint.Hit("locks.released")
	return nil
}

// adoptLVLocks adopts each orphan LV lock in its own mode. With "--driverloaded n", lvchange activates no device.
func (l joinedLockspace) adoptLVLocks(ctx context.Context, orphans lockTable) error {
	now, err := l.vg.read(ctx)
	if err != nil {
		return err
	}
	for _, mode := range []lvm.Mode{lvm.Exclusive, lvm.Shared} {
		err := l.changeLVs(ctx, now, func(v lvm.Volume) bool { return orphans[v.UUID] == mode },
			activation(l.manager, mode), "--lockopt", "adoptlv", "--ignoreactivationskip", "--driverloaded", "n")
		if err != nil {
			return err
		}
		failpoint.Hit("locks.adopted")
	}
	return nil
}

// unlockInactiveLVs releases the locks of LVs that were deactivated while their locks were orphans. pvmove needs its
// locks on inactive LVs. The locks are read before the report, so that a concurrent activation is left alone.
func (l joinedLockspace) unlockInactiveLVs(ctx context.Context) error {
	held, err := l.vg.locks(ctx, lvm.GroupInfo{LockManager: l.manager})
	if err != nil {
		return err
	}
	now, err := l.vg.read(ctx)
	if err != nil {
		return err
	}
	return l.changeLVs(ctx, now, func(v lvm.Volume) bool {
		return held[v.UUID] != lvm.Off && v.Mode == lvm.Off && !v.Moving && !now.hasMovingSnapshot(v.Name)
	}, activation(l.manager, lvm.Off))
}

// changeLVs runs one lvchange for all selected LVs. It does nothing if no LV is selected.
func (l joinedLockspace) changeLVs(ctx context.Context, now state, selected func(lvm.Volume) bool, options ...string) error {
	var paths []string
	for _, v := range now.volumes {
		if selected(v) {
			paths = append(paths, l.vg.name+"/"+v.Name)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	return l.vg.write(ctx, "lvchange", slices.Concat(options, paths)...)
}

// verifyRecovered returns an error unless lvmlockd has the lockspace and no orphan lock remains.
func (l joinedLockspace) verifyRecovered(ctx context.Context) error {
	const remedy = "power off the VMs of this node, then reboot the node"
	orphans, err := l.readOrphans(ctx)
	if err != nil {
		return err
	}
	if len(orphans) > 0 {
		return fmt.Errorf("lvmlockd has not adopted the locks %s; %s", strings.Join(slices.Sorted(maps.Keys(orphans)), ", "), remedy)
	}
	if !l.hasVG() {
		return nil
	}
	listing, err := l.vg.listing(ctx)
	if err != nil {
		return err
	}
	if _, err := l.vg.listed(ctx, listing, l.manager); err != nil {
		return fmt.Errorf("%w; %s", err, remedy)
	}
	return nil
}
