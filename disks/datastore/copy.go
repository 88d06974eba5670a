package datastore

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"

	"github.com/dustin/go-humanize"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/disks/steps"
	"one-clvm/internal/diskimage"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
	"one-clvm/tarmode/imagestream"
)

// planCopy makes an image of what its PATH names.
func (d *Driver) planCopy(ctx context.Context, c *call) ([]steps.Step, error) {
	if d.Config.IsShared(c.Image.Path) {
		return d.planUseShared(ctx, c)
	}
	if err := c.refuseFiles(); err != nil {
		return nil, err
	}
	switch scheme(c.Image.Path) {
	case "lvm":
		return d.planCopyDisk(ctx, c)
	case "vol":
		return d.planCopyImage(ctx, c)
	case "rsync", "restic":
		return d.planCopyBackup(ctx, c)
	}
	what := fmt.Sprintf("make image %d of %s", c.Image.ID, c.Image.Path)
	return []steps.Step{{What: what, Here: func(ctx context.Context) error {
		file, err := d.openSource(ctx, c)
		if err != nil {
			return err
		}
		return errors.Join(d.copyFile(ctx, c, file, c.Image), file.Close())
	}}}, nil
}

// refuseFiles: kernels, ramdisks and files of the context are read as files, and never as volumes.
func (c *call) refuseFiles() error {
	if c.Datastore.Type != opennebula.DatastoreFile {
		return nil
	}
	return fmt.Errorf("%w: %s is for kernels, ramdisks and files, which VMs cannot have as volumes: give it DS_MAD=fs (onedatastore update %d)", ErrRefused, c.Datastore.Origin(), c.Datastore.ID)
}

// copyFile makes the image of a file. Whether that is an archive, a disk in a format or a raw one is what
// the record says; where it says nothing, the file tells: it is the user's own, and what comes of it is a
// raw disk that is never looked at again.
func (d *Driver) copyFile(ctx context.Context, c *call, file *os.File, record *opennebula.Image) error {
	mode, err := steps.RecordedMode(record)
	if err != nil {
		return err
	}
	if mode.Tar() {
		return d.copyArchive(ctx, c, file, mode, record)
	}
	return d.importDisk(ctx, c, file, mode, record)
}

// whole sends all of a file.
func whole(file *os.File) func(context.Context, io.Writer) error {
	return func(_ context.Context, w io.Writer) error {
		return steps.SendFile(w, steps.ImageFile{File: file, Once: true})
	}
}

func (d *Driver) make(ctx context.Context, c *call, q agent.Request, write func(context.Context, io.Writer) error) error {
	limit, err := c.bandwidth()
	if err != nil {
		return err
	}
	host, err := d.node(ctx, c)
	if err != nil {
		return err
	}
	return d.Step(ctx, steps.Step{
		What: fmt.Sprintf("make image %d, %s in %s", c.Image.ID, humanize.IBytes(uint64(q.Size)), q.Group), Host: host, Request: q,
		Transfer: func(ctx context.Context) (agent.Transfer, error) {
			return agent.Transfer{Send: func(w io.Writer) error { return write(ctx, limited(ctx, w, limit)) }}, nil
		},
		Then: func(res agent.Result) error {
			if err := d.recordDriver(ctx, c); err != nil {
				return err
			}
			return d.tell(c.source())(res)
		},
	})
}

// recordDriver corrects what libvirt is told of each VM's disk, up to OpenNebula 5.12: that of a QCOW2 file is
// raw by now.
func (d *Driver) recordDriver(ctx context.Context, c *call) error {
	if driver := c.Image.Template["DRIVER"]; driver == "" || strings.EqualFold(driver, "raw") {
		return nil
	}
	if err := d.Records.UpdateImage(ctx, c.Image.ID, []opennebula.Attribute{{Name: "DRIVER", Value: "raw"}}); err != nil {
		return fmt.Errorf("record that the disks of image %d are raw: %w; make it without DRIVER", c.Image.ID, err)
	}
	return nil
}

// ofFiles are the file systems that keep what an archive tells of its files.
var ofFiles = []string{"ext2", "ext3", "ext4", "xfs", "btrfs"}

// copyArchive keeps an archive as a file on the front-end, or has it unpacked into a volume. What no
// VM could be made of is refused here, and not at each deployment.
func (d *Driver) copyArchive(ctx context.Context, c *call, file *os.File, mode tarmode.Mode, record *opennebula.Image) error {
	fstype, err := cxmrc.FSType("", record.FSType, c.cfg.String("DEFAULT_FSTYPE"), ofFiles)
	if err != nil {
		return fmt.Errorf("FSTYPE of the image: %w", err)
	}
	archive, err := d.readable(ctx, c, file)
	if err != nil {
		return err
	}
	if archive != file {
		defer archive.Close() // only read
	}
	if err := inspect(archive, mode, c.Image.Type == opennebula.ImageOS); err != nil {
		return tarmode.NameArchive(err, c.Image.Path)
	}
	q := c.request(agent.OpMakeImage)
	q.Content, q.Mode, q.FSType, q.FSDefaults = agent.ContentTar, mode, fstype, record.DefaultFeatures
	if err := d.Identify(&q, archive); err != nil {
		return fmt.Errorf("image file: %w", err)
	}
	unpacks, err := c.unpacks()
	if err != nil {
		return err
	}
	if q.Size, err = c.size(record.Template["SIZE"], 0); err != nil {
		return err
	}
	if !unpacks {
		return d.keepArchive(ctx, c, archive, mode, record)
	}
	return d.make(ctx, c, q, whole(archive))
}

// inspect reads an archive as each deployment will. What is none is not called a damaged one.
func inspect(archive *os.File, mode tarmode.Mode, boots bool) error {
	plain, err := tarmode.Decompress(io.NewSectionReader(archive, 0, math.MaxInt64), mode)
	if err != nil {
		return err
	}
	buffered := bufio.NewReaderSize(plain, diskimage.HeadSize)
	head, _ := buffered.Peek(diskimage.HeadSize) // an error of it comes again
	format, what := diskimage.Sniff(head), diskimage.Misfit(head)
	err = errors.Join(tarmode.Inspect(buffered, boots), plain.Close())
	if err == nil || diskimage.IsTar(head) {
		return err
	}
	if format != "" {
		what = "it is a disk in the format " + format.String()
	}
	return fmt.Errorf("%w: it is taken for an archive by MODE or FSTYPE in its template, which a disk must not have: %s", err, cmp.Or(what, "it does not begin like one"))
}

// readable is an archive that the nodes can read: the file itself, or the plain tar of one
// that is compressed with xz.
func (d *Driver) readable(ctx context.Context, c *call, file *os.File) (*os.File, error) {
	if compressed, err := tarmode.SniffFile(file); err != nil || compressed != tarmode.Xz {
		return file, err
	}
	plain, err := d.openContent(ctx, c, readFromStart(file), imagestream.Options{KeepOVA: true})
	if err != nil {
		return nil, err
	}
	archive, err := d.spool(ctx, c, plain)
	return archive, errors.Join(err, plain.Close())
}

func (c *call) unpacks() (bool, error) {
	text := c.Image.Template["UNPACK"]
	if text == "" {
		return c.cfg.Bool("UNPACK"), nil
	}
	unpacks, err := cxmrc.ParseBool(text)
	if err != nil {
		return false, fmt.Errorf("UNPACK of the image: %w", err)
	}
	return unpacks, nil
}
