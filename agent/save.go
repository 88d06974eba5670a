package agent

import (
	"context"
	"errors"
	"fmt"
	"io"

	"one-clvm/internal/blockdev"
	"one-clvm/internal/clock"
	"one-clvm/internal/mkfs"
	"one-clvm/lvm"
	"one-clvm/tarmode"
)

// save sends a disk's content back, or that of one of its snapshots. The volume is left as it was found:
// active or not. A crash leaves one that was not active so, and of a disk in use perhaps a temporary
// snapshot.
func (c *session) save(ctx context.Context, g lvm.Group) (res Result, err error) {
	volumes, disk, err := c.oneDisk(ctx, g)
	if err != nil {
		return res, err
	}
	err = c.takeContent(ctx, g, volumes, disk, func(v lvm.Volume) error {
		res = Result{Volume: v.Name, Size: v.Size}
		err := c.withPayload(func(out io.Writer) error {
			return c.whileStill(ctx, g, v, func(source lvm.Volume) error { return c.send(ctx, out, source, &res) })
		})
		if err == nil && c.req.Remove {
			err = c.awaitReceiver(ctx)
		}
		return err
	})
	return res, err
}

// takeContent has the request's disk, or its snapshot of it, read, and then removes the disk if it is to
// go with its content. A VM that runs on such a one is refused before anything is copied.
func (c *session) takeContent(ctx context.Context, g lvm.Group, volumes []lvm.Volume, disk lvm.Volume, read func(source lvm.Volume) error) error {
	if c.req.Snapshot != nil {
		return c.whileReadable(ctx, g, volumes, disk, read)
	}
	if c.req.Remove {
		if err := released(ctx, g, &disk, string(c.req.Op), fmt.Sprintf("VM %d still runs on it, or something else has it open on this node: end that first", c.req.VM)); err != nil {
			return err
		}
	}
	volumes, err := c.withoutTemporary(ctx, g, volumes, disk.Name)
	if err != nil {
		return err
	}
	if err := c.whileOn(ctx, g, disk, read); err != nil || !c.req.Remove {
		return err
	}
	if err := c.discardDisk(ctx, g, volumes, disk); err != nil {
		return err
	}
	return c.removeLinks()
}

// whileReadable has the request's snapshot of a disk read.
func (c *session) whileReadable(ctx context.Context, g lvm.Group, volumes []lvm.Volume, disk lvm.Volume, read func(snapshot lvm.Volume) error) error {
	snapshot, err := c.findSnapshot(g, volumes, disk)
	if err != nil {
		return err
	}
	return c.whileActive(ctx, g, disk, func(lvm.Volume) error {
		v, err := g.Volume(ctx, snapshot.Name) // whether it is valid is known only now
		if err == nil {
			err = readable(v)
		}
		if err != nil {
			return err
		}
		return read(v)
	})
}

// awaitReceiver waits until the other end has the content on stable storage under
// its final name; only then may the volume go.
func (c *session) awaitReceiver(ctx context.Context) error {
	select {
	case <-c.acks:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the receiver did not confirm, volume kept: %w", context.Cause(ctx))
	}
}

// withPayload calls write to produce the payload for the front-end. It sends the trailer only if write succeeds,
// because the front-end publishes the image as soon as the trailer arrives.
func (c *session) withPayload(write func(out io.Writer) error) error {
	out := newPayloadWriter(c.frames, c.peer, c.peer.Packed)
	if err := write(out); err != nil {
		return errors.Join(err, out.drain())
	}
	return out.close()
}

// send announces the mode in which a volume is saved, and writes the volume's content to out.
func (c *session) send(ctx context.Context, out io.Writer, v lvm.Volume, res *Result) error {
	fstype := v.Tags.Get(lvm.TagFSType)
	mode, why := saveMode(c.req.Mode, fstype, c.Config.ReadGuestFS, v.Open || v.Mode == lvm.Shared || v.Tags.Has(tagLive))
	if mode.Tar() {
		unmounted, err := isUnmounted(ctx, c.Runner, fstype, v)
		if err != nil {
			return err
		}
		if !unmounted {
			mode, _ = saveMode(c.req.Mode, fstype, c.Config.ReadGuestFS, true)
			why = "its file system was not cleanly unmounted, and a tar would lack what is only in its journal"
		}
	}
	if why != "" {
		c.log("warn", "saving %s as %s, not %s: %s", v.Name, mode, c.req.Mode, why)
	}
	start := Start{Mode: mode, Extents: mode == tarmode.RAW, Size: v.Size, FSType: fstype}
	if err := c.frames.writeJSON(frameStart, start); err != nil {
		return fmt.Errorf("start of the stream: %w", err)
	}
	if err := c.step(fmt.Sprintf("save %s as %s", v.Name, mode), func() error { return c.sendAs(ctx, out, v, mode, res) }); err != nil {
		return fmt.Errorf("save volume %s as %s: %w", v.Name, mode, err)
	}
	return nil
}

// saveMode decides what a disk can be saved as: a tar only of a file system that the
// suite made, that nobody has open, and that the administrator lets this node read.
// why is empty where the wish is granted.
func saveMode(want tarmode.Mode, fstype string, readGuestFS, open bool) (mode tarmode.Mode, why string) {
	if !want.Tar() {
		return want, ""
	}
	asDisk := tarmode.GZIP
	if want == tarmode.TZST {
		asDisk = tarmode.ZSTD
	}
	switch {
	case !mkfs.Types[fstype].POSIX:
		return asDisk, "it holds no file system that this suite made"
	case open:
		return asDisk, "it is, or was, in use"
	case !readGuestFS:
		return asDisk, "reading a guest's file system is not allowed on this node (READ_GUEST_FS in agent.conf)"
	}
	return want, ""
}

func (c *session) sendAs(ctx context.Context, out io.Writer, v lvm.Volume, mode tarmode.Mode, res *Result) error {
	if mode.Tar() {
		return c.pack(ctx, out, v, mode, res)
	}
	device, err := blockdev.Open(v.Path)
	if err != nil {
		return err
	}
	defer device.Close() // only read
	if mode == tarmode.RAW {
		res.Content, err = tarmode.SendExtents(ctx, out, device, v.Size, c.progress)
		return err
	}
	packed, err := tarmode.NewCompressor(out, mode.Compression(), c.req.Level)
	if err != nil {
		return err
	}
	res.Content, err = copyBy(diskPart, packed, &reader{ctx: ctx, r: io.LimitReader(device, v.Size), progress: c.progress})
	return joinClose(err, packed)
}

// diskPart is how much of a disk is read at a time, bytes: a SAN takes a while for each answer.
const diskPart = 1 << 20

// reader counts and stops when its context ends.
type reader struct {
	ctx      context.Context
	r        io.Reader
	n        int64
	progress func(int64)
	pace     *clock.Pace
}

func (r *reader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, context.Cause(r.ctx)
	}
	n, err := r.r.Read(p)
	r.n += int64(n)
	r.progress(r.n)
	if err == nil {
		err = r.pace.Wait(r.ctx, r.n)
	}
	return n, err
}
