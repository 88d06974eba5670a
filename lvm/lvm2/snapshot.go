package lvm2

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"one-clvm/lvm"
)

// Snapshot implements lvm.Group with a classic copy-on-write snapshot: it needs no pool,
// works in every lock manager's group, and is locked by its origin's lock.
func (g *Group) Snapshot(ctx context.Context, req lvm.SnapshotRequest) (lvm.Volume, error) {
	return g.change(ctx, "snapshot", req.Name, func(before state) (lvm.Volume, error) {
		origin, err := before.find(req.Origin)
		switch {
		case err != nil:
			return lvm.Volume{}, fmt.Errorf("of %s: %w", req.Origin, err)
		case before.has(req.Name):
			return lvm.Volume{}, lvm.ErrExists
		case origin.Origin != "":
			return lvm.Volume{}, fmt.Errorf("%w: %s is a snapshot itself", lvm.ErrSnapshots, req.Origin)
		case origin.Mode != lvm.Exclusive:
			return lvm.Volume{}, fmt.Errorf("of %s: %w: it is %s", req.Origin, lvm.ErrNotExclusive, origin.Mode)
		}
		space := req.Space
		if space == 0 {
			space = lvm.RoundUp(lvm.SnapshotSpace(origin.Size), before.info.ExtentSize)
		}
		options := []string{"-y", "-s", "-c", strconv.Itoa(lvm.SnapshotChunk>>10) + "k"}
		return g.create(ctx, lvm.CreateRequest{Name: req.Name, Size: space, Tags: req.Tags}, options, g.name+"/"+req.Origin, func(v lvm.Volume) string {
			if v.Origin != req.Origin {
				return fmt.Sprintf("it is no snapshot of %s, but of %q", req.Origin, v.Origin)
			}
			return ""
		})
	}, req.Tags.Validate, func() error { return lvm.ValidateNames(g.name, req.Origin) }, func() error {
		if req.Space == 0 {
			return nil
		}
		return validateSize(req.Space)
	})
}

// checkActivation refuses what snapshots make impossible, and a move to another disk (see pvmove.go).
func (g *Group) checkActivation(ctx context.Context, s state, volume lvm.Volume, mode lvm.Mode) error {
	if volume.Origin != "" {
		return fmt.Errorf("%w: it is active with its origin %s", lvm.ErrSnapshots, volume.Origin)
	}
	if volume.Moving && mode == lvm.Shared {
		return fmt.Errorf("%w: LVM moves it to another disk, and would do so on both: %s", ErrNotShareable, waitForMove)
	}
	for _, snapshot := range lvm.SnapshotsOf(s.volumes, volume.Name) {
		switch mode {
		case lvm.Shared:
			return fmt.Errorf("%w: such a volume can only be active on one node; remove %s first", lvm.ErrSnapshots, snapshot.Name)
		case lvm.Off:
			if err := g.released(ctx, snapshot); err != nil {
				return fmt.Errorf("%w: its snapshot %s", err, snapshot.Name)
			}
		}
	}
	return nil
}

// inactive runs a change that LVM does not make on an active origin ("Snapshot origin
// volumes can be resized only while inactive"). A crash leaves the volume inactive.
func (g *Group) inactive(ctx context.Context, before state, volume lvm.Volume, fn func() error) error {
	found := lvm.SnapshotsOf(before.volumes, volume.Name)
	if len(found) == 0 || volume.Mode == lvm.Off {
		return fn()
	}
	if volume.Open {
		return fmt.Errorf("%w, and is in use: remove %s first, or power the VM off", lvm.ErrSnapshots, found[0].Name)
	}
	if err := g.checkActivation(ctx, before, volume, lvm.Off); err != nil {
		return err
	}
	return g.during(ctx, before, volume, lvm.Off, volume.Name, fn)
}

// withOrigin runs a change of a snapshot while its origin is active exclusively on this
// node. LVM does not see to that: under lvmlockd a snapshot has no lock of its own, and
// lvremove on one node succeeds while another has origin and snapshot active, whose
// device then goes on writing to extents that are free.
func (g *Group) withOrigin(ctx context.Context, before state, volume lvm.Volume, fn func() error) error {
	manager := before.info.LockManager
	if volume.Origin == "" || manager == managerNone {
		return fn()
	}
	origin, err := before.find(volume.Origin)
	if err != nil {
		return fmt.Errorf("its origin %s: %w", volume.Origin, err)
	}
	if origin.Mode == lvm.Exclusive {
		return fn()
	}
	return g.during(ctx, before, origin, lvm.Exclusive, origin.Name, func() error {
		_, err := g.verified(ctx, origin.Name, notIn(lvm.Exclusive))
		if errors.Is(err, ErrNoEffect) { // clvmd says yes to more than it does
			return fmt.Errorf("its origin %s: %w: %w", origin.Name, lvm.ErrLocked, err)
		}
		if err != nil {
			return err
		}
		return fn()
	})
}
