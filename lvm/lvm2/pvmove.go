package lvm2

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"one-clvm/internal/failpoint"
	"one-clvm/internal/run"
	"one-clvm/lvm"
)

// pvmove moves logical volumes between the physical volumes of a VG while they are in use. In a shared VG it moves one
// volume at a time, on the node that holds the volume's exclusive lock. LVM does not prevent three ways to lose data
// (tools/pvmove.c of 2.03.16 and 2.03.39):
//
//   - A second node that is asked to move another volume off the same PV resumes the first node's move instead, and
//     both nodes write. A VG tag therefore restricts moves to one node at a time.
//   - A volume that is being moved can be activated on two nodes, and each node overwrites the other node's writes.
//     Activate therefore refuses shared activation of such a volume.
//   - A snapshot has no lock of its own, so any node can move it while another node writes to the old extents.
//     EvacuatePV therefore never moves snapshots, and aborts a snapshot's move that it finds (see snapshotmove.go).

// tagMovingNode is the key of the VG tag that names the only node that may move volumes.
const tagMovingNode = "one-clvm-pvmove"

const (
	moveInterval = 2 * time.Second // between two polls of a move's progress
	moveSeconds  = "2"             // the same interval for lvmpolld, which completes the move
	// takeoverWait is how long EvacuatePV leaves a volume inactive that was deactivated during its move. The VM may be
	// starting on another node, where LVM resumes the move.
	takeoverWait = time.Minute
)

// MoveProgress receives the number of bytes of a volume that have been moved. The move is complete when done equals size.
type MoveProgress func(volume string, done, size int64)

// EvacuatePV marks the physical volume pv as non-allocatable and moves logical volumes off it, one at a time. It moves
// only volumes that are inactive or exclusively active on this node, whose name is node. The returned error lists each
// logical volume that remains, with the reason.
//
// Repeating the call after a crash continues the work. A crash after each step leaves:
//
//	lvm.written     a non-allocatable PV; "pvchange --allocatable y" reverts that
//	pvmove.turn     this node's tag on the VG, which prevents other nodes from moving volumes
//	pvmove.started  a move that lvmpolld completes, or resumes at the volume's next activation; a volume that was
//	                inactive stays active on this node until "lvchange -an"
func (g *Group) EvacuatePV(ctx context.Context, pv, node string, progress MoveProgress) error {
	return g.failed("pvmove", "", g.evacuate(ctx, pv, node, progress))
}

func (g *Group) evacuate(ctx context.Context, pv, node string, progress MoveProgress) (err error) {
	info, err := g.readInfo(ctx)
	if err != nil {
		return err
	}
	switch {
	case info.LockManager == managerNone: // LVM would move all volumes, including those that other nodes use
		return fmt.Errorf("the volume group has no lock manager: first run \"vgchange --deltag %s %s\", because pvmove frees extents without wiping them; then run \"pvmove %s\" on one node, but only while no volume of the group is active on another node and no driver action is running; a VM on another node would keep writing to the old extents and lose that data", lvm.TagClean, g.name, pv)
	case !byLVMLockd(info.LockManager):
		if err := g.clearCleanTag(ctx); err != nil { // pvmove frees extents without wiping them
			return err
		}
		return fmt.Errorf("the lock manager is %s, not lvmlockd: run \"pvmove %s\" on each node in turn, never on two nodes at once", info.LockManager, pv)
	}
	path, err := g.forbidAllocation(ctx, pv)
	if err != nil {
		return err
	}
	if err := g.claimMoves(ctx, node); err != nil {
		return err
	}
	failpoint.Hit("pvmove.turn")
	defer func() {
		ctx, cancel := g.outlasting(ctx)
		defer cancel()
		_, untagErr := g.tagGroup(ctx, nil, lvm.NewTags(tagMovingNode+"="+node))
		err = errors.Join(err, untagErr)
	}()
	return g.moveAll(ctx, path, progress)
}

// moveAll moves every movable volume off pv and returns an error that lists the others. It reads the PV's usage again
// after each volume, because volumes may be removed or renamed in the meantime.
func (g *Group) moveAll(ctx context.Context, pv string, progress MoveProgress) error {
	var remaining []error
	for tried := map[string]bool{}; ; {
		now, err := g.readUsage(ctx, pv)
		if err != nil {
			return err
		}
		if now.moving != "" { // this move must end before another move can start
			err := g.moveVolume(ctx, now.moving, pv, progress)
			if errors.Is(err, errMoveStalled) {
				err = g.opt.Sleep(ctx, takeoverWait)
			}
			if err != nil {
				return err
			}
			continue
		}
		next := slices.IndexFunc(now.volumes, func(name string) bool { return !tried[name] })
		if next < 0 {
			break
		}
		name := now.volumes[next]
		tried[name] = true
		err = g.moveVolume(ctx, name, pv, progress)
		if errors.Is(err, errMoveStalled) {
			err = g.opt.Sleep(ctx, takeoverWait)
		}
		if ctx.Err() != nil || errors.Is(err, lvm.ErrUnknownOutcome) {
			return err
		}
		if !errors.Is(err, lvm.ErrNotFound) {
			remaining = append(remaining, err)
		}
	}
	if err := errors.Join(remaining...); err != nil {
		return fmt.Errorf("some volumes were not moved; if another node has locked a volume, run the same command on that node:\n%w", err)
	}
	return nil
}

// forbidAllocation marks pv as non-allocatable and returns the path by which LVM reports it.
func (g *Group) forbidAllocation(ctx context.Context, pv string) (string, error) {
	if !strings.HasPrefix(pv, "/dev/") {
		return "", fmt.Errorf("invalid physical volume %q: specify its path, as listed by pvs", pv)
	}
	fields := []string{"pv_name", "vg_name", "pv_allocatable"}
	result, err := g.lvm(ctx, run.Cmd{Path: "pvs", Args: append(reportArgs(fields), pv)})
	if err != nil {
		return "", err
	}
	rows, err := parseReport(result.Stdout, "pv", fields)
	if err != nil {
		return "", err
	}
	if len(rows) != 1 || rows[0]["vg_name"] != g.name {
		return "", fmt.Errorf("%s is not a physical volume of this volume group: run pvs to list them", pv)
	}
	path := rows[0]["pv_name"]
	if rows[0]["pv_allocatable"] == "" {
		return path, nil
	}
	return path, g.write(ctx, "pvchange", "--allocatable", "n", path)
}

// claimMoves adds this node's tag to the VG and returns ErrLocked if another node's tag is present. It adds the tag
// before it checks, so that at least one of two concurrent nodes sees the other. It also clears the VG's clean tag,
// because pvmove frees extents without wiping them.
func (g *Group) claimMoves(ctx context.Context, node string) error {
	mine := tagMovingNode + "=" + node
	info, err := g.tagGroup(ctx, lvm.NewTags(mine), lvm.NewTags(lvm.TagClean))
	if err != nil {
		return err
	}
	others := info.Tags.Of(tagMovingNode).Without(mine)
	if len(others) == 0 {
		return nil
	}
	_, err = g.tagGroup(ctx, nil, lvm.NewTags(mine))
	return errors.Join(fmt.Errorf("%w: %s is moving volumes; repeat the command when that node has finished; if no move is running on that node, run \"vgchange --deltag %s %s\"",
		lvm.ErrLocked, others.Get(tagMovingNode), others[0], g.name), err)
}

// pvUsage lists the logical volumes on a physical volume.
type pvUsage struct {
	volumes []string // LVM's hidden volumes are in brackets
	moving  string   // the volume that is being moved off the PV, if any
	percent float64  // progress of that move
}

// readUsage returns the usage of pv. In "lvs --all", a volume that is being moved is on a mirror such as [pvmove0],
// which is on both the source and the destination PV.
func (g *Group) readUsage(ctx context.Context, pv string) (pvUsage, error) {
	rows, err := g.reportAll(ctx, []string{"lv_name", "devices", "move_pv", "copy_percent"})
	if err != nil {
		return pvUsage{}, err
	}
	var p pvUsage
	mirror := ""
	for _, r := range rows {
		switch {
		case r["move_pv"] == pv:
			mirror = strings.Trim(r["lv_name"], "[]")
			if p.percent, err = strconv.ParseFloat(cmp.Or(r["copy_percent"], "0"), 64); err != nil {
				return pvUsage{}, &ReportError{Field: "copy_percent", Value: r["copy_percent"], Cause: "not a number"}
			}
		case isOn(r, pv) && !slices.Contains(p.volumes, r["lv_name"]): // lvs prints one row per segment
			p.volumes = append(p.volumes, r["lv_name"])
		}
	}
	for _, r := range rows {
		if mirror != "" && isOn(r, mirror) {
			p.moving = r["lv_name"]
		}
	}
	return p, nil
}

// reportAll returns the rows of "lvs --all", which include hidden volumes.
func (g *Group) reportAll(ctx context.Context, fields []string) ([]row, error) {
	result, err := g.lvm(ctx, run.Cmd{Path: "lvs", Args: append(reportArgs(fields), "--all", g.name)})
	if err != nil {
		return nil, err
	}
	return parseReport(result.Stdout, "lv", fields)
}

// isOn reports whether the row's devices field, such as "/dev/sda(0),/dev/sdb(75)", contains device.
func isOn(r row, device string) bool {
	return slices.ContainsFunc(strings.Split(r["devices"], ","), func(extent string) bool {
		name, _, _ := strings.Cut(extent, "(")
		return name == device
	})
}

// moveVolume moves one volume off pv and waits for the move to end. A volume that was inactive is inactive afterwards.
// For a snapshot that is already being moved, it aborts the move instead.
func (g *Group) moveVolume(ctx context.Context, name, pv string, progress MoveProgress) error {
	switch {
	case name == "[lvmlock]":
		return fmt.Errorf("%s holds sanlock's leases, which LVM does not move: see lvmlockd(8) for how to remove the physical volume while the volume group is not in use", pv)
	case strings.HasPrefix(name, "["):
		return fmt.Errorf("%s is part of a volume type that one-clvm does not manage: move that volume with \"pvmove --name\"", name)
	}
	g.latest.forget()
	_, err := g.change(ctx, "move", name, func(before state) (lvm.Volume, error) {
		v, err := before.find(name)
		if err != nil {
			return v, err
		}
		if v.Origin != "" && !v.Moving { // a snapshot has no lock of its own that would keep other nodes out
			return v, fmt.Errorf("snapshots are not moved, because another node may be using them: delete this snapshot of %s (for a CLONE=snapshot pv, terminate its VM; for a backup, wait until it ends), then repeat the command", v.Origin)
		}
		if origin := cmp.Or(v.Origin, name); before.hasMovingSnapshot(origin) {
			if err := g.abortMovesKeepingMode(ctx, before, origin); err != nil || v.Origin != "" {
				return v, err
			}
		}
		if v.Mode == lvm.Shared {
			return v, fmt.Errorf("%w: LVM cannot move a volume that is active in shared mode, such as the shared file system: unmount it on all nodes, deactivate it on each node with \"lvchange -an\", then repeat the command", lvm.ErrNotExclusive)
		}
		if v.Mode == lvm.Off && v.Moving { // resuming a move activates only the mirror
			if err := g.setMode(ctx, before.info.LockManager, name, lvm.Exclusive); err != nil {
				return v, err
			}
		}
		if err := g.explain(ctx, name, g.write(ctx, "pvmove", "--background", "--interval", moveSeconds, "--name", name, pv)); err != nil {
			return v, g.unlockAfterFailure(ctx, before.info.LockManager, v, err)
		}
		failpoint.Hit("pvmove.started")
		err = g.awaitMove(ctx, v, pv, progress)
		if v.Mode == lvm.Off {
			ctx, cancel := g.outlasting(ctx)
			defer cancel()
			err = errors.Join(err, g.setMode(ctx, before.info.LockManager, name, lvm.Off))
		}
		return v, err
	})
	return err
}

// abortMovesKeepingMode aborts the moves of an origin's snapshots. The origin stays active only if this node had it
// exclusively active before.
func (g *Group) abortMovesKeepingMode(ctx context.Context, before state, name string) error {
	origin, err := before.find(name)
	if err != nil {
		return err
	}
	if err := g.abortSnapshotMoves(ctx, before, origin); err != nil || origin.Mode == lvm.Exclusive {
		return err
	}
	ctx, cancel := g.outlasting(ctx)
	defer cancel()
	return g.setMode(ctx, before.info.LockManager, name, lvm.Off)
}

// errMoveStalled reports that a move cannot progress, because LVM moves only active volumes.
var errMoveStalled = errors.New("the volume was deactivated during its move")

// awaitMove polls until the volume has left pv, and reports the progress.
func (g *Group) awaitMove(ctx context.Context, v lvm.Volume, pv string, progress MoveProgress) error {
	for {
		now, err := g.readUsage(ctx, pv)
		switch {
		case err != nil:
			return err
		case now.moving == v.Name:
			progress(v.Name, int64(now.percent/100*float64(v.Size)), v.Size)
			if err := g.checkStillActive(ctx, v.Name); err != nil {
				return err
			}
		case slices.Contains(now.volumes, v.Name):
			return fmt.Errorf("%w: the volume is still on %s; see the log of lvmpolld on this node for the cause", ErrNoEffect, pv)
		default:
			progress(v.Name, v.Size, v.Size)
			return nil
		}
		if err := g.opt.Sleep(ctx, moveInterval); err != nil {
			return fmt.Errorf("%w; repeat the command to resume the move", err)
		}
	}
}

// checkStillActive returns errMoveStalled if the volume has been deactivated or renamed.
func (g *Group) checkStillActive(ctx context.Context, name string) error {
	now, err := g.readAgain(ctx)
	if err != nil {
		return err
	}
	if v, err := now.find(name); err != nil || v.Mode == lvm.Off {
		return errMoveStalled
	}
	return nil
}
