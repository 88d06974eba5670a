package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"

	"github.com/dustin/go-humanize"

	"one-clvm/internal/failpoint"
	"one-clvm/lvm"
)

// LVM adds extents to a volume with their old content, so RESIZE zeroes them afterwards. No guest may
// use the new space in between, whichever VMM driver starts the VM. A running hypervisor keeps the old
// size until OpenNebula reports a successful RESIZE. A starting hypervisor opens the link disk.N.
// RESIZE therefore removes the link first, and restores it when the new space is zero.

// extend grows a disk and zeroes the new space. The guest grows its own file system.
//
// A crash leaves one of these states, and finishExtend continues from each:
//
//	extend.tagged    the old size, with the tags unzeroed and unlinked
//	extend.unlinked  the same without the link
//	extend.extended  the new size without the link; the space from unzeroed on may hold old data
//	wipe.noted       the same with a higher offset, and finally with unzeroed equal to the size
//	extend.linked    a usable disk that still has the tags
//	extend.zeroed    the finished disk
func (c *session) extend(ctx context.Context, g lvm.Group) (Result, error) {
	volumes, v, err := c.oneDisk(ctx, g)
	if err != nil {
		return Result{}, err
	}
	if err := refuseClone(v, "extend", "it has the size of its image for good"); err != nil {
		return Result{}, err
	}
	if volumes, err = c.withoutTemporary(ctx, g, volumes, v.Name); err != nil {
		return Result{}, err
	}
	if len(extendTags(v)) > 0 {
		if v, err = c.resumeExtend(ctx, g, v); err != nil {
			return Result{}, err
		}
	}
	info, err := g.Info(ctx)
	if err != nil {
		return Result{}, err
	}
	switch size := lvm.RoundUp(c.req.Size, info.ExtentSize); {
	case size < v.Size: // oned has an outdated size, for example after SNAP_REVERT
		c.log("warn", "volume %s has %s already, more than the %s that are asked for, and stays so", v.Name, humanize.IBytes(uint64(v.Size)), humanize.IBytes(uint64(c.req.Size)))
		return Result{Volume: v.Name, Path: v.Path, Size: v.Size}, nil
	case size > v.Size:
		if found := lvm.SnapshotsOf(volumes, v.Name); v.Open && len(found) > 0 {
			return Result{}, &lvm.Error{Op: "extend", Group: g.Name(), Volume: v.Name, Err: fmt.Errorf("%w, and LVM cannot extend it while VM %d runs: delete %s first, or power the VM off", lvm.ErrSnapshots, c.req.VM, found[0].Name)}
		}
		if v, err = c.addSpace(ctx, g, v, size); err != nil {
			return Result{}, err
		}
	}
	res := Result{Volume: v.Name, Path: v.Path, Size: v.Size}
	switch {
	case v.Mode == lvm.Off:
		return res, nil
	case v.Tags.Has(lvm.TagParked): // a crash left the volume active
		return res, deactivate(ctx, g, v.Name)
	}
	return res, c.relink(v)
}

// addSpace extends v to size bytes and zeroes the new space while the link is removed. It returns the
// extended volume.
func (c *session) addSpace(ctx context.Context, g lvm.Group, v lvm.Volume, size int64) (lvm.Volume, error) {
	tags := lvm.NewTags(fmt.Sprintf("%s=%d", lvm.TagUnzeroed, v.Size), fmt.Sprintf("%s=%d", lvm.TagUnlinked, size))
	v, err := g.Tag(ctx, v.Name, tags, nil)
	if err != nil {
		return v, err
	}
	failpoint.Hit("extend.tagged")
	if err := c.inHome(func(h *home) error { return h.remove(linkName(v)) }); err != nil {
		return v, errors.Join(err, c.undoExtend(context.WithoutCancel(ctx), g, v))
	}
	failpoint.Hit("extend.unlinked")
	var before lvm.GroupInfo
	extended, err := c.withRoom(ctx, g, size-v.Size, func() (lvm.Volume, error) {
		if before, err = g.Info(ctx); err != nil {
			return v, err
		}
		return g.Extend(ctx, v.Name, size)
	})
	if err != nil && !errors.Is(err, lvm.ErrUnknownOutcome) {
		err = errors.Join(err, c.undoExtend(context.WithoutCancel(ctx), g, v))
	}
	if err != nil {
		return v, err
	}
	failpoint.Hit("extend.extended")
	if err := c.zeroNewSpace(ctx, g, extended, before); err != nil {
		return v, fmt.Errorf("%w; VM %d cannot start until the new space is zero: fix the cause and repeat the RESIZE", err, c.req.VM)
	}
	return extended, nil
}

// undoExtend restores the link and removes the tags of a failed RESIZE, unless LVM has added the space.
func (c *session) undoExtend(ctx context.Context, g lvm.Group, before lvm.Volume) error {
	v, err := g.Volume(ctx, before.Name)
	if err != nil || v.Size != before.Size {
		return err
	}
	return c.releaseExtended(ctx, g, v)
}

// finishExtend finishes an interrupted RESIZE of v before a driver action reads the disk or gives it to a VM.
// Only RESIZE itself finishes a disk that is in use. Other actions refuse such a disk, except for an
// activation, which changes nothing for the running VM.
func (c *session) finishExtend(ctx context.Context, g lvm.Group, v lvm.Volume) error {
	inUse := v.Open || v.Mode == lvm.Shared
	switch {
	case v.Tags.Get(lvm.TagUnzeroed) == "", c.req.Op == OpExtend, inUse && (c.req.Op == OpActivate || !isHalfExtended(v)):
		return nil
	case inUse:
		return c.halfExtended(v)
	}
	_, err := c.resumeExtend(ctx, g, v)
	return err
}

// resumeExtend continues an interrupted RESIZE and returns the finished volume. It writes to the new space
// only if no guest can have used that space.
func (c *session) resumeExtend(ctx context.Context, g lvm.Group, v lvm.Volume) (lvm.Volume, error) {
	exposed, err := c.isNewSpaceExposed(v)
	switch {
	case err != nil:
	case !isHalfExtended(v):
		err = c.releaseExtended(ctx, g, v)
	case exposed:
		err = c.checkNewSpace(ctx, g, v)
	default:
		err = c.zeroNewSpace(ctx, g, v, lvm.GroupInfo{})
	}
	if err != nil {
		return v, err
	}
	return g.Volume(ctx, v.Name)
}

// isNewSpaceExposed reports whether a VM can have started with v since RESIZE extended it. That is the case
// if the release that began the RESIZE kept the link, or if an operator has restored the link.
func (c *session) isNewSpaceExposed(v lvm.Volume) (exposed bool, err error) {
	if !IsUnlinked(v) {
		return true, nil
	}
	err = c.inHome(func(h *home) error {
		_, err := h.dir.Readlink(linkName(v))
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		exposed = true
		return err
	})
	return exposed, err
}

// checkNewSpace finishes the RESIZE of v if all of the new space reads as zeros. Otherwise the operator must
// decide, because the guest's data cannot be distinguished from the data of a former tenant.
func (c *session) checkNewSpace(ctx context.Context, g lvm.Group, v lvm.Volume) error {
	offset, err := unzeroedOffset(v)
	if err != nil {
		return err
	}
	err = c.whileOn(ctx, g, v, func(v lvm.Volume) error {
		err := c.step("check the new space of "+v.Name, func() error {
			return lvm.VerifyAllZero(ctx, v.Path, offset, v.Size-offset, c.progress)
		})
		if err != nil {
			return err
		}
		return c.releaseExtended(ctx, g, v)
	})
	if !errors.Is(err, lvm.ErrNotZero) {
		return err
	}
	return &lvm.Error{Op: string(c.req.Op), Group: v.Group, Volume: v.Name, Err: fmt.Errorf(
		`an interrupted RESIZE left data in the new space, which may belong to the guest or to a former tenant (%w); `+
			`if the VM has been started since that RESIZE, keep the data with "lvchange --deltag %[2]s=%[3]d %[4]s/%[5]s"; `+
			`otherwise erase it with "lvchange -aey %[4]s/%[5]s && blkdiscard --zeroout --offset %[3]d %[6]s"; then repeat the RESIZE`,
		err, lvm.TagUnzeroed, offset, v.Group, v.Name, v.Path)}
}

// zeroNewSpace zeroes the space that RESIZE added to v and releases the disk. before is the state of the VG
// before the extension, or the zero value if an earlier request added the space.
func (c *session) zeroNewSpace(ctx context.Context, g lvm.Group, v lvm.Volume, before lvm.GroupInfo) error {
	offset, err := unzeroedOffset(v)
	if err != nil {
		return err
	}
	return c.whileOn(ctx, g, v, func(v lvm.Volume) error {
		if err := c.step("zero the new space of "+v.Name, func() error { return c.zeroRange(ctx, g, &v, offset, before) }); err != nil {
			return err
		}
		// A guest may write as soon as the link is back, so the tag must first record that nothing is left to zero.
		if err := noteZeroed(ctx, g, &v, lvm.TagUnzeroed, v.Size, nil); err != nil {
			return err
		}
		return c.releaseExtended(ctx, g, v)
	})
}

// zeroRange zeroes v from offset to the end. It records its progress in the tag unzeroed, so that a start
// that the cluster manager times out gets further on the next attempt.
func (c *session) zeroRange(ctx context.Context, g lvm.Group, v *lvm.Volume, offset int64, before lvm.GroupInfo) error {
	device, err := os.OpenFile(v.Path, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("zero volume %s: %w", v.Name, err)
	}
	clean, err := c.isClean(ctx, g, before, device, offset, v.Size-offset)
	if err == nil && !clean {
		_, err = c.zeroNew(ctx, device, *v, offset, func(at int64) error {
			if at == v.Size {
				return nil // the caller records the end
			}
			return noteZeroed(ctx, g, v, lvm.TagUnzeroed, at, nil)
		})
	}
	return joinClose(err, device)
}

// releaseExtended restores the link to v, if this node has the VM directory, and removes the tags of RESIZE.
func (c *session) releaseExtended(ctx context.Context, g lvm.Group, v lvm.Volume) error {
	if err := c.inHome(func(h *home) error { return h.link(linkName(v), v.Path) }); err != nil {
		return err
	}
	failpoint.Hit("extend.linked")
	_, err := g.Tag(ctx, v.Name, nil, extendTags(v))
	failpoint.Hit("extend.zeroed")
	return err
}

// IsUnlinked reports whether RESIZE has removed the link to v because the new space is not zero yet.
// The link must not be restored until the RESIZE is finished.
func IsUnlinked(v lvm.Volume) bool {
	return isHalfExtended(v) && v.Tags.Get(lvm.TagUnlinked) == strconv.FormatInt(v.Size, 10)
}

// isHalfExtended reports whether v has new space that is not known to be zero.
func isHalfExtended(v lvm.Volume) bool {
	from := v.Tags.Get(lvm.TagUnzeroed)
	return from != "" && from != strconv.FormatInt(v.Size, 10)
}

// halfExtended returns the error for a driver action that cannot use v until its RESIZE is finished.
func (c *session) halfExtended(v lvm.Volume) error {
	return &lvm.Error{Op: string(c.req.Op), Group: v.Group, Volume: v.Name, Err: fmt.Errorf("it was extended, and from byte %s on it may show old data: RESIZE it again", v.Tags.Get(lvm.TagUnzeroed))}
}

// extendTags returns the tags that RESIZE has set on v.
func extendTags(v lvm.Volume) lvm.Tags { return v.Tags.Of(lvm.TagUnzeroed, lvm.TagUnlinked) }

// unzeroedOffset returns the first byte of v that is not known to be zero.
func unzeroedOffset(v lvm.Volume) (int64, error) {
	from := v.Tags.Get(lvm.TagUnzeroed)
	offset, err := strconv.ParseInt(from, 10, 64)
	if err != nil || offset < 0 || offset > v.Size {
		return 0, fmt.Errorf("invalid tag %s=%s on volume %s: the value must be an offset between 0 and %d", lvm.TagUnzeroed, from, v.Name, v.Size)
	}
	return offset, nil
}
