package agent

import (
	"context"
	"fmt"

	"one-clvm/internal/blockdev"
	"one-clvm/lvm"
)

// readIdle calls read, which copies disks without a snapshot, and returns an error if a process opened or wrote one of
// the disks in the meantime. The copy may then be torn, and the caller must discard the copy.
//
// The VM's lock does not prevent such a write, because a hypervisor opens an active volume without the lock. This
// happens when the cluster manager restarts a VM. Snapshots and inactive volumes among the disks are not checked.
func (c *session) readIdle(ctx context.Context, g lvm.Group, disks []lvm.Volume, read func() error) error {
	before := map[string]uint64{}
	for _, disk := range disks {
		if disk.IsSnapshot() || disk.Mode == lvm.Off || disk.Tags.Has(lvm.TagParked) {
			continue
		}
		sectors, err := blockdev.SectorsChanged(disk.Path)
		if err != nil {
			return fmt.Errorf("read volume %s: %w", disk.Name, err)
		}
		before[disk.Name] = sectors
	}
	if err := read(); err != nil {
		return err
	}
	for name, sectors := range before {
		if err := c.checkStillIdle(ctx, g, name, sectors); err != nil {
			return err
		}
	}
	return nil
}

// checkStillIdle returns lvm.ErrInUse if the volume is open, or if its count of changed sectors differs from before.
// The count reveals a process that has already closed the volume again.
func (c *session) checkStillIdle(ctx context.Context, g lvm.Group, name string, before uint64) error {
	advice := fmt.Sprintf("VM %d started while the volume was being copied, so the copy was discarded; repeat the operation", c.req.VM)
	disk, err := g.Volume(ctx, name)
	if err == nil {
		err = released(ctx, g, &disk, string(c.req.Op), advice)
	}
	if err != nil {
		return err
	}
	now, err := blockdev.SectorsChanged(disk.Path)
	if err == nil && now != before {
		err = &lvm.Error{Op: string(c.req.Op), Group: g.Name(), Volume: name, Err: fmt.Errorf("%w: %s", lvm.ErrInUse, advice)}
	}
	return err
}
