package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"time"

	"one-clvm/internal/blockdev"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/undo"
	"one-clvm/lvm"
	"one-clvm/tarmode"
)

// Image is an image that is a volume on the SAN.
type Image struct {
	Group string `json:"group"`
	ID    int    `json:"id"`
	// Volume is its name if gfs2clvm has made it (lvm.Name.IsOld). Such a volume has no tags
	// before a verb changes it: that it is the image is oned's word.
	Volume string `json:"volume,omitempty"`
}

func (i *Image) validate(q *Request, c *Config) error {
	if err := validateGroupName(i.Group, c); err != nil {
		return err
	}
	switch {
	case i.ID < 0 || i.ID > maxID:
		return fmt.Errorf("image id %d", i.ID)
	case i.Volume != "" && (!i.isOld(c.Prefix) || q.Op == OpMakeImage && i == q.Image):
		return fmt.Errorf("image %d is not volume %q", i.ID, i.Volume)
	case operations[q.Op].about == ofImage && i == q.Image && i.Group != q.Group:
		return fmt.Errorf("image %d is in volume group %s, the request is about %s", i.ID, i.Group, q.Group)
	case q.Content == ContentSnapshot && i.Group != q.Group:
		return fmt.Errorf("image %d is in volume group %s, the VM's disks are in %s: a disk that is a snapshot of its image (CLONE=snapshot) has to be where that is: give both datastores one VG_NAME, or set CLONE=copy", i.ID, i.Group, q.Group)
	case (q.Op == OpLink || q.Op == OpUnlink) && i.Group != q.Group:
		return fmt.Errorf("image %d is in volume group %s, the VM's disks are in %s: an image that is used in place has to be where they are: give both datastores one VG_NAME", i.ID, i.Group, q.Group)
	}
	return nil
}

// isOld says whether the volume's name is one that gfs2clvm gave the image.
func (i *Image) isOld(prefix string) bool {
	name, err := lvm.ParseName(prefix, i.Volume)
	return err == nil && name.IsOld() && name.IsImage() && name.Snapshot == lvm.NoSnapshot && (name.Kind == lvm.KindHashImage || name.Image == i.ID)
}

func (c *session) imageName() string { return c.nameOf(c.req.Image) }

func (c *session) nameOf(image *Image) string {
	if image.Volume != "" {
		return image.Volume
	}
	return lvm.ImageName(c.Config.Prefix, image.ID).String()
}

func (c *session) imageError(op string, err error) error { return c.errorOf(c.req.Image, op, err) }

func (c *session) errorOf(image *Image, op string, err error) error {
	return &lvm.Error{Op: op, Group: image.Group, Volume: c.nameOf(image), Err: err}
}

// opClone is why an image is looked for that is to be copied: nobody may write to it meanwhile.
const opClone = "clone"

// findImage is an image's volume, whole, and in use by no VM but the request's, whose own it may be
// unless it is to be copied.
func (c *session) findImage(ctx context.Context, g lvm.Group, image *Image, op string) (lvm.Volume, error) {
	v, err := g.Volume(ctx, c.nameOf(image))
	switch {
	case err != nil:
		return v, err
	case !image.isTagged(v):
		return v, c.errorOf(image, op, fmt.Errorf("it is named as image %d but does not carry its tags (%q): look at it, and if it is that image: lvchange --addtag %s --addtag %s %s/%s",
			image.ID, v.Tags, lvm.TagOurs, lvm.KeyTag(lvm.TagImage, image.ID), g.Name(), v.Name))
	case v.Tags.Has(lvm.TagBuilding):
		return v, c.errorOf(image, op, errors.New("it was never completed (tag building): delete the image in OpenNebula and make it again"))
	case v.Tags.Get(lvm.TagVM) != "" && (op == opClone || !c.isLent(v)):
		return v, c.errorOf(image, op, fmt.Errorf("%w: it is disk %s of VM %s", lvm.ErrInUse, v.Tags.Get(lvm.TagDisk), v.Tags.Get(lvm.TagVM)))
	case v.Tags.Get(lvm.TagReverting) != "" && c.req.Op != OpRevertImage:
		return v, halfReverted(op, v)
	case v.Tags.Has(lvm.TagReplacement):
		return v, c.errorOf(image, op, errors.New("it was not restored to the end by the VM that used it in place: delete the image in OpenNebula, and make it from the backup (oneimage restore)"))
	case v.Tags.Get(lvm.TagUnzeroed) != "" && c.req.Op != OpLink: // which finishes the RESIZE
		return v, c.errorOf(image, op, fmt.Errorf("it was extended while a VM used it in place, and from byte %s on it may show old data: use it in place once more (LN checks that space), or delete it and make it again", v.Tags.Get(lvm.TagUnzeroed)))
	}
	return v, nil
}

// isTagged says whether a volume's tags allow it to be the image.
func (i *Image) isTagged(v lvm.Volume) bool {
	return v.Tags.Has(lvm.TagOurs, lvm.KeyTag(lvm.TagImage, i.ID)) || i.Volume != "" && !v.Tags.Has(lvm.TagOurs)
}

// imageTags are on every image of ours.
func imageTags(image *Image) lvm.Tags {
	return lvm.NewTags(lvm.TagOurs, lvm.KeyTag(lvm.TagImage, image.ID))
}

// makeImage makes an image on the SAN with the request's content.
func (c *session) makeImage(ctx context.Context, g lvm.Group) (Result, error) {
	if c.req.Content == ContentImage {
		if _, _, err := c.sourceImage(ctx); err != nil {
			return Result{}, err
		}
	}
	return c.newImage(ctx, g, c.req.Size, c.newTags(imageTags(c.req.Image)), c.fill, lvm.Off)
}

// newImage makes the request's image, in place of what there is of it. What a crash leaves after
// each step:
//
//	created   a volume tagged building, which no VM gets: the same request, or dropImage,
//	          discards it
//	filled    the same
//	complete  the finished image, active on this node; whoever uses it next ends that
//
// The mode is that in which it is left.
func (c *session) newImage(ctx context.Context, g lvm.Group, size int64, tags lvm.Tags, fill filler, mode lvm.Mode) (res Result, err error) {
	if err := c.discardImage(ctx, g); err != nil {
		return res, err
	}
	var steps undo.Stack
	defer func() { err = steps.Unwind(context.WithoutCancel(ctx), err) }()
	v, res, err := c.newVolume(ctx, g, lvm.CreateRequest{Name: c.imageName(), Size: size, Tags: tags}, &steps, fill)
	if err != nil {
		return res, err
	}
	data, err := c.dataTags(ctx, v)
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return res, err
	}
	if _, err := g.Tag(ctx, v.Name, data, lvm.NewTags(lvm.TagBuilding)); err != nil {
		return res, err
	}
	steps.Disarm()
	failpoint.Hit("makeimage.complete")
	_, err = g.Activate(ctx, v.Name, mode)
	failpoint.Hit("makeimage.left")
	return res, err
}

// dropImage removes an image, and its snapshots, or the request's snapshot of it. One that is not there
// is fine: the caller wants it gone.
func (c *session) dropImage(ctx context.Context, g lvm.Group) error {
	if c.req.Snapshot == nil {
		return c.discardImage(ctx, g)
	}
	volumes, image, err := c.restingImage(ctx, g, "remove a snapshot of")
	if err != nil {
		return err
	}
	return c.removeRequested(ctx, g, volumes, func(v lvm.Volume) bool { return v.Name == image.Name })
}

// discardImage is also for what an earlier attempt at the same image left, complete or not, as
// clearTheWay is for disks.
func (c *session) discardImage(ctx context.Context, g lvm.Group) error {
	volumes, err := g.Volumes(ctx)
	if err != nil {
		return err
	}
	for _, v := range volumes {
		switch {
		case c.inQuarantine(v) && v.Tags.Has(imageTags(c.req.Image)...):
			if err := c.discard(ctx, g, v); err != nil {
				return err
			}
			continue
		case v.Name != c.imageName():
			continue
		case !c.req.Image.isTagged(v):
			return c.imageError("remove", fmt.Errorf("it is named as image %d but does not carry its tags (%q): %s", c.req.Image.ID, v.Tags, lvm.RemovalAdvice(g.Name(), v.Name)))
		case v.Tags.Get(lvm.TagVM) != "" || v.Open:
			return c.imageError("remove", fmt.Errorf("%w (tags: %q); if OpenNebula has no such VM any more: tm-clvm audit --repair", lvm.ErrInUse, v.Tags))
		}
		if spared, err := c.spareOlder(v); err != nil {
			return err
		} else if spared {
			continue
		}
		if err := c.refuseClones(volumes, c.req.Image, "remove"); err != nil {
			return err
		}
		if c.req.Op != OpDropImage && c.req.Cache == nil { // another node may just be making that one
			c.log("warn", "volume %s is left over from an earlier attempt (tags: %q): removing it", v.Name, v.Tags)
		}
		if !v.Tags.Has(lvm.TagOurs) { // then whoever finds it in quarantine knows whose it was
			if _, err := g.Tag(ctx, v.Name, imageTags(c.req.Image), nil); err != nil {
				return err
			}
			failpoint.Hit("dropimage.tagged")
		}
		if err := c.discardDisk(ctx, g, volumes, v); err != nil {
			return err
		}
	}
	return nil
}

// spareOlder keeps the volume of an older image of the same number: none is made in its place, and the deletion of the
// one that was refused for it leaves it.
func (c *session) spareOlder(v lvm.Volume) (spared bool, err error) {
	switch {
	case c.req.Cache != nil || !c.isOlder(v):
		return false, nil
	case c.req.Op != OpDropImage:
		return true, c.imageError("create", c.olderError(v, "image"))
	}
	c.log("warn", "%v", c.imageError("leave", c.olderError(v, "image")))
	return true, nil
}

// restingImage is the request's image, which nobody uses, and the report that it was found in. Its
// snapshots, which were taken while a VM used it in place, are all the suite's own.
func (c *session) restingImage(ctx context.Context, g lvm.Group, op string) ([]lvm.Volume, lvm.Volume, error) {
	volumes, err := g.Volumes(ctx)
	if err != nil {
		return nil, lvm.Volume{}, err
	}
	image, err := c.findImage(ctx, g, c.req.Image, op)
	if err == nil && image.Open {
		err = c.imageError(op, fmt.Errorf("%w: something has it open on this node", lvm.ErrInUse))
	}
	if err == nil {
		err = c.refuseClones(volumes, c.req.Image, op)
	}
	if err == nil {
		err = refuseForeignSnapshots(volumes, image)
	}
	return volumes, image, err
}

// sourceImage is the image that a new disk is a copy of, and its volume group. The disk
// becomes at least as large, and is said to hold the same file system.
func (c *session) sourceImage(ctx context.Context) (lvm.Group, lvm.Volume, error) {
	image := c.req.Image
	if c.req.Op == OpMakeImage {
		image = c.req.Source
	}
	g, err := c.open(image.Group)
	if err != nil {
		return nil, lvm.Volume{}, err
	}
	v, err := c.findImage(ctx, g, image, opClone)
	if err != nil {
		return nil, v, err
	}
	c.req.Size, c.req.FSType = max(c.req.Size, v.Size), v.Tags.Get(lvm.TagFSType)
	return g, v, nil
}

// copyImage fills a volume that reads as zeros with an image on the SAN: the data goes from
// the SAN to the SAN through this node.
func (c *session) copyImage(ctx context.Context, v lvm.Volume, res *Result) error {
	g, image, err := c.sourceImage(ctx)
	if err != nil {
		return err
	}
	if err := c.whileRead(ctx, g, image.Name, nil, c.copyTo(ctx, v, res)); err != nil {
		return err
	}
	_, _, err = c.sourceImage(ctx) // a VM may have got it in place meanwhile, and written to it
	return err
}

// copyTo copies the data of an image to a volume that reads as zeros.
func (c *session) copyTo(ctx context.Context, v lvm.Volume, res *Result) func(*os.File, lvm.Volume) error {
	return func(device *os.File, image lvm.Volume) error {
		parts, err := c.dataOf(device, image)
		if err == nil {
			res.Content, err = c.copyDevice(ctx, device, parts, image, v)
		}
		return err
	}
}

// sendImage sends an image's content back.
func (c *session) sendImage(ctx context.Context, g lvm.Group) (res Result, err error) {
	if _, err := c.findImage(ctx, g, c.req.Image, "read"); err != nil {
		return res, err
	}
	err = c.whileRead(ctx, g, c.imageName(), nil, func(_ *os.File, image lvm.Volume) error {
		res = Result{Volume: image.Name, Size: image.Size}
		return c.withPayload(func(out io.Writer) error { return c.send(ctx, out, image, &res) })
	})
	return res, err
}

// copyDevice copies what is not zero in parts of a volume to one that is.
func (c *session) copyDevice(ctx context.Context, from io.ReaderAt, parts []tarmode.Range, source, target lvm.Volume) (written int64, err error) {
	err = c.writeAll(target, func(disk io.WriterAt) error {
		if written, err = tarmode.CopyRanges(ctx, from, parts, disk, c.progress); err != nil {
			return fmt.Errorf("copy volume %s: %w", source.Name, err)
		}
		return nil
	})
	return written, err
}

// whileRead has an image read. Nobody ever writes an image while it is copied, so other nodes may
// read it, too: it is active shared, unless it has snapshots, which LVM does not share. A crash
// leaves it so; whoever reads it next on this node ends that, or the removal of the disk that it was
// read for (leaveRead). What makes the image, if it may not be there yet, keeps others waiting.
func (c *session) whileRead(ctx context.Context, g lvm.Group, name string, create func() error, read func(device *os.File, image lvm.Volume) error) error {
	var device *os.File
	var v lvm.Volume
	err := c.alone(ctx, g, name, func() error {
		if create != nil {
			if err := create(); err != nil {
				return err
			}
		}
		volumes, err := g.Volumes(ctx)
		if err != nil {
			return err
		}
		if v, err = g.Volume(ctx, name); err != nil {
			return err
		}
		if err := c.beginReading(g, name); err != nil {
			return err
		}
		mode := lvm.Shared
		if len(lvm.SnapshotsOf(volumes, v.Name)) > 0 {
			mode = lvm.Exclusive
		}
		if v.Mode == lvm.Off || c.req.SingleWriter && !v.Open { // a reboot may have activated it as it was then
			if v, err = g.Activate(ctx, name, mode); err != nil {
				return err
			}
		}
		failpoint.Hit("clone.active")
		device, err = blockdev.Open(v.Path)
		return err
	})
	if err != nil {
		return err
	}
	err = joinClose(read(device, v), device)
	if leaveErr := c.leaveImage(ctx, g, name); leaveErr != nil && !errors.Is(leaveErr, lvm.ErrNotFound) { // it was evicted
		return errors.Join(err, leaveErr)
	}
	return errors.Join(err, c.endReading())
}

// leaveImage deactivates an image that nobody on this node reads any more.
func (c *session) leaveImage(ctx context.Context, g lvm.Group, name string) error {
	ctx = context.WithoutCancel(ctx)
	return c.alone(ctx, g, name, func() error { return c.leaveOrigin(ctx, g, name, "") })
}

func imageLock(g lvm.Group, name string) string { return path.Join("image", g.Name(), name) }

// alone keeps this node's other agents from activating or deactivating an image.
func (c *session) alone(ctx context.Context, g lvm.Group, name string, do func() error) error {
	return c.aloneWithin(ctx, time.Duration(c.req.Patience)*time.Second, g, name, do)
}

func (c *session) aloneWithin(ctx context.Context, patience time.Duration, g lvm.Group, name string, do func() error) error {
	lock, err := LockVM(ctx, c.Config.LockDir, imageLock(g, name), patience, false)
	if err != nil {
		return err
	}
	return errors.Join(do(), lock.Close())
}
