package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/dustin/go-humanize"

	"one-clvm/internal/blockdev"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/undo"
	"one-clvm/lvm"
	"one-clvm/tarmode"
)

// restore makes a second volume for a disk, with the payload's content, and leaves the disk
// alone: replace puts it in the disk's place. Until then it is in quarantine, and kept
// there (isKept): the next verb on the disk removes it.
//
//	created, filled   a volume in quarantine, tagged building
//	held              a volume in quarantine, tagged replacement
func (c *session) restore(ctx context.Context, g lvm.Group) (res Result, err error) {
	volumes, err := g.Volumes(ctx)
	if err != nil {
		return res, err
	}
	if slices.ContainsFunc(volumes, func(v lvm.Volume) bool {
		return c.isDisk(v) && c.refuseUndecided(v) != nil && !v.Tags.Has(lvm.TagQuarantine)
	}) {
		if err := c.replace(ctx, g); err != nil { // what an earlier RESTORE has begun
			return res, err
		}
		if volumes, err = g.Volumes(ctx); err != nil {
			return res, err
		}
	}
	if err := c.discardReplacements(ctx, g, volumes); err != nil {
		return res, err
	}
	disks, err := c.disksIn(g, volumes)
	if err != nil {
		return res, err
	}
	disk := disks[0]
	if err := discardable(ctx, g, volumes, disk); err != nil { // before any disk of the VM is replaced
		return res, err
	}
	if err := c.holdTPM(); err != nil {
		return res, err
	}
	var steps undo.Stack
	defer func() { err = steps.Unwind(context.WithoutCancel(ctx), err) }()
	if res, err = c.createReplacement(ctx, g, disk, &steps); err != nil {
		return res, err
	}
	steps.Disarm()
	res.Volume, res.Path = disk.Name, ""
	failpoint.Hit("restore.held")
	return res, nil
}

// createReplacement creates a volume of the disk's size, fills it with the payload and tags it as the replacement.
// The replacement of a persistent image also gets a map of its data, so that overwrite reads only the data.
func (c *session) createReplacement(ctx context.Context, g lvm.Group, disk lvm.Volume, steps *undo.Stack) (Result, error) {
	name := lvm.QuarantineName(c.Config.Prefix, c.req.Operation).String()
	tags := c.newTags(c.diskTags().With(lvm.TagQuarantine).With(disk.Tags.Of(lvm.TagFSType)...))
	if c.isLent(disk) {
		c.data = lvm.NewDataMap(disk.Size)
	}
	_, res, err := c.newVolume(ctx, g, lvm.CreateRequest{Name: name, Size: disk.Size, Tags: tags}, steps, c.fill)
	if errors.Is(err, tarmode.ErrTooLarge) {
		return res, fmt.Errorf("the backup holds more than the %s of the disk; enlarge the disk with onevm disk-resize and restore again: %w", humanize.IBytes(uint64(disk.Size)), err)
	}
	if err != nil {
		return res, err
	}
	complete := lvm.NewTags(lvm.TagReplacement)
	if c.data != nil {
		complete = complete.With(c.data.Tag())
	}
	_, err = g.Tag(ctx, name, complete, lvm.NewTags(lvm.TagBuilding))
	return res, err
}

// discardReplacements removes what earlier attempts have left in quarantine: replacements,
// and disks that were replaced.
func (c *session) discardReplacements(ctx context.Context, g lvm.Group, volumes []lvm.Volume) error {
	for _, v := range volumes {
		if !c.isDisk(v) || v.Origin != "" || !v.Tags.Has(lvm.TagQuarantine) {
			continue
		}
		if err := c.discard(ctx, g, v); err != nil {
			return err
		}
	}
	return nil
}

// replace puts the volume that restore has made in the place of the disk, whose snapshots go
// with it, as oned's records of them do. An image that the VM uses in place gets its content.
//
//	claimed     the disk as it was, active exclusively on this node
//	unlinked    the same, but no hypervisor opens it
//	decided     two volumes: the replacement counts, and every verb but RESTORE and DELETE
//	            refuses the disk
//	discarded   the replacement under its own name
//	renamed     the replacement as the disk, still tagged
//	activated, linked, off   the same
//	complete    the finished disk
func (c *session) replace(ctx context.Context, g lvm.Group) error {
	volumes, err := g.Volumes(ctx)
	if err != nil {
		return err
	}
	if c.req.Remove {
		return errors.Join(c.holdTPM(), c.discardReplacements(ctx, g, volumes))
	}
	replacement, old, err := c.replacementOf(g, volumes)
	if err != nil {
		return err
	}
	home, err := c.openHome(true)
	if err != nil {
		return err
	}
	defer home.close()
	if i := slices.IndexFunc(volumes, c.isLent); i >= 0 {
		if err := c.unlinkReplaced(home); err != nil {
			return err
		}
		return c.overwrite(ctx, g, home, volumes, volumes[i], replacement)
	}
	if old == nil {
		err = c.decide(ctx, g, home, replacement, nil)
	} else {
		err = c.replaceOld(ctx, g, home, volumes, *old, replacement)
	}
	if err != nil {
		return err
	}
	if name := c.diskName(); replacement.Name != name {
		if err := g.Rename(ctx, replacement.Name, name); err != nil {
			return err
		}
		failpoint.Hit("replace.renamed")
	}
	return c.completeReplacement(ctx, g, home)
}

// replaceOld decides for the replacement only when the disk can go, and is active on no other node.
// Otherwise the VM would be left with neither.
func (c *session) replaceOld(ctx context.Context, g lvm.Group, home *home, volumes []lvm.Volume, old, replacement lvm.Volume) error {
	if err := discardable(ctx, g, volumes, old); err != nil {
		return err
	}
	if _, err := c.setMode(ctx, g, old, lvm.Exclusive); err != nil {
		return err
	}
	failpoint.Hit("replace.claimed")
	var parked lvm.Tags
	if old.Tags.Has(lvm.TagParked) {
		parked = lvm.NewTags(lvm.TagParked)
	}
	if err := c.decide(ctx, g, home, replacement, parked); err != nil {
		if old.Mode == lvm.Off {
			_, offErr := c.setMode(context.WithoutCancel(ctx), g, old, lvm.Off)
			err = errors.Join(err, offErr)
		}
		return err
	}
	if err := c.discardDisk(ctx, g, volumes, old); err != nil {
		return err
	}
	failpoint.Hit("replace.discarded")
	return nil
}

func (c *session) decide(ctx context.Context, g lvm.Group, home *home, replacement lvm.Volume, tags lvm.Tags) error {
	if err := c.unlinkReplaced(home); err != nil {
		return err
	}
	_, err := g.Tag(ctx, replacement.Name, tags, lvm.NewTags(lvm.TagQuarantine))
	if err == nil {
		failpoint.Hit("replace.decided")
	}
	return err
}

func (c *session) unlinkReplaced(home *home) error {
	err := home.remove(c.diskLink())
	if err == nil {
		failpoint.Hit("replace.unlinked")
	}
	return err
}

func (c *session) completeReplacement(ctx context.Context, g lvm.Group, home *home) error {
	v, err := g.Activate(ctx, c.diskName(), lvm.Exclusive)
	failpoint.Hit("replace.activated")
	if err == nil {
		err = c.hand(home, v)
	}
	if err != nil {
		return err
	}
	failpoint.Hit("replace.linked")
	if v.Tags.Has(lvm.TagParked) {
		if _, err := g.Activate(ctx, v.Name, lvm.Off); err != nil {
			return err
		}
		failpoint.Hit("replace.off")
	}
	if err := c.replaceTPM(home); err != nil {
		return err
	}
	_, err = g.Tag(ctx, v.Name, nil, v.Tags.Of(lvm.TagData).With(lvm.TagReplacement))
	failpoint.Hit("replace.complete")
	return err
}

// overwrite gives an image that the VM uses in place the content of the replacement: it stays
// the volume that oned's record of the image names.
//
//	activated  the image as it was
//	marked     the same, tagged replacement: every verb but RESTORE refuses it
//	copied     some or all of the blocks, still tagged
//	linked     the same
//	complete   the image with its new content, and a volume in quarantine
func (c *session) overwrite(ctx context.Context, g lvm.Group, home *home, volumes []lvm.Volume, image, replacement lvm.Volume) error {
	if image.Open {
		return &lvm.Error{Op: "restore", Group: g.Name(), Volume: image.Name, Err: fmt.Errorf("%w: VM %d still runs on it", lvm.ErrInUse, c.req.VM)}
	}
	err := c.whileActive(ctx, g, image, func(image lvm.Volume) error {
		from, err := g.Activate(ctx, replacement.Name, lvm.Exclusive)
		if err != nil {
			return err
		}
		failpoint.Hit("overwrite.activated")
		if err := c.removeSnapshotsOf(ctx, g, volumes, image); err != nil {
			return err
		}
		stale := image.Tags.Of(tagSaved, lvm.TagData, lvm.TagUnzeroed, lvm.TagUnlinked)
		if _, err := g.Tag(ctx, image.Name, lvm.NewTags(lvm.TagReplacement), stale); err != nil {
			return err
		}
		failpoint.Hit("overwrite.marked")
		if err := c.copyReplacement(ctx, from, image); err != nil {
			return fmt.Errorf("%w; it cannot be used until it is restored again", err)
		}
		failpoint.Hit("overwrite.copied")
		if err := c.hand(home, image); err != nil {
			return err
		}
		failpoint.Hit("overwrite.linked")
		if err := c.replaceTPM(home); err != nil {
			return err
		}
		_, err = g.Tag(ctx, image.Name, nil, lvm.NewTags(lvm.TagReplacement))
		failpoint.Hit("overwrite.complete")
		return err
	})
	if err != nil {
		return err
	}
	return c.discard(ctx, g, replacement)
}

// copyReplacement zeroes a persistent image and copies the data of its replacement onto it. If the device offloads
// zeroing, the time depends only on the amount of data.
func (c *session) copyReplacement(ctx context.Context, replacement, image lvm.Volume) error {
	err := write(image, func(device *os.File) error {
		_, err := c.zeroFrom(ctx, device, image, 0, 0, nil)
		return err
	})
	if err != nil {
		return err
	}
	source, err := blockdev.Open(replacement.Path)
	if err != nil {
		return fmt.Errorf("read volume %s: %w", replacement.Name, err)
	}
	defer source.Close() // only read
	return c.copyTo(ctx, image, &Result{})(source, replacement)
}

// replacementOf finds the replacement and what it replaces; nil if that is gone already.
func (c *session) replacementOf(g lvm.Group, volumes []lvm.Volume) (replacement lvm.Volume, old *lvm.Volume, err error) {
	found := false
	for i, v := range volumes {
		switch {
		case !c.isDisk(v) || v.IsSnapshot() || v.Tags.Has(lvm.TagBuilding):
		case v.Tags.Has(lvm.TagReplacement):
			replacement, found = v, true
		case !c.inQuarantine(v): // tagged so under its own name, its removal was cut off
			old = &volumes[i]
		}
	}
	if !found {
		return replacement, nil, &lvm.Error{Op: "restore", Group: g.Name(), Volume: c.diskName(), Err: errors.New("there is nothing to restore it with: run RESTORE again")}
	}
	return replacement, old, nil
}

// refuseUndecided refuses a disk that a killed RESTORE has left with two volumes, or an image
// with two contents. The latter takes a third.
func (c *session) refuseUndecided(v lvm.Volume) error {
	if !v.Tags.Has(lvm.TagReplacement) || c.req.Op == OpReplace || c.req.Op == OpRestore && c.isLent(v) {
		return nil
	}
	return &lvm.Error{Op: string(c.req.Op), Group: v.Group, Volume: v.Name, Err: errors.New("it was not restored to the end: restore it again")}
}
