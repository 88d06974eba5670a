package tm

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"one-clvm/agent"
	"one-clvm/disks/steps"
	"one-clvm/opennebula"
)

// planSnapshot: snapshots of a disk are LVM's, on the node that has the disk exclusively.
//
// SNAP_CREATE_LIVE is the same as SNAP_CREATE: oned runs nothing around it that would
// freeze the guest, and the snapshot of a volume is of one instant in any case, as a power
// cut would leave it.
func (d *Driver) planSnapshot(ctx context.Context, call opennebula.Call) ([]steps.Step, error) {
	at, err := d.whereDisksAre(ctx, call, call.Dest.Host)
	if err != nil {
		return nil, err
	}
	number := call.Snapshot
	step := steps.Step{Host: at.host}
	switch call.Verb {
	case "snap_delete":
		step.Request = d.requestAt(at, agent.OpRemove, call)
		step.What = fmt.Sprintf("remove snapshot %d of disk %d of VM %d", number, call.Disk, call.VM)
	case "snap_revert":
		step.Request = d.requestAt(at, agent.OpRevert, call)
		step.What = fmt.Sprintf("bring disk %d of VM %d back to snapshot %d", call.Disk, call.VM, number)
	default:
		vm, err := d.Records.VM(ctx, call.VM)
		if err != nil {
			return nil, err
		}
		if err := d.refusePhantoms(ctx, call, vm); err != nil {
			return nil, err
		}
		if err := d.refuseUndeletable(call, vm); err != nil {
			return nil, err
		}
		step.Request = d.requestAt(at, agent.OpSnapshot, call)
		step.Request.Space, step.Request.Parent = at.cfg.Int("SNAPSHOT_SPACE"), parentOf(vm, call)
		step.What = fmt.Sprintf("take snapshot %d of disk %d of VM %d", number, call.Disk, call.VM)
	}
	step.Request.Snapshot = &number
	return []steps.Step{d.insisting(step, call)}, nil
}

// refusePhantoms refuses a snapshot of a disk that MVDS writes back to an image file: only the disk
// as it is goes there, while oned, unless PERSISTENT_SNAPSHOTS says NO, lists the snapshots as the
// image's from then on.
func (d *Driver) refusePhantoms(ctx context.Context, call opennebula.Call, vm *opennebula.VM) error {
	disk, err := vm.Disk(call.Disk)
	if err != nil || !disk.Save || strings.EqualFold(disk.Attrs["PERSISTENT_SNAPSHOTS"], "NO") {
		return err
	}
	source, err := opennebula.ParseSource(disk.Source)
	if err != nil {
		return fmt.Errorf("disk %d of VM %d: %w", call.Disk, call.VM, err)
	}
	if volume, err := d.onSAN(ctx, call, source); err != nil || volume {
		return err
	}
	return fmt.Errorf("disk %d of VM %d is image %d, a file, which keeps no snapshots when the VM ends, though oned would go on listing them: %w; save a copy of the disk (onevm disk-saveas), or have the image on the SAN. Since OpenNebula 7.0 tm-clvm setup frontend allows snapshots that end with the VM, for disks that are attached, and VMs that are made, after it",
		call.Disk, call.VM, disk.ImageID, ErrNotYet)
}

// refuseUndeletable refuses a snapshot of an adopted disk if oned would never delete that snapshot. Before 6.6.3, oned
// deletes the active snapshot only with ALLOW_ORPHANS=YES, which the stock LVM drivers do not set. The snapshot would
// prevent live migration and release for the life of the VM.
func (d *Driver) refuseUndeletable(call opennebula.Call, vm *opennebula.VM) error {
	disk, err := vm.Disk(call.Disk)
	if err != nil || d.Version.AtLeast(6, 6, 3) || !slices.Contains(opennebula.StockLVM, disk.TMMAD) || strings.EqualFold(disk.Attrs["ALLOW_ORPHANS"], "YES") {
		return err
	}
	return fmt.Errorf(`OpenNebula before 6.6.3 could never delete a snapshot of this %s disk; use "onevm disk-saveas" instead: %w`, disk.TMMAD, ErrNotYet)
}

// parentOf is the snapshot that oned says the new one descends from; nil for none. It is
// only kept for people: LVM's snapshots do not depend on each other.
func parentOf(vm *opennebula.VM, call opennebula.Call) *int {
	all := vm.Snapshots[call.Disk]
	i := slices.IndexFunc(all, func(s opennebula.Snapshot) bool { return s.ID == call.Snapshot })
	if i < 0 || all[i].Parent < 0 {
		return nil
	}
	return &all[i].Parent
}
