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

// LVM moves volumes between the disks of a group while they are in use (pvmove), in a shared group one
// volume at a time, on the node that has it exclusively. Two things it leaves to whoever types that, and
// each costs data (tools/pvmove.c of 2.03.16 and 2.03.39):
//
//   - A second node that is told to move another volume off the same disk goes on with the first
//     one's copy instead, and both write. So nodes take turns here.
//   - A volume that is being moved can be activated on two nodes, and each copies over what the other
//     one writes. So Activate refuses that.

// turn is the group's tag that names the node whose turn it is.
const turn = "one-clvm-pvmove"

const (
	moveInterval = 2 * time.Second // between two looks at how far a move is
	moveSeconds  = "2"             // the same for lvmpolld, which ends the move
	// giveWay is how long a volume that was deactivated while it was moved is left alone: its VM may be on the way to
	// another node, where LVM goes on with the move.
	giveWay = time.Minute
)

// Empty moves all volumes off a disk, one after the other, that this node has exclusively or that are off, and keeps
// new ones away from it. node is this node's name. told hears how many bytes of a volume are moved. The error has all
// volumes that are left, and why.
//
// What a crash leaves after each step, and what the same call again makes of it:
//
//	lvm.written     the disk, which gets nothing new: goes on, and pvchange --allocatable y takes it back
//	pvmove.turn     the turn, which keeps other nodes from moving anything: goes on
//	pvmove.started  a move that LVM's own daemon ends, or goes on with when the volume is activated next; one that was
//	                off stays active here, until lvchange -an
func (g *Group) Empty(ctx context.Context, disk, node string, told func(volume string, done, size int64)) error {
	return g.failed("pvmove", "", g.empty(ctx, disk, node, told))
}

func (g *Group) empty(ctx context.Context, disk, node string, told func(string, int64, int64)) (err error) {
	info, err := g.readInfo(ctx)
	if err != nil {
		return err
	}
	switch {
	case info.LockManager == managerNone: // LVM moves all volumes, and knows of no other node
		return fmt.Errorf("it has no lock manager: first run \"vgchange --deltag %s %s\", because pvmove frees extents without wiping them; then type pvmove %s on one node, but only while no volume of the group is active on another one, and no verb runs; VMs there would go on writing to the old disk, and lose that", lvm.TagClean, g.name, disk)
	case !byLVMLockd(info.LockManager):
		if _, err := g.tagGroup(ctx, nil, lvm.NewTags(lvm.TagClean)); err != nil { // pvmove frees extents without wiping them
			return err
		}
		return fmt.Errorf("its lock manager is %s, and not lvmlockd: type pvmove %s on each node in turn, never on two at once", info.LockManager, disk)
	}
	path, err := g.retire(ctx, disk)
	if err != nil {
		return err
	}
	if err := g.takeTurn(ctx, node); err != nil {
		return err
	}
	failpoint.Hit("pvmove.turn")
	defer func() {
		ctx, cancel := g.outlasting(ctx)
		defer cancel()
		_, untagErr := g.tagGroup(ctx, nil, lvm.NewTags(turn+"="+node))
		err = errors.Join(err, untagErr)
	}()
	return g.moveAll(ctx, path, told)
}

// moveAll looks again after each volume: some go meanwhile, or get another name.
func (g *Group) moveAll(ctx context.Context, disk string, told func(string, int64, int64)) error {
	var left []error
	for tried := map[string]bool{}; ; {
		now, err := g.placed(ctx, disk)
		if err != nil {
			return err
		}
		if now.moving != "" { // no other one may begin before it has ended
			err := g.moveOff(ctx, now.moving, disk, told)
			if errors.Is(err, errStands) {
				err = g.opt.Sleep(ctx, giveWay)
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
		err = g.moveOff(ctx, name, disk, told)
		if errors.Is(err, errStands) {
			err = g.opt.Sleep(ctx, giveWay)
		}
		if ctx.Err() != nil || errors.Is(err, lvm.ErrUnknownOutcome) {
			return err
		}
		if !errors.Is(err, lvm.ErrNotFound) {
			left = append(left, err)
		}
	}
	if err := errors.Join(left...); err != nil {
		return fmt.Errorf("not all has moved; on the nodes that have these volumes type the same:\n%w", err)
	}
	return nil
}

// retire has LVM put nothing new on the disk, and gives LVM's name for it.
func (g *Group) retire(ctx context.Context, disk string) (string, error) {
	if !strings.HasPrefix(disk, "/dev/") {
		return "", fmt.Errorf("disk %q: name it by its path, as pvs does", disk)
	}
	fields := []string{"pv_name", "vg_name", "pv_allocatable"}
	result, err := g.lvm(ctx, run.Cmd{Path: "pvs", Args: append(reportArgs(fields), disk)})
	if err != nil {
		return "", err
	}
	rows, err := parseReport(result.Stdout, "pv", fields)
	if err != nil {
		return "", err
	}
	if len(rows) != 1 || rows[0]["vg_name"] != g.name {
		return "", fmt.Errorf("%s is no disk of the group: pvs lists these", disk)
	}
	path := rows[0]["pv_name"]
	if rows[0]["pv_allocatable"] == "" {
		return path, nil
	}
	return path, g.write(ctx, "pvchange", "--allocatable", "n", path)
}

// takeTurn puts this node's tag on the group, and then looks for those of others: of two that begin at once at least
// one sees the other. What is left on the disk is not zero, so the group's free space is not known to be any more.
func (g *Group) takeTurn(ctx context.Context, node string) error {
	mine := turn + "=" + node
	info, err := g.tagGroup(ctx, lvm.NewTags(mine), lvm.NewTags(lvm.TagClean))
	if err != nil {
		return err
	}
	others := info.Tags.Of(turn).Without(mine)
	if len(others) == 0 {
		return nil
	}
	_, err = g.tagGroup(ctx, nil, lvm.NewTags(mine))
	return errors.Join(fmt.Errorf("%w: %s moves volumes; type this again when that has ended. If nothing runs there: vgchange --deltag %s %s",
		lvm.ErrLocked, others.Get(turn), others[0], g.name), err)
}

// placement is what is on a disk.
type placement struct {
	volumes []string // LVM's own in brackets
	moving  string   // the volume that is just moved off it
	percent float64  // of that one
}

// placed reads lvs --all: a volume that is moved is on [pvmove0], and that on both disks.
func (g *Group) placed(ctx context.Context, disk string) (placement, error) {
	fields := []string{"lv_name", "devices", "move_pv", "copy_percent"}
	result, err := g.lvm(ctx, run.Cmd{Path: "lvs", Args: append(reportArgs(fields), "--all", g.name)})
	if err != nil {
		return placement{}, err
	}
	rows, err := parseReport(result.Stdout, "lv", fields)
	if err != nil {
		return placement{}, err
	}
	var p placement
	mover := ""
	for _, r := range rows {
		switch {
		case r["move_pv"] == disk:
			mover = strings.Trim(r["lv_name"], "[]")
			if p.percent, err = strconv.ParseFloat(cmp.Or(r["copy_percent"], "0"), 64); err != nil {
				return placement{}, &ReportError{Field: "copy_percent", Value: r["copy_percent"], Cause: "not a number"}
			}
		case isOn(r, disk) && !slices.Contains(p.volumes, r["lv_name"]): // a row for each of its pieces
			p.volumes = append(p.volumes, r["lv_name"])
		}
	}
	for _, r := range rows {
		if mover != "" && isOn(r, mover) {
			p.moving = r["lv_name"]
		}
	}
	return p, nil
}

// isOn reads /dev/sda(0),/dev/sdb(75).
func isOn(r row, device string) bool {
	return slices.ContainsFunc(strings.Split(r["devices"], ","), func(piece string) bool {
		name, _, _ := strings.Cut(piece, "(")
		return name == device
	})
}

func (g *Group) moveOff(ctx context.Context, name, disk string, told func(string, int64, int64)) error {
	switch {
	case name == "[lvmlock]":
		return fmt.Errorf("%s has sanlock's leases, which LVM does not move: lvmlockd(8) says how to take such a disk out while the group is not in use", disk)
	case strings.HasPrefix(name, "["):
		return fmt.Errorf("%s is a part of a volume that the suite does not know: move that one by hand, with pvmove --name", name)
	}
	g.latest.forget()
	_, err := g.change(ctx, "move", name, func(before state) (lvm.Volume, error) {
		v, err := before.find(name)
		if err != nil {
			return v, err
		}
		if v.Origin != "" && !v.Moving { // a snapshot has no lock of its own that would keep other nodes out
			return v, fmt.Errorf("snapshots are not moved, because another node may be using them: delete this snapshot of %s (for a CLONE=snapshot disk, terminate its VM; for a backup, wait until it ends), then repeat the command", v.Origin)
		}
		if v.Mode == lvm.Shared {
			return v, fmt.Errorf("%w: it is active shared, as the homes of VMs are, and LVM moves it only while one node has it: unmount it on all nodes, lvchange -an it there, and type this again", lvm.ErrNotExclusive)
		}
		if v.Mode == lvm.Off && v.Moving { // a move that is gone on with activates only its own mirror
			if err := g.setMode(ctx, before.info.LockManager, cmp.Or(v.Origin, name), lvm.Exclusive); err != nil {
				return v, err
			}
		}
		if err := g.explain(ctx, name, g.write(ctx, "pvmove", "--background", "--interval", moveSeconds, "--name", name, disk)); err != nil {
			return v, g.unlocked(ctx, before.info.LockManager, v, err)
		}
		failpoint.Hit("pvmove.started")
		err = g.awaitMove(ctx, v, disk, told)
		if v.Mode == lvm.Off {
			ctx, cancel := g.outlasting(ctx)
			defer cancel()
			err = errors.Join(err, g.setMode(ctx, before.info.LockManager, cmp.Or(v.Origin, name), lvm.Off))
		}
		return v, err
	})
	return err
}

// errStands: LVM moves only what is active.
var errStands = errors.New("the volume was deactivated while it was moved")

func (g *Group) awaitMove(ctx context.Context, v lvm.Volume, disk string, told func(string, int64, int64)) error {
	for {
		now, err := g.placed(ctx, disk)
		switch {
		case err != nil:
			return err
		case now.moving == v.Name:
			told(v.Name, int64(now.percent/100*float64(v.Size)), v.Size)
			if err := g.stillActive(ctx, v.Name); err != nil {
				return err
			}
		case slices.Contains(now.volumes, v.Name):
			return fmt.Errorf("%w: it is still on %s; the log of lvmpolld on this node says why", ErrNoEffect, disk)
		default:
			told(v.Name, v.Size, v.Size)
			return nil
		}
		if err := g.opt.Sleep(ctx, moveInterval); err != nil {
			return fmt.Errorf("%w; type this again to go on with the move", err)
		}
	}
}

// stillActive is errStands for a volume that is not, or has another name by now.
func (g *Group) stillActive(ctx context.Context, name string) error {
	now, err := g.readAgain(ctx)
	if err != nil {
		return err
	}
	if v, err := now.find(name); err != nil || v.Mode == lvm.Off {
		return errStands
	}
	return nil
}
