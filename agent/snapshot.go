package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/dustin/go-humanize"

	"one-clvm/internal/failpoint"
	"one-clvm/lvm"
)

// tagLive is on a snapshot of a disk that was in use: its file system is as after a power
// cut.
const tagLive = "live"

// isRequested says by its tags whether a snapshot of the disk, or image, that is meant is
// the request's.
func (c *session) isRequested(v lvm.Volume) bool {
	return v.Tags.Has(lvm.TagOurs, lvm.KeyTag(lvm.TagSnapshot, *c.req.Snapshot))
}

// findSnapshot is the request's snapshot of a disk or an image. ErrNotFound.
func (c *session) findSnapshot(g lvm.Group, volumes []lvm.Volume, disk lvm.Volume) (lvm.Volume, error) {
	for _, v := range lvm.SnapshotsOf(volumes, disk.Name) {
		if c.isRequested(v) {
			return v, nil
		}
	}
	return lvm.Volume{}, &lvm.Error{Op: string(c.req.Op), Group: g.Name(), Volume: lvm.SnapshotName(disk.Name, *c.req.Snapshot), Err: lvm.ErrNotFound}
}

// readable refuses a snapshot whose content is lost.
func readable(v lvm.Volume) error {
	if !v.Invalid {
		return nil
	}
	return &lvm.Error{Op: "read", Group: v.Group, Volume: v.Name, Err: fmt.Errorf("%w: more of its disk changed than it has space for, and its content is lost: delete it, and give snapshots more space (SNAPSHOT_SPACE)", lvm.ErrInvalid)}
}

// takeSnapshot takes a snapshot of a disk, in use or not: for a disk in use it is that of
// one instant, as after a power cut. A crash leaves nothing, or the finished snapshot,
// which the next one of that number replaces: oned uses a number again only after a
// failure. A snapshot of an image in place is the image's, and stays with it: oned moves its
// record from the VM to the image when the VM ends.
func (c *session) takeSnapshot(ctx context.Context, g lvm.Group) (Result, error) {
	volumes, disk, err := c.oneDisk(ctx, g)
	if err != nil {
		return Result{}, err
	}
	if err := refuseClone(disk, "snapshot", "no snapshot can be taken of it"); err != nil {
		return Result{}, err
	}
	if err := c.removeRequested(ctx, g, volumes, func(v lvm.Volume) bool { return v.Name == disk.Name }); err != nil { // an earlier attempt's
		return Result{}, err
	}
	if disk.Open {
		c.log("info", "volume %s is in use: the snapshot is as after a power cut", disk.Name)
	}
	var res Result
	err = c.whileActive(ctx, g, disk, func(disk lvm.Volume) error {
		v, err := c.snapshot(ctx, g, disk, lvm.SnapshotName(disk.Name, *c.req.Snapshot), c.snapshotTags(disk))
		if err != nil {
			return err
		}
		failpoint.Hit("snapshot.taken")
		res = Result{Volume: v.Name, Path: v.Path, Size: v.Size}
		return nil
	})
	if err != nil || disk.Mode == lvm.Off {
		return res, err
	}
	return res, c.relink(disk)
}

// snapshot takes a snapshot of a volume. Its errors are those of lvm.Group.Snapshot.
func (c *session) snapshot(ctx context.Context, g lvm.Group, origin lvm.Volume, name string, tags lvm.Tags) (lvm.Volume, error) {
	q := c.snapshotRequest(origin, name, tags)
	return c.withRoom(ctx, g, q.Space, func() (lvm.Volume, error) { return g.Snapshot(ctx, q) })
}

// snapshotRequest is for a snapshot with the space that the request wants. What is known of the
// volume's content holds for that of the snapshot.
func (c *session) snapshotRequest(origin lvm.Volume, name string, tags lvm.Tags) lvm.SnapshotRequest {
	space := lvm.SnapshotSpace(origin.Size)
	if c.req.Space != wholeSpace {
		space = max(origin.Size/wholeSpace*int64(c.req.Space), lvm.SnapshotChunk)
	}
	return lvm.SnapshotRequest{Name: name, Origin: origin.Name, Space: space, Tags: tags.With(origin.Tags.Of(lvm.TagFSType)...), Quiesced: c.req.Freeze != ""}
}

func (c *session) snapshotTags(disk lvm.Volume) lvm.Tags {
	tags := c.diskTags()
	if image := disk.Tags.Of(lvm.TagImage); len(image) > 0 {
		tags = image.With(lvm.TagOurs)
	}
	tags = tags.With(lvm.KeyTag(lvm.TagSnapshot, *c.req.Snapshot), lvm.TagOp+"="+c.req.Operation)
	if c.req.Parent != nil {
		tags = tags.With(lvm.KeyTag(lvm.TagParent, *c.req.Parent))
	}
	if disk.Open {
		tags = tags.With(tagLive)
	}
	return tags
}

// wholeSpace is the Request.Space, in percent, of a snapshot that never becomes invalid.
const wholeSpace = 100

// removeRequested removes the request's snapshot of the disks, or the image, that are meant; one that is
// not there is fine.
func (c *session) removeRequested(ctx context.Context, g lvm.Group, volumes []lvm.Volume, meant func(origin lvm.Volume) bool) error {
	for _, v := range volumes {
		origin, err := lvm.Find(volumes, v.Origin)
		if err != nil || !meant(origin) || !c.isRequested(v) {
			continue
		}
		if origin.Tags.Has(lvm.KeyTag(lvm.TagReverting, *c.req.Snapshot)) {
			return halfReverted("remove", origin)
		}
		if err := c.removeSnapshot(ctx, g, v); err != nil {
			return err
		}
	}
	return nil
}

// removeSnapshot removes a snapshot for good. Its own space cannot be wiped: only LVM can
// reach it. Therefore the volume group's free space is not known to be clean afterwards,
// and new disks are zeroed before anybody gets them. A crash leaves the snapshot, or
// nothing but that.
func (c *session) removeSnapshot(ctx context.Context, g lvm.Group, v lvm.Volume) error {
	if err := removable(ctx, g, &v); err != nil {
		return err
	}
	if err := c.soil(ctx, g); err != nil {
		return err
	}
	if err := c.step("remove snapshot "+v.Name, func() error { return g.Remove(ctx, v.Name) }); err != nil {
		return err
	}
	failpoint.Hit("unsnapshot.removed")
	return c.soil(context.WithoutCancel(ctx), g) // somebody may have wiped the free space in between
}

// discardDisk discards a disk with its snapshots, and removes one that is a snapshot itself.
func (c *session) discardDisk(ctx context.Context, g lvm.Group, volumes []lvm.Volume, v lvm.Volume) error {
	if isClone(v) {
		return c.removeClone(ctx, g, v)
	}
	if !c.inQuarantine(v) { // there whoever wipes it has it open
		if err := removable(ctx, g, &v); err != nil {
			return err
		}
	}
	if err := c.removeSnapshotsOf(ctx, g, volumes, v); err != nil {
		return err
	}
	return c.discard(ctx, g, v)
}

// discardable refuses what would keep discardDisk from discarding a disk, but for other nodes.
func discardable(ctx context.Context, g lvm.Group, volumes []lvm.Volume, v lvm.Volume) error {
	if err := refuseForeignSnapshots(volumes, v); err != nil {
		return err
	}
	for _, s := range append(lvm.SnapshotsOf(volumes, v.Name), v) {
		if err := removable(ctx, g, &s); err != nil {
			return err
		}
	}
	return nil
}

func refuseForeignSnapshots(volumes []lvm.Volume, v lvm.Volume) error {
	for _, s := range lvm.SnapshotsOf(volumes, v.Name) {
		if !s.Tags.Has(lvm.TagOurs) {
			return &lvm.Error{Op: "remove", Group: v.Group, Volume: v.Name, Err: fmt.Errorf("%w, and %s was not made by this suite (tags: %q): %s", lvm.ErrSnapshots, s.Name, s.Tags, lvm.RemovalAdvice(v.Group, s.Name))}
		}
	}
	return nil
}

func (c *session) removeSnapshotsOf(ctx context.Context, g lvm.Group, volumes []lvm.Volume, v lvm.Volume) error {
	if err := refuseForeignSnapshots(volumes, v); err != nil {
		return err
	}
	for _, s := range lvm.SnapshotsOf(volumes, v.Name) {
		if err := c.removeSnapshot(ctx, g, s); err != nil {
			return err
		}
	}
	return nil
}

func halfReverted(op string, v lvm.Volume) error {
	return &lvm.Error{Op: op, Group: v.Group, Volume: v.Name, Err: fmt.Errorf("it was not brought back to snapshot %s to the end: revert it again", v.Tags.Get(lvm.TagReverting))}
}

// revert brings a disk back to a snapshot, by copying what differs. oned keeps the snapshot
// and may come back to it, and to the others. (LVM's own way, a merge, consumes the
// snapshot, is put off while the disk is open, and goes on by itself after a crash.)
//
//	tagged     the disk as it was, tagged reverting
//	unlinked   the same without its link in the home: no hypervisor opens it
//	copied     some or all of the blocks, still tagged
//	linked     the same
//	complete   the finished disk
//
// From tagged on every verb but SNAP_REVERT and DELETE refuses the disk.
//
// An image that nobody uses has no link, and is left inactive. To flatten it, all of its snapshots are
// removed then.
func (c *session) revert(ctx context.Context, g lvm.Group) error {
	volumes, v, err := c.oneDisk(ctx, g)
	if err != nil {
		return err
	}
	flatten, snapshots := c.about == ofImage && c.req.Remove, lvm.SnapshotsOf(volumes, v.Name)
	if flatten && len(snapshots) == 0 && v.Tags.Get(lvm.TagReverting) == "" {
		return deactivate(ctx, g, v.Name) // an earlier attempt has ended it, but for that perhaps
	}
	from, err := c.findSnapshot(g, volumes, v)
	if err != nil {
		return err
	}
	if v.Open {
		return &lvm.Error{Op: "revert", Group: g.Name(), Volume: v.Name, Err: fmt.Errorf("%w: VM %d still runs on it", lvm.ErrInUse, c.req.VM)}
	}
	home, err := c.openHome(true)
	if err != nil {
		return err
	}
	defer home.close()
	return c.whileActive(ctx, g, v, func(v lvm.Volume) error {
		revert := func() error { return c.revertTo(ctx, g, home, v, from) }
		if !flatten {
			return c.sparingOthers(ctx, g, v, revert)
		}
		if err := revert(); err != nil {
			return err
		}
		return c.removeAll(ctx, g, snapshots)
	})
}

// removeAll removes all snapshots of an image, the request's last: as long as it is there,
// the same request begins anew.
func (c *session) removeAll(ctx context.Context, g lvm.Group, snapshots []lvm.Volume) error {
	last := slices.IndexFunc(snapshots, c.isRequested)
	for _, v := range append(slices.Delete(slices.Clone(snapshots), last, last+1), snapshots[last]) {
		if err := c.removeSnapshot(ctx, g, v); err != nil {
			return err
		}
	}
	return nil
}

// revertTo brings back a disk with a link in the home, or, without a home, an image.
func (c *session) revertTo(ctx context.Context, g lvm.Group, home *home, v, from lvm.Volume) error {
	from, err := g.Volume(ctx, from.Name) // whether it is valid is known only now
	if err == nil {
		err = readable(from)
	}
	if err != nil {
		return err
	}
	mark := lvm.KeyTag(lvm.TagReverting, *c.req.Snapshot)
	if _, err := g.Tag(ctx, v.Name, lvm.NewTags(mark), v.Tags.Of(tagSaved, lvm.TagData, lvm.TagReverting).Without(mark)); err != nil {
		return err
	}
	failpoint.Hit("revert.tagged")
	if err := home.remove(c.diskLink()); err != nil {
		return err
	}
	failpoint.Hit("revert.unlinked")
	if err := c.step(fmt.Sprintf("bring %s back to %s", v.Name, from.Name), func() error { return c.copyDifferences(ctx, from, v) }); err != nil {
		return fmt.Errorf("%w; it cannot be used until it is reverted again", err)
	}
	failpoint.Hit("revert.copied")
	if err := c.hand(home, v); err != nil {
		return err
	}
	failpoint.Hit("revert.linked")
	_, err = g.Tag(ctx, v.Name, nil, lvm.NewTags(mark))
	failpoint.Hit("revert.complete")
	return err
}

// sparingOthers brings a disk back to a snapshot, and refuses where that costs another one: each keeps what the disk
// has now, as when a guest writes, and one that runs out of space (SNAPSHOT_SPACE below 100) is lost.
func (c *session) sparingOthers(ctx context.Context, g lvm.Group, disk lvm.Volume, revert func() error) error {
	volumes, err := g.Volumes(ctx) // which snapshots are valid is known only now
	if err != nil {
		return err
	}
	from, err := c.findSnapshot(g, volumes, disk)
	if err != nil {
		return err
	}
	if err := readable(from); err != nil {
		return err
	}
	others := slices.DeleteFunc(lvm.SnapshotsOf(volumes, disk.Name), func(v lvm.Volume) bool {
		return v.Name == from.Name || v.Invalid || IsTemporary(v) || v.Space >= lvm.KeptSpace(v.Size/lvm.SnapshotChunk)
	})
	for _, v := range others {
		if err := c.refuseToCost(ctx, v, disk, from); err != nil {
			return err
		}
	}
	if err := revert(); err != nil || len(others) == 0 {
		return err
	}
	volumes, err = g.Volumes(ctx)
	for _, v := range others {
		if now, _ := lvm.Find(volumes, v.Name); now.Invalid {
			c.log("warn", "%v", readable(now))
		}
	}
	return err
}

// refuseToCost compares the space of a snapshot with what it needs once its disk is brought back to another one: for
// the chunks that are not the same in all three. It may need more, for chunks that had changed and are the same again,
// which nobody can see.
func (c *session) refuseToCost(ctx context.Context, snapshot, disk, from lvm.Volume) error {
	var disks []io.ReaderAt
	for _, v := range []lvm.Volume{snapshot, disk, from} {
		file, err := os.Open(v.Path)
		if err != nil {
			return err
		}
		defer file.Close() // only read
		disks = append(disks, file)
	}
	var chunks int64
	err := c.step("see whether "+snapshot.Name+" has space for that", func() (err error) {
		chunks, err = countDifferent(ctx, min(snapshot.Size, from.Size), c.progress, disks...)
		return err
	})
	if needed := lvm.KeptSpace(chunks); err == nil && needed > snapshot.Space {
		err = &lvm.Error{Op: "revert", Group: disk.Group, Volume: disk.Name, Err: fmt.Errorf("it would cost snapshot %s, which has %s for what changes, and would need %s: delete that first, or have it grow on its node (lvextend -L %dM %s/%[1]s)",
			snapshot.Name, humanize.IBytes(uint64(snapshot.Space)), humanize.IBytes(uint64(needed)), lvm.RoundUp(needed, 1<<20)>>20, snapshot.Group)}
	}
	return err
}

// copyDifferences copies the chunks that differ: those for which the snapshot has space of
// its own already, so that it cannot run out of it. What the disk has behind the
// snapshot's end, if it has grown since, stays.
func (c *session) copyDifferences(ctx context.Context, from, to lvm.Volume) error {
	source, err := os.Open(from.Path)
	if err != nil {
		return err
	}
	defer source.Close() // only read
	return write(to, func(target *os.File) error {
		if err := copyChunks(ctx, source, target, from.Size, c.progress); err != nil {
			return fmt.Errorf("copy volume %s: %w", from.Name, err)
		}
		return nil
	})
}

// oneDisk is the request's disk, or its image, and the report that it was found in.
func (c *session) oneDisk(ctx context.Context, g lvm.Group) ([]lvm.Volume, lvm.Volume, error) {
	if c.about == ofImage {
		return c.restingImage(ctx, g, string(c.req.Op))
	}
	volumes, err := g.Volumes(ctx)
	if err != nil {
		return nil, lvm.Volume{}, err
	}
	disks, err := c.disksIn(g, volumes)
	if err != nil {
		return nil, lvm.Volume{}, err
	}
	disk := c.closeOverdue(ctx, g, disks[0])
	return volumes, disk, c.finishExtend(ctx, g, disk)
}

// whileActive does something with a disk that is active exclusively, and leaves it active or not as it
// was: inactive if it is parked, or an image that no VM uses, even if a crash had left it active.
func (c *session) whileActive(ctx context.Context, g lvm.Group, v lvm.Volume, do func(lvm.Volume) error) error {
	if v.Mode == lvm.Shared && c.about != ofImage {
		return stillShared(string(c.req.Op), v)
	}
	return c.whileOn(ctx, g, v, do)
}

// whileOn does the same, and takes a disk that is shared as it is.
func (c *session) whileOn(ctx context.Context, g lvm.Group, v lvm.Volume, do func(lvm.Volume) error) (err error) {
	rests := c.about == ofImage || v.Tags.Has(lvm.TagParked)
	if v.Mode != lvm.Off && !rests {
		return do(v)
	}
	if v, err = c.setMode(ctx, g, v, lvm.Exclusive); err != nil {
		return err
	}
	failpoint.Hit("snapshot.activated")
	defer func() {
		_, offErr := c.setMode(context.WithoutCancel(ctx), g, v, lvm.Off)
		failpoint.Hit("snapshot.off")
		err = errors.Join(err, offErr)
	}()
	return do(v)
}
