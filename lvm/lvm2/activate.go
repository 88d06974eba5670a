package lvm2

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"one-clvm/lvm"
)

// Activate implements lvm.Group. The command runs even when the volume seems to be in
// the mode already: it costs little and also mends a lock that is out of step with the
// device. In a group without a lock manager every active volume is exclusive: there is
// nobody to share it with.
func (g *Group) Activate(ctx context.Context, name string, mode lvm.Mode) (lvm.Volume, error) {
	if mode != lvm.Exclusive || g.opt.SingleWriter { // whether it is in use counts
		g.latest.forget()
	}
	return g.change(ctx, "activate "+mode.String(), name, func(before state) (lvm.Volume, error) {
		volume, err := before.find(name)
		if err != nil {
			return lvm.Volume{}, err
		}
		if mode == lvm.Off {
			if err := g.released(ctx, volume); err != nil {
				return lvm.Volume{}, err
			}
		}
		if err := g.checkActivation(ctx, before, volume, mode); err != nil {
			return lvm.Volume{}, err
		}
		if err := g.prepareMovingSnapshots(ctx, before, volume, mode); err != nil {
			return lvm.Volume{}, err
		}
		if err := g.letGo(ctx, before, volume, mode); err != nil {
			return lvm.Volume{}, err
		}
		if err := g.setMode(ctx, before.info.LockManager, name, mode); err != nil {
			return lvm.Volume{}, g.unlockAfterFailure(ctx, before.info.LockManager, volume, err)
		}
		return g.verified(ctx, name, notIn(reached(before.info.LockManager, mode)))
	}, func() error { return validateMode(mode) })
}

// unlockAfterFailure releases the lock of a volume that was inactive before a failed command, and returns the failure.
// LVM locks a volume before it activates it, and keeps the lock if the activation fails, for example because a PV is
// missing (lv_active_change in lib/metadata/lv.c, also in 2.03.39). No other node could then use the volume.
func (g *Group) unlockAfterFailure(ctx context.Context, manager string, before lvm.Volume, failed error) error {
	hint := hintOf(failed) // without the group's lock it did not come to the volume's
	notLocked := errors.Is(failed, lvm.ErrLocked) || errors.Is(hint, ErrGroupBusy) || errors.Is(hint, ErrNoLockManager)
	if before.Mode != lvm.Off || !byLVMLockd(manager) || notLocked || errors.Is(failed, lvm.ErrUnknownOutcome) {
		return failed
	}
	ctx, cancel := g.outlasting(ctx)
	defer cancel()
	return errors.Join(failed, g.setMode(ctx, manager, cmp.Or(before.Origin, before.Name), lvm.Off))
}

// letGo deactivates a volume first where LVM would leave it as it is, and say yes. clvmd does not weaken an
// exclusive lock. Without a lock manager, a node that was rebooted has the volume by itself, with the size and
// the snapshots of that time: other nodes may have changed them since. A crash in between leaves it off; the
// same call again completes it.
func (g *Group) letGo(ctx context.Context, before state, volume lvm.Volume, mode lvm.Mode) error {
	manager := before.info.LockManager
	weaker := manager == managerCLVMD && volume.Mode == lvm.Exclusive && mode == lvm.Shared
	used := volume.Open || slices.ContainsFunc(lvm.SnapshotsOf(before.volumes, volume.Name), func(s lvm.Volume) bool {
		return s.Open || s.Tags.Get(lvm.TagClone) != "" // a VM's disk
	})
	old := manager == managerNone && g.opt.SingleWriter && volume.Mode != lvm.Off && mode != lvm.Off && !used
	switch {
	case weaker && volume.Open:
		return fmt.Errorf("%w: clvmd does not weaken the lock of a volume in use; stop the VM, or migrate it cold", ErrNotShareable)
	case weaker || old:
		return g.setMode(ctx, manager, volume.Name, lvm.Off)
	}
	return nil
}

func validateMode(mode lvm.Mode) error {
	switch mode {
	case lvm.Off, lvm.Exclusive, lvm.Shared:
		return nil
	}
	return fmt.Errorf("there is no activation %s", mode)
}

// activation is the option that brings a volume into a mode on this node, and on this
// node only: clvmd would do -an and -asy on all nodes.
func activation(manager string, mode lvm.Mode) string {
	if manager == managerNone && mode != lvm.Off {
		return "-ay"
	}
	switch mode {
	case lvm.Exclusive:
		return "-aey"
	case lvm.Shared:
		if manager == managerCLVMD {
			return "-aly"
		}
		return "-asy"
	}
	if manager == managerCLVMD {
		return "-aln"
	}
	return "-an"
}

// notIn says, for verified, that a volume is not in the mode.
func notIn(mode lvm.Mode) func(lvm.Volume) string {
	return func(v lvm.Volume) string {
		if v.Mode != mode {
			return "it is active " + v.Mode.String()
		}
		return ""
	}
}

// reached is the mode in which the report shows a volume that was brought into mode.
func reached(manager string, mode lvm.Mode) lvm.Mode {
	if manager == managerNone && mode == lvm.Shared {
		return lvm.Exclusive
	}
	return mode
}
