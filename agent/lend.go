package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"one-clvm/internal/failpoint"
	"one-clvm/internal/undo"
	"one-clvm/lvm"
)

// isLent says by its tags whether a volume is an image that the request's VM uses in
// place, as the disk or one of the disks that are meant.
func (c *session) isLent(v lvm.Volume) bool {
	lent := v.Tags.Has(lvm.TagOurs, lvm.KeyTag(lvm.TagVM, c.req.VM)) && v.Tags.Get(lvm.TagImage) != ""
	return lent && !lvm.IsOfAnother(c.Config.Prefix, v) && c.about != ofImage && (c.req.Disk == AllDisks || v.Tags.Has(lvm.KeyTag(lvm.TagDisk, c.req.Disk)))
}

// link makes an image the disk of a VM, in place and for that VM alone. What a crash
// leaves after each step is completed by the same request, and taken back by unlink:
//
//	tagged   an image that belongs to the VM and is active nowhere
//	active   the same, active here
//	linked   the finished disk
func (c *session) link(ctx context.Context, g lvm.Group) (res Result, err error) {
	if err := c.clearTheWay(ctx, g); err != nil {
		return res, err
	}
	v, err := c.findImage(ctx, g, c.req.Image, "link")
	if errors.Is(err, lvm.ErrInUse) {
		err = fmt.Errorf("%w; one VM at a time has a volume in place, whatever the image's PERSISTENT_TYPE; if OpenNebula has no such VM any more: tm-clvm audit --repair", err)
	}
	if err != nil {
		return res, err
	}
	volumes, err := g.Volumes(ctx)
	if err == nil {
		err = c.refuseClones(volumes, c.req.Image, "link")
	}
	if err != nil {
		return res, err
	}
	var steps undo.Stack
	defer func() { err = steps.Unwind(context.WithoutCancel(ctx), err) }()
	home, err := c.makeHome(&steps)
	if err != nil {
		return res, err
	}
	defer home.close()
	v, err = c.lend(ctx, g, v, home, &steps)
	return Result{Volume: v.Name, Path: v.Path, Size: v.Size}, err
}

// lend gives a VM the image.
func (c *session) lend(ctx context.Context, g lvm.Group, v lvm.Volume, home *home, steps *undo.Stack) (lvm.Volume, error) {
	if !c.isLent(v) { // else an earlier request's image, perhaps in use on another node, stays the VM's
		steps.Push("give "+v.Name+" back", func(ctx context.Context) error { return c.withdraw(ctx, g, v.Name) })
	}
	own, stale := c.diskTags().With(imageTags(c.req.Image)...), v.Tags.Of(tagSaved, lvm.TagData).With(lvm.TagParked)
	if v.Tags.Get(lvm.TagVM) == "" { // two VMs that gave way to each other may have left theirs
		stale = stale.With(v.Tags.Of(lvm.TagDisk, lvm.TagDS).Without(own...)...)
	}
	tagged, err := g.Tag(ctx, v.Name, own, stale)
	if err != nil {
		return v, err
	}
	failpoint.Hit("link.tagged")
	if others := tagged.Tags.Of(lvm.TagVM).Without(lvm.KeyTag(lvm.TagVM, c.req.VM)); len(others) > 0 {
		return v, c.imageError("link", fmt.Errorf("%w: another VM gets it at the same time (tags: %q); one VM at a time has a volume in place, whatever the image's PERSISTENT_TYPE", lvm.ErrInUse, others))
	}
	if err := c.finishExtend(ctx, g, tagged); err != nil {
		return v, err
	}
	active, err := g.Activate(ctx, v.Name, lvm.Exclusive)
	if err != nil {
		return v, err
	}
	steps.Push("deactivate "+v.Name, func(ctx context.Context) error { return deactivate(ctx, g, v.Name) })
	failpoint.Hit("link.active")
	if err := c.hand(home, active); err != nil {
		return v, err
	}
	failpoint.Hit("link.linked")
	steps.Disarm()
	c.log("info", "image %d, volume %s, is in use in place", c.req.Image.ID, v.Name)
	return active, nil
}

func deactivate(ctx context.Context, g lvm.Group, name string) error {
	_, err := g.Activate(ctx, name, lvm.Off)
	return err
}

// withdraw takes the VM's tags off an image that it did not get. If another VM has it, one that both would have
// is that one's.
func (c *session) withdraw(ctx context.Context, g lvm.Group, name string) error {
	v, err := g.Volume(ctx, name)
	if err != nil {
		return err
	}
	own := c.diskTags().Without(lvm.TagOurs)
	if len(v.Tags.Of(lvm.TagVM)) > 1 {
		for _, key := range []string{lvm.TagDisk, lvm.TagDS} {
			if of := v.Tags.Of(key); len(of) == 1 {
				own = own.Without(of...)
			}
		}
	}
	_, err = g.Tag(ctx, name, nil, own)
	return err
}

// isLinked says whether the VM's home has a link to an image, which only one that got it has.
func (c *session) isLinked(v lvm.Volume) bool {
	home, err := c.openHome(false)
	if err != nil {
		return false
	}
	defer home.close()
	return slices.ContainsFunc(v.Tags.Of(lvm.TagDisk), func(tag string) bool {
		target, err := home.dir.Readlink(strings.Replace(tag, "=", ".", 1))
		return err == nil && target == v.Path
	})
}

func (c *session) untag(ctx context.Context, g lvm.Group, v lvm.Volume) error {
	gone := v.Tags.Of(lvm.TagVM, lvm.TagDisk, lvm.TagDS, lvm.TagMigrating).With(lvm.TagParked)
	_, err := g.Tag(ctx, v.Name, nil, gone.With(c.diskTags().Without(lvm.TagOurs)...))
	return err
}

// unlink gives back the image that a VM used in place; one that it does not use any more
// is fine.
func (c *session) unlink(ctx context.Context, g lvm.Group) error {
	volumes, err := g.Volumes(ctx)
	if err != nil {
		return err
	}
	for _, v := range volumes {
		if !c.isLent(v) {
			continue
		}
		if !v.Tags.Has(lvm.KeyTag(lvm.TagImage, c.req.Image.ID)) {
			return &lvm.Error{Op: "unlink", Group: g.Name(), Volume: v.Name, Err: fmt.Errorf("disk %d of VM %d is image %s, not %d", c.req.Disk, c.req.VM, v.Tags.Get(lvm.TagImage), c.req.Image.ID)}
		}
		if c.req.Remove {
			if err := c.forgetSnapshots(ctx, g, volumes, v); err != nil {
				return err
			}
		}
		if err := c.giveBack(ctx, g, volumes, v); err != nil {
			return err
		}
	}
	return c.removeLinks()
}

// forgetSnapshots removes the suite's own snapshots of an image that its VM has ended with.
func (c *session) forgetSnapshots(ctx context.Context, g lvm.Group, volumes []lvm.Volume, v lvm.Volume) error {
	if err := c.ended(ctx, g, v); err != nil {
		return err
	}
	if err := c.finishRevert(ctx, g, volumes, v); err != nil {
		return err
	}
	for _, s := range lvm.SnapshotsOf(volumes, v.Name) {
		if c.isDisk(s) && IsTemporary(s) {
			continue // giveBack removes it
		}
		if !s.Tags.Has(imageTags(c.req.Image)...) {
			c.log("warn", "volume %s is a snapshot of image %d that was not made by this suite as one of it (tags: %q): it is kept; %s", s.Name, c.req.Image.ID, s.Tags, lvm.RemovalAdvice(g.Name(), s.Name))
			continue
		}
		if err := c.removeSnapshot(ctx, g, s); err != nil {
			return err
		}
	}
	return nil
}

// finishRevert ends a SNAP_REVERT of an image that was cut off, if there was one: when oned has
// forgotten the snapshot, nobody can.
func (c *session) finishRevert(ctx context.Context, g lvm.Group, volumes []lvm.Volume, image lvm.Volume) error {
	number, err := strconv.Atoi(image.Tags.Get(lvm.TagReverting))
	if err != nil {
		return nil //nolint:nilerr // it is whole
	}
	c.req.Snapshot = &number
	from, err := c.findSnapshot(g, volumes, image)
	if err != nil {
		return err
	}
	return c.whileActive(ctx, g, image, func(image lvm.Volume) error { return c.revertTo(ctx, g, nil, image, from) })
}

// ended refuses an image that the VM still uses.
func (c *session) ended(ctx context.Context, g lvm.Group, v lvm.Volume) error {
	return released(ctx, g, &v, "unlink", fmt.Sprintf("VM %d still runs on it", c.req.VM))
}

// giveBack takes an image from its VM. The tags go last: until then the same request finds
// it again.
//
//	taken    an image that belongs to the VM, exclusive on this node; what a RESIZE that was
//	         cut off has left is zeroed then, and temporary snapshots of it go
//	off      an image that belongs to the VM, with a link to nothing
//	unlinked the same without the link
//	untagged an image that anybody can use
func (c *session) giveBack(ctx context.Context, g lvm.Group, volumes []lvm.Volume, v lvm.Volume) error {
	if len(v.Tags.Of(lvm.TagVM)) > 1 && !c.isLinked(v) { // killed before it gave way to the VM that has it (lend)
		return c.withdraw(ctx, g, v.Name)
	}
	if err := c.ended(ctx, g, v); err != nil {
		return err
	}
	active, err := g.Activate(ctx, v.Name, lvm.Exclusive)
	if err != nil { // another node has it
		return err
	}
	failpoint.Hit("unlink.taken")
	if err := c.finishExtend(ctx, g, active); err != nil {
		return err
	}
	if _, err := c.withoutTemporary(ctx, g, volumes, v.Name); err != nil {
		return err
	}
	if err := deactivate(ctx, g, v.Name); err != nil {
		return err
	}
	failpoint.Hit("unlink.off")
	if c.req.Disk != AllDisks { // else the whole home goes
		if err := c.removeLinks(); err != nil {
			return err
		}
		failpoint.Hit("unlink.unlinked")
	}
	if err := c.untag(ctx, g, v); err != nil {
		return err
	}
	failpoint.Hit("unlink.untagged")
	c.log("info", "volume %s is an image again that no VM uses", v.Name)
	return nil
}
