package lvm2

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"one-clvm/lvm"
)

// undoTime is how long the removal of what a failed creation left may take; it has a
// time of its own because the operation's may be over.
const undoTime = 2 * time.Minute

// Create implements lvm.Group. The command neither asks nor wipes nor zeroes; where
// LVM can, the volume is also kept out of the activation at boot.
func (g *Group) Create(ctx context.Context, req lvm.CreateRequest) (lvm.Volume, error) {
	return g.change(ctx, "create", req.Name, func(before state) (lvm.Volume, error) {
		if before.has(req.Name) {
			return lvm.Volume{}, lvm.ErrExists
		}
		if err := before.couldHold(req.Size); err != nil {
			return lvm.Volume{}, err
		}
		installed, err := g.installed(ctx)
		if err != nil {
			return lvm.Volume{}, err
		}
		options := []string{"-y", "-Wn", "-Zn", activation(before.info.LockManager, lvm.Exclusive)}
		if installed.atLeast(autoactivationSince) {
			options = append(options, "--setautoactivation", "n")
		}
		return g.create(ctx, req, options, g.name, func(v lvm.Volume) string {
			if v.Size < req.Size {
				return fmt.Sprintf("it has %d bytes instead of %d", v.Size, req.Size)
			}
			return notIn(lvm.Exclusive)(v)
		})
	}, req.Tags.Validate, func() error { return validateSize(req.Size) })
}

// create runs lvcreate with the options, of a group or, for a snapshot, of its origin. What it leaves
// when it fails, or when the new volume is wrong, is removed.
func (g *Group) create(ctx context.Context, req lvm.CreateRequest, options []string, of string, wrong func(lvm.Volume) string) (lvm.Volume, error) {
	snapshot := of != g.name // a half-created snapshot may not have an origin in the report yet
	size := lvm.FormatBytes(lvm.RoundUp(req.Size, lvm.SectorSize))
	args := slices.Concat(options, tagArgs(nil, req.Tags, nil), []string{"-L", size, "-n", req.Name, of})
	if err := g.write(ctx, "lvcreate", args...); err != nil {
		return lvm.Volume{}, g.undoCreate(ctx, req, snapshot, g.explain(ctx, req.Name, err))
	}
	volume, err := g.verified(ctx, req.Name, func(v lvm.Volume) string {
		if !v.Tags.Has(req.Tags...) {
			return fmt.Sprintf("it has the tags %v instead of %v", v.Tags, req.Tags)
		}
		return wrong(v)
	})
	if errors.Is(err, ErrNoEffect) {
		return lvm.Volume{}, g.undoCreate(ctx, req, snapshot, err)
	}
	return volume, err
}

// undoCreate removes what a failed lvcreate left, and returns cause. The volume was
// absent before; it is ours when it has all the tags of the request and nobody was told
// that the name is taken.
func (g *Group) undoCreate(ctx context.Context, req lvm.CreateRequest, snapshot bool, cause error) error {
	if errors.Is(cause, lvm.ErrExists) || errors.Is(cause, lvm.ErrUnknownOutcome) {
		return cause
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTime)
	defer cancel()
	now, err := g.read(ctx)
	if err != nil {
		return errors.Join(cause, fmt.Errorf("could not look for what is left of %s: %w", req.Name, err))
	}
	left, err := now.find(req.Name)
	if err != nil {
		return cause
	}
	if !left.Tags.Has(req.Tags...) {
		return fmt.Errorf("%w; a volume without the tags %v was left behind; %s", cause, req.Tags, lvm.RemovalAdvice(g.name, req.Name))
	}
	if err := g.removeUnfinished(ctx, left, now, snapshot); err != nil {
		return errors.Join(cause, fmt.Errorf("could not remove what is left of %s: %w", req.Name, err))
	}
	return cause
}

// removeUnfinished removes the volume that a failed lvcreate left. For a snapshot it clears the VG's clean tag, because
// a snapshot receives a header and blocks of its origin as soon as it exists.
func (g *Group) removeUnfinished(ctx context.Context, volume lvm.Volume, now state, snapshot bool) error {
	if !snapshot {
		return g.remove(ctx, volume, now)
	}
	if err := g.clearCleanTag(ctx); err != nil {
		return err
	}
	if err := g.remove(ctx, volume, now); err != nil {
		return err
	}
	return g.clearCleanTag(ctx) // wipe-free may have finished in the meantime
}
