package agent

import (
	"context"
	"errors"
	"fmt"

	"one-clvm/internal/failpoint"
	"one-clvm/lvm"
)

// disks are the VM's volumes that the request means, complete ones only.
func (c *session) disks(ctx context.Context, g lvm.Group) ([]lvm.Volume, error) {
	volumes, err := g.Volumes(ctx)
	if err != nil {
		return nil, err
	}
	disks, err := c.disksIn(g, volumes)
	for i, v := range disks {
		disks[i] = c.closeOverdue(ctx, g, v)
	}
	return disks, err
}

func (c *session) disksIn(g lvm.Group, volumes []lvm.Volume) ([]lvm.Volume, error) {
	var out []lvm.Volume
	for _, v := range volumes {
		if !c.isDisk(v) && !c.isLent(v) || v.IsSnapshot() || v.Tags.Has(lvm.TagQuarantine) {
			continue
		}
		if c.req.Op == OpActivate {
			if c.req.Activate == lvm.Off { // whatever it holds: a stop that fails costs the node
				out = append(out, v)
				continue
			}
			if c.req.Disk == AllDisks && v.Tags.Has(lvm.TagBuilding) {
				continue // no VM has it yet
			}
		}
		if err := c.refuseUndecided(v); err != nil {
			return nil, err
		}
		if v.Tags.Get(lvm.TagReverting) != "" && c.req.Op != OpRevert {
			return nil, halfReverted(string(c.req.Op), v)
		}
		if v.Tags.Has(lvm.TagBuilding) {
			return nil, &lvm.Error{Op: string(c.req.Op), Group: g.Name(), Volume: v.Name, Err: errors.New("it was never completed (tag building): deploy the VM again")}
		}
		out = append(out, v)
	}
	if len(out) == 0 && c.req.Disk != AllDisks {
		return nil, &lvm.Error{Op: string(c.req.Op), Group: g.Name(), Volume: c.diskName(), Err: lvm.ErrNotFound}
	}
	return out, nil
}

// activate brings the disks into a mode on this node. A failure or a crash leaves some of
// them in the new mode: the same request again completes it, and the front-end takes it back.
func (c *session) activate(ctx context.Context, g lvm.Group) error {
	volumes, err := g.Volumes(ctx)
	if err != nil {
		return err
	}
	disks, err := c.disksIn(g, volumes)
	if err != nil {
		return err
	}
	if c.req.Activate == lvm.Shared {
		if volumes, err = c.withoutTemporary(ctx, g, volumes, ""); err != nil {
			return err
		}
	}
	if err := c.refuseShared(g, volumes, disks); err != nil {
		return err
	}
	for _, v := range disks {
		if err := c.activateOne(ctx, g, v); err != nil {
			return err
		}
		if c.req.Activate != lvm.Off {
			if err := c.follow(ctx, g, volumes, v); err != nil {
				return err
			}
		}
		failpoint.Hit("activate.one")
	}
	return nil
}

// refuseShared: a disk with snapshots can be active on one node only, and the hypervisor that a
// VM moves to shows it new space that is not zeroed yet. Both are refused before any of the
// VM's disks changes.
func (c *session) refuseShared(g lvm.Group, volumes, disks []lvm.Volume) error {
	for _, v := range disks {
		if err := c.refuseMoving(volumes, v); err != nil {
			return err
		}
		if c.req.Activate != lvm.Shared {
			continue
		}
		if isHalfExtended(v) {
			return c.halfExtended(v)
		}
		if found := lvm.SnapshotsOf(volumes, v.Name); len(found) > 0 {
			return &lvm.Error{Op: "activate shared", Group: g.Name(), Volume: v.Name, Err: fmt.Errorf("%w, and a volume with snapshots can only be active on one node: no live migration of VM %d: delete its snapshots, or migrate it powered off", lvm.ErrSnapshots, c.req.VM)}
		}
	}
	return nil
}

func (c *session) activateOne(ctx context.Context, g lvm.Group, v lvm.Volume) error {
	if c.req.Activate == lvm.Shared {
		if err := c.openWindow(ctx, g, v); err != nil {
			return err
		}
	}
	if c.req.Activate == lvm.Exclusive {
		if err := c.finishExtend(ctx, g, v); err != nil {
			return err
		}
	}
	v, err := c.setMode(ctx, g, v, c.req.Activate)
	if err != nil {
		return err
	}
	failpoint.Hit("activate.activated")
	c.log("info", "volume %s is active: %s", v.Name, v.Mode)
	if v.Mode != lvm.Off {
		if err := c.give(v); err != nil {
			return err
		}
	}
	if c.req.Activate == lvm.Exclusive {
		if v, err = c.forgetWindow(ctx, g, v); err != nil {
			return err
		}
	}
	if c.req.Activate != lvm.Off && v.Tags.Has(lvm.TagParked) {
		if v, err = g.Tag(ctx, v.Name, nil, lvm.NewTags(lvm.TagParked)); err != nil {
			return err
		}
		failpoint.Hit("activate.unparked")
		if v.Mode == lvm.Off { // who left its image on this node took it for one that still rests
			if v, err = c.setMode(ctx, g, v, c.req.Activate); err != nil {
				return err
			}
		}
	}
	if !c.req.Link || v.Mode == lvm.Off || IsUnlinked(v) {
		return nil
	}
	return c.relink(v)
}

// park takes the disks of a VM that goes to rest off this node and says so in their
// tags. The tag comes first: a crash in between leaves a disk that is known to rest.
func (c *session) park(ctx context.Context, g lvm.Group) error {
	disks, err := c.disks(ctx, g)
	if err != nil {
		return err
	}
	for _, v := range disks {
		if err := released(ctx, g, &v, "park", fmt.Sprintf("VM %d still runs on it", c.req.VM)); err != nil {
			return err
		}
		if _, err := g.Tag(ctx, v.Name, lvm.NewTags(lvm.TagParked), nil); err != nil {
			return err
		}
		failpoint.Hit("park.tagged")
		if _, err := c.setMode(ctx, g, v, lvm.Off); err != nil {
			return err
		}
		failpoint.Hit("park.off")
		c.log("info", "volume %s is parked", v.Name)
	}
	return nil
}

// IsReady says whether a VM can start with a disk as it is: it is active on this node alone, and no
// verb that was cut off has to be ended first.
func IsReady(v lvm.Volume) bool {
	undone := v.Tags.HalfDone() || v.Tags.Has(lvm.TagBuilding)
	return v.Mode == lvm.Exclusive && !undone && !v.Tags.Has(lvm.TagParked) && len(v.Tags.Of(lvm.TagMigrating)) == 0
}
