package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"one-clvm/internal/failpoint"
	"one-clvm/internal/mkfs"
	"one-clvm/internal/undo"
	"one-clvm/lvm"
	"one-clvm/tarmode"
)

// create makes a VM's disk. What a crash leaves after each step:
//
//	created   a volume tagged building: the same request, or remove, discards it
//	filled    the same
//	linked    the same, and a link disk.N in the home, replaced or removed likewise
//	complete  the finished disk
func (c *session) create(ctx context.Context, g lvm.Group) (res Result, err error) {
	if err := c.clearTheWay(ctx, g); err != nil {
		return res, err
	}
	if c.req.Image != nil {
		_, image, err := c.sourceImage(ctx)
		if err != nil {
			return res, err
		}
		if c.req.Content == ContentSnapshot && !c.fitsSnapshot(image) {
			c.req.Content = ContentImage
		}
	}
	var steps undo.Stack
	defer func() { err = steps.Unwind(context.WithoutCancel(ctx), err) }()
	home, err := c.makeHome(&steps)
	if err != nil {
		return res, err
	}
	defer home.close()
	var v lvm.Volume
	if c.req.Content == ContentSnapshot {
		v, res, err = c.snapClone(ctx, g, &steps)
	} else {
		v, res, err = c.newVolume(ctx, g, lvm.CreateRequest{Name: c.diskName(), Size: c.req.Size, Tags: c.newTags(c.diskTags())}, &steps, c.fillDisk)
	}
	if err != nil {
		return res, err
	}
	if c.req.Hold {
		steps.Disarm()
		return res, nil
	}
	return res, c.complete(ctx, g, home, v, &steps)
}

func (c *session) diskName() string {
	return lvm.DiskName(c.Config.Prefix, c.req.VM, c.req.Disk).String()
}

func (c *session) diskTags() lvm.Tags { return lvm.DiskTags(c.req.VM, c.req.Disk, c.req.DS) }

// complete makes a volume that has its content the VM's disk.
func (c *session) complete(ctx context.Context, g lvm.Group, home *home, v lvm.Volume, steps *undo.Stack) error {
	steps.Push("remove link "+c.diskLink(), func(context.Context) error { return home.remove(c.diskLink()) })
	if err := c.hand(home, v); err != nil {
		return err
	}
	failpoint.Hit("create.linked")
	if err := ctx.Err(); err != nil {
		return err
	}
	if _, err := g.Tag(ctx, v.Name, nil, lvm.NewTags(lvm.TagBuilding)); err != nil {
		return err
	}
	steps.Disarm()
	failpoint.Hit("create.complete")
	return nil
}

// filler gives a volume that reads as zeros its content.
type filler func(ctx context.Context, v lvm.Volume, res *Result) error

// newVolume makes a volume that reads as zeros, and fills it: a disk, what is to replace one, or an image.
func (c *session) newVolume(ctx context.Context, g lvm.Group, q lvm.CreateRequest, steps *undo.Stack, fill filler) (v lvm.Volume, res Result, err error) {
	var before lvm.GroupInfo
	err = c.step("create volume "+g.Name()+"/"+q.Name, func() error {
		v, err = c.withRoom(ctx, g, q.Size, func() (lvm.Volume, error) {
			if before, err = g.Info(ctx); err != nil {
				return v, err
			}
			return g.Create(ctx, q)
		})
		return err
	})
	if err != nil {
		return v, res, err
	}
	steps.Push("remove volume "+q.Name, func(ctx context.Context) error { return c.discard(ctx, g, v) })
	failpoint.Hit("create.created")
	if q.Tags.Get(lvm.TagImage) != "" {
		c.data = lvm.NewDataMap(v.Size)
	}
	res = Result{Volume: v.Name, Path: v.Path, Size: v.Size}
	started := time.Now()
	if err := c.step("zero "+v.Name, func() error { return c.zero(ctx, g, v, before, &res) }); err != nil {
		return v, res, err
	}
	res.Zeroing = time.Since(started)
	failpoint.Hit("create.zeroed")
	if err := fill(ctx, v, &res); err != nil {
		return v, res, err
	}
	failpoint.Hit("create.filled")
	return v, res, ctx.Err()
}

// newTags are those of a new volume: its owner's, and what it is to become.
func (c *session) newTags(owner lvm.Tags) lvm.Tags {
	tags := owner.With(lvm.TagBuilding, lvm.TagOp+"="+c.req.Operation)
	if c.req.FSType != "" {
		tags = tags.With(lvm.TagFSType + "=" + c.req.FSType)
	}
	if c.req.Cache != nil {
		tags = tags.With(c.req.Cache.tag())
	}
	if !c.req.Since.IsZero() {
		tags = tags.With(c.sinceTag())
	}
	return tags
}

// clearTheWay discards what an earlier, failed attempt at the same disk left. oned
// repeats a whole prolog after a failure, so a complete disk is replaced, too, unless
// it is in use, parked, or not one of ours.
func (c *session) clearTheWay(ctx context.Context, g lvm.Group) error {
	volumes, err := g.Volumes(ctx)
	if err != nil {
		return err
	}
	name := c.diskName()
	for _, v := range volumes {
		switch {
		case v.Name == name && !v.Tags.Has(lvm.TagOurs, lvm.KeyTag(lvm.TagVM, c.req.VM), lvm.KeyTag(lvm.TagDisk, c.req.Disk)):
			return &lvm.Error{Op: "create", Group: g.Name(), Volume: name, Err: fmt.Errorf("%w and was not made by this suite (tags: %q): rename it with lvrename, or, %s", lvm.ErrExists, v.Tags, lvm.RemovalAdvice(g.Name(), name))}
		case c.isLent(v) && (c.req.Op != OpLink || v.Name != c.imageName()):
			return &lvm.Error{Op: "create", Group: g.Name(), Volume: v.Name, Err: fmt.Errorf("%w: the VM uses this image in place as disk %d", lvm.ErrExists, c.req.Disk)}
		case !c.isDisk(v) || v.IsSnapshot(): // they go with their disks
			continue
		case c.inQuarantine(v):
			if err := c.discard(ctx, g, v); err != nil {
				return err
			}
			continue
		case c.isOlder(v):
			return &lvm.Error{Op: "create", Group: g.Name(), Volume: v.Name, Err: c.olderError(v, "VM")}
		case c.req.Keep && !v.Tags.Has(lvm.TagBuilding) && !v.Tags.Has(lvm.TagQuarantine):
			return &lvm.Error{Op: "create", Group: g.Name(), Volume: v.Name, Err: fmt.Errorf("%w: it is the disk, and complete", lvm.ErrExists)}
		case v.Tags.Has(lvm.TagParked) && !c.req.Anew:
			return &lvm.Error{Op: "create", Group: g.Name(), Volume: v.Name, Err: fmt.Errorf("%w: it is the parked disk of stopped VM %d", lvm.ErrExists, c.req.VM)}
		case v.Open:
			return &lvm.Error{Op: "create", Group: g.Name(), Volume: v.Name, Err: fmt.Errorf("%w: VM %d runs on it, or something else has it open on this node", lvm.ErrInUse, c.req.VM)}
		}
		c.log("warn", "volume %s is left over from an earlier attempt (tags: %q): removing it", v.Name, v.Tags)
		if err := c.discardDisk(ctx, g, volumes, v); err != nil {
			return err
		}
	}
	return nil
}

func (c *session) sinceTag() string { return fmt.Sprintf("%s=%d", lvm.TagSince, c.req.Since.Unix()) }

// isOlder says whether a finished volume is of another VM or image than that of the request, which had the same number
// before OpenNebula's database was restored or made anew. Volumes of the first release, and of other drivers, do not
// tell since when OpenNebula has their owner: those were there long before.
func (c *session) isOlder(v lvm.Volume) bool {
	switch {
	case c.req.Since.IsZero() || v.Tags.Has(lvm.TagBuilding) || v.Tags.Has(lvm.TagQuarantine):
		return false
	case v.Tags.Get(lvm.TagSince) != "":
		return !v.Tags.Has(c.sinceTag())
	}
	const skew = 5 * time.Minute // of the clocks that tell both times
	return !v.Created.IsZero() && v.Created.Before(c.req.Since.Add(-skew))
}

func (c *session) olderError(v lvm.Volume, what string) error {
	return fmt.Errorf("%w: it was made on %s, before OpenNebula had this %s, which has the number of an older one: was its database restored, or made anew? Each new %[3]s takes the next number; whose volumes are left shows tm-clvm audit",
		lvm.ErrExists, v.Created.UTC().Format(time.DateTime), what)
}

// fill gives a new volume the request's content and makes sure that it is on stable storage.
func (c *session) fill(ctx context.Context, v lvm.Volume, res *Result) error {
	if err := c.want(); err != nil {
		return err
	}
	hasFS := c.req.Content == ContentFS || c.req.Content == ContentTar
	if hasFS {
		if err := c.step(fmt.Sprintf("make %s on %s", c.req.FSType, v.Name), func() error { return c.format(ctx, v) }); err != nil {
			return err
		}
		failpoint.Hit("create.formatted")
	}
	err := c.step("fill "+v.Name, func() error {
		switch c.req.Content {
		case ContentTar:
			return c.unpack(ctx, v, res)
		case ContentDisk, ContentExtents:
			return c.writeDisk(ctx, v, res)
		case ContentImage:
			return c.copyImage(ctx, v, res)
		}
		return nil
	})
	if err != nil || !hasFS {
		return err
	}
	return write(v, func(*os.File) error { return nil }) // what mkfs, and the kernel's file system, have written
}

// format makes the request's file system. It gets a UUID of its own where another disk of the same image is on
// this node, and has that.
func (c *session) format(ctx context.Context, v lvm.Volume) error {
	fs := mkfs.Spec{Type: c.req.FSType, UUID: c.req.FSUUID, Label: c.req.FSLabel, Defaults: c.req.FSDefaults, Device: v.Path, Zeroed: c.policy() != WipeOff}
	err := mkfs.Make(ctx, c.Runner, fs)
	if !errors.Is(err, mkfs.ErrUUIDInUse) {
		return err
	}
	c.log("warn", "the %s of volume %s gets a new UUID: another disk on this node has %s; have the guest find it by its label or device", fs.Type, v.Name, fs.UUID)
	fs.UUID = ""
	return mkfs.Make(ctx, c.Runner, fs)
}

// writeDisk writes a raw disk onto a volume that reads as zeros.
func (c *session) writeDisk(ctx context.Context, v lvm.Volume, res *Result) error {
	return c.writeAll(v, func(disk io.WriterAt) (err error) {
		if c.req.Content == ContentExtents {
			_, res.Content, err = tarmode.ReceiveExtents(ctx, c.payload, disk, v.Size, c.progress)
		} else {
			err = c.writeStream(ctx, disk, v, res)
		}
		if err != nil {
			return err
		}
		return c.drain()
	})
}

func (c *session) writeStream(ctx context.Context, to io.WriterAt, v lvm.Volume, res *Result) (err error) {
	plain, err := tarmode.Decompress(c.payload, c.req.Mode)
	if err != nil {
		return err
	}
	defer func() { err = joinClose(err, plain) }()
	disk := tarmode.Gunzipped(plain, func() { // as OpenWrt's images have it
		c.log("warn", "behind the compressed disk there is something else, which is left out")
	})
	_, res.Content, err = tarmode.CopySparse(ctx, disk, to, v.Size, c.progress)
	return err
}

// drain reads the payload to its trailer: only then is the content known to be whole.
func (c *session) drain() error {
	_, err := io.Copy(io.Discard, c.payload)
	return err
}

// glance reads a little of the payload after a failure, for a failure of the stream that
// led to it. The front-end hears of it without having to send the rest.
func (c *session) glance() error {
	_, err := io.CopyN(io.Discard, c.payload, 4*dataChunk)
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
