package lvm2

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"one-clvm/internal/failpoint"
	"one-clvm/internal/run"
	"one-clvm/lvm"
)

// EvacuatePV never moves a snapshot, but earlier releases did, and so does LVM's own pvmove. LVM 2.03.16 cannot
// activate an origin whose snapshot is being moved: it loads the snapshot before it resumes the move's mirror, and the
// kernel reports "Failed to read snapshot metadata (-EIO)". The mirror must therefore be activated first.
//
// The move is then aborted instead of completed. If the move was started on a node that did not hold the origin's
// lock, only the source extents contain the VM's writes.

// mirror is the hidden volume, such as pvmove0, through which LVM moves extents off one physical volume.
type mirror struct {
	name   string
	source string // path of the physical volume
	active bool   // it has a live table on this node
	shared bool   // it also moves unrelated volumes, which is possible only without lvmlockd
}

// hasMovingSnapshot reports whether a snapshot of origin is being moved. It is always false under clvmd, which
// activates mirrors by other rules.
func (s state) hasMovingSnapshot(origin string) bool {
	return s.info.LockManager != managerCLVMD &&
		slices.ContainsFunc(s.volumes, func(v lvm.Volume) bool { return v.Origin == origin && v.Moving })
}

// withSnapshots returns the name of origin, followed by the names of its snapshots.
func (s state) withSnapshots(origin string) []string {
	names := []string{origin}
	for _, snapshot := range lvm.SnapshotsOf(s.volumes, origin) {
		names = append(names, snapshot.Name)
	}
	return names
}

// prepareMovingSnapshots makes it possible for lvchange to bring origin into mode while one of its snapshots is being
// moved. It does nothing if the origin or a snapshot is open, because the devices then work already.
func (g *Group) prepareMovingSnapshots(ctx context.Context, before state, origin lvm.Volume, mode lvm.Mode) error {
	open := origin.Open || slices.ContainsFunc(lvm.SnapshotsOf(before.volumes, origin.Name), func(v lvm.Volume) bool { return v.Open })
	switch {
	case open || !before.hasMovingSnapshot(origin.Name):
		return nil
	case mode == lvm.Exclusive:
		return g.abortSnapshotMoves(ctx, before, origin)
	case origin.Mode == lvm.Off: // the devices of a failed activation would keep lvchange from releasing the lock
		return g.removeDevices(ctx, before.withSnapshots(origin.Name))
	}
	return nil
}

// abortSnapshotMoves aborts every move of a snapshot of origin, and leaves origin exclusively active on this node. It
// does nothing if no snapshot is being moved. It returns ErrLocked if another node holds the origin's lock. After a
// failure, an origin that was inactive is inactive and unlocked again.
//
// Repeating the call on the same node continues after a crash. A crash after each step leaves:
//
//	snapmove.locked    the origin inactive, but locked by this node
//	snapmove.dirty     the same, and the VG without its clean tag
//	snapmove.cleared   the same, and no devices from an earlier failed activation
//	snapmove.mirrored  the same, and an active mirror
//	snapmove.active    the origin and its snapshots active and usable, and the move still pending
//	snapmove.aborted   the same, without the move
func (g *Group) abortSnapshotMoves(ctx context.Context, before state, origin lvm.Volume) error {
	if !before.hasMovingSnapshot(origin.Name) {
		return nil
	}
	manager, names := before.info.LockManager, before.withSnapshots(origin.Name)
	if origin.Mode == lvm.Exclusive {
		return g.activateAndAbort(ctx, manager, origin, names)
	}
	if err := g.lockInactive(ctx, manager, origin); err != nil {
		return err
	}
	failpoint.Hit("snapmove.locked")
	err := g.activateAndAbort(ctx, manager, origin, names)
	if err == nil || errors.Is(err, lvm.ErrUnknownOutcome) {
		return err
	}
	ctx, cancel := g.outlasting(ctx)
	defer cancel()
	if removeErr := g.removeDevices(ctx, names); removeErr != nil { // the lock must outlive the devices
		return errors.Join(err, removeErr)
	}
	return errors.Join(err, g.setMode(ctx, manager, origin.Name, lvm.Off))
}

// lockInactive takes the exclusive lock of origin without activating it. While this node holds the lock, no other node
// can end the move and start a different move from the same physical volume, which pvmove would resume instead.
func (g *Group) lockInactive(ctx context.Context, manager string, origin lvm.Volume) error {
	if !byLVMLockd(manager) {
		return nil
	}
	if origin.Mode == lvm.Shared { // pvmove activated it without a lock, so its snapshot tables may be outdated
		if err := g.setMode(ctx, manager, origin.Name, lvm.Off); err != nil {
			return err
		}
	}
	return g.explain(ctx, origin.Name, g.write(ctx, "lvchange", activation(manager, lvm.Exclusive), "--driverloaded", "n", g.name+"/"+origin.Name))
}

// activateAndAbort activates a locked origin together with its mirrors, and aborts their moves. names lists the origin
// and its snapshots.
func (g *Group) activateAndAbort(ctx context.Context, manager string, origin lvm.Volume, names []string) error {
	if err := g.clearCleanTag(ctx); err != nil { // the destination extents contain a copy of the snapshot
		return err
	}
	failpoint.Hit("snapmove.dirty")
	var err error
	if origin.Mode == lvm.Exclusive {
		// If another node started the move, the mirror is inactive on this node, and "pvmove --abort" would do nothing.
		err = g.write(ctx, "lvchange", "--refresh", "--poll", "n", g.name+"/"+origin.Name)
	} else {
		err = g.activateMirrorsFirst(ctx, manager, names)
	}
	if err != nil {
		return fmt.Errorf("failed to activate %s, which has a snapshot that is being moved: %w", origin.Name, err)
	}
	failpoint.Hit("snapmove.active")
	mirrors, err := g.readMirrors(ctx, names)
	if err != nil {
		return err
	}
	for _, m := range mirrors {
		if err := g.write(ctx, "pvmove", "--abort", m.source); err != nil {
			return fmt.Errorf("failed to abort the move of a snapshot of %s: %w", origin.Name, err)
		}
		failpoint.Hit("snapmove.aborted")
	}
	after, err := g.readAgain(ctx)
	if err != nil {
		return err
	}
	if after.hasMovingSnapshot(origin.Name) {
		return fmt.Errorf("pvmove --abort: %w: a snapshot of %s is still being moved; see the log of lvmpolld on this node for the cause", ErrNoEffect, origin.Name)
	}
	return g.clearCleanTag(ctx) // wipe-free may have finished in the meantime
}

// activateMirrorsFirst activates the mirrors of an inactive origin and its snapshots, and then the origin, names[0].
func (g *Group) activateMirrorsFirst(ctx context.Context, manager string, names []string) error {
	if err := g.removeDevices(ctx, names); err != nil {
		return err
	}
	failpoint.Hit("snapmove.cleared")
	mirrors, err := g.readMirrors(ctx, names)
	if err != nil {
		return err
	}
	var resumeErr error
	for _, m := range mirrors {
		// Only pvmove can activate a mirror. Naming the source as the destination keeps pvmove from starting a new move.
		// pvmove then fails to activate the snapshot without its origin, so the report decides whether this step worked.
		err := g.write(ctx, "pvmove", "--background", "--interval", moveSeconds, "--name", names[0], m.source, m.source)
		if errors.Is(err, lvm.ErrUnknownOutcome) {
			return err
		}
		resumeErr = errors.Join(resumeErr, err)
		failpoint.Hit("snapmove.mirrored")
	}
	if mirrors, err = g.readMirrors(ctx, names); err != nil {
		return errors.Join(resumeErr, err)
	}
	for _, m := range mirrors {
		if !m.active {
			return errors.Join(fmt.Errorf("pvmove did not activate the mirror %s", m.name), resumeErr)
		}
	}
	return g.setMode(ctx, manager, names[0], lvm.Exclusive)
}

// readMirrors returns the mirrors that move any of the named volumes.
func (g *Group) readMirrors(ctx context.Context, names []string) ([]mirror, error) {
	rows, err := g.reportAll(ctx, []string{"lv_name", "lv_attr", "devices", "move_pv"})
	if err != nil {
		return nil, err
	}
	var mirrors []mirror
	for _, r := range rows {
		m := mirror{name: strings.Trim(r["lv_name"], "[]"), source: r["move_pv"]}
		if m.source == "" || slices.ContainsFunc(mirrors, func(seen mirror) bool { return seen.name == m.name }) {
			continue
		}
		attr := r["lv_attr"]
		m.active = len(attr) > attributeState && attr[attributeState] == 'a'
		used := false
		for _, user := range rows {
			if isOn(user, m.name) {
				named := slices.Contains(names, user["lv_name"])
				used, m.shared = used || named, m.shared || !named
			}
		}
		if used {
			mirrors = append(mirrors, m)
		}
	}
	return mirrors, nil
}

// removeDevices removes this node's device-mapper devices of an origin, its snapshots and their mirrors. A failed
// activation leaves such devices behind, and lvchange neither removes nor reuses them. dmsetup refuses to remove a
// device that is open.
func (g *Group) removeDevices(ctx context.Context, names []string) error {
	mirrors, err := g.readMirrors(ctx, names)
	if err != nil {
		return err
	}
	listing, err := g.query(ctx, "dmsetup", "info", "--columns", "--noheadings", "--options", "name")
	if err != nil {
		return fmt.Errorf("failed to list device-mapper devices: %w", err)
	}
	present := strings.Fields(listing)
	for _, device := range g.deviceNames(names, mirrors) {
		if !slices.Contains(present, device) {
			continue
		}
		g.latest = latest{changes: g.latest.changes + 1}
		if _, err := g.once(ctx, run.Cmd{Path: "dmsetup", Args: []string{"remove", "--retry", device}}); err != nil {
			return fmt.Errorf("failed to remove the leftover device %s; stop the process that has it open, then retry: %w", device, err)
		}
	}
	return nil
}

// deviceNames returns the device-mapper names that the volumes and their own mirrors can have. Each device comes before
// the devices that it uses.
func (g *Group) deviceNames(volumes []string, mirrors []mirror) []string {
	prefix := lvm.MapperName(g.name) + "-"
	var devices []string
	for _, layer := range []string{"", "-cow", "-real"} {
		for _, volume := range volumes {
			devices = append(devices, prefix+lvm.MapperName(volume)+layer)
		}
	}
	for _, m := range mirrors {
		if !m.shared {
			devices = append(devices, prefix+m.name, prefix+m.name+"_mimage_0", prefix+m.name+"_mimage_1") // the images of pvmove --atomic
		}
	}
	return devices
}
