package datastore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"one-clvm/agent"
	"one-clvm/disks/steps"
	"one-clvm/internal/diskimage"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
	"one-clvm/tarmode/imagestream"
)

// diskImport creates an image from a file that holds a disk.
type diskImport struct {
	*Driver
	call    *call
	file    *os.File
	options imagestream.Options
	// format is the format that the record specifies. It is valid only if specified is true.
	format    diskimage.Format
	specified bool
}

// importDisk creates the image from a disk file, which may be compressed or in an OVA. record describes the file.
func (d *Driver) importDisk(ctx context.Context, c *call, file *os.File, mode tarmode.Mode, record *opennebula.Image) error {
	i := &diskImport{Driver: d, call: c, file: file}
	i.format, i.specified = getSpecifiedFormat(record)
	var warned sync.Once // the file may be read several times
	i.options = imagestream.Options{
		KeepCompression: mode == tarmode.RAW || c.keepsCompression(), KeepOVA: i.specified && i.format == "",
		Warn: func(message string) { warned.Do(func() { d.Report.Warn("%s", message) }) },
	}
	content, err := d.openContent(ctx, c, readFromStart(file), i.options)
	if err != nil {
		return err
	}
	return errors.Join(i.importContent(ctx, content), content.Close())
}

// getSpecifiedFormat returns the format that a record specifies for its file. For a new image, neither DRIVER nor a MODE
// other than RAW specifies a format: up to OpenNebula 5.12 DRIVER is for libvirt, and a compressed disk may have any format.
func getSpecifiedFormat(record *opennebula.Image) (format diskimage.Format, specified bool) {
	words, isRaw := []string{record.Format, record.Template["FORMAT"]}, strings.EqualFold(record.Template["MODE"], string(tarmode.RAW))
	if record.Source != "" {
		words, isRaw = append(words, record.Template["DRIVER"]), record.Template["MODE"] != ""
	}
	format, specified = steps.RecordedFormat(words...)
	return format, specified || isRaw
}

func (i *diskImport) importContent(ctx context.Context, content *imagestream.Stream) error {
	info, err := i.file.Stat()
	if err != nil {
		return err
	}
	format := i.format
	if !i.specified {
		if format, err = i.detectFormat(content, info.Size()); err != nil {
			return err
		}
	}
	switch {
	case !content.IsWrapped():
		return i.sendDisk(ctx, i.call, i.file, format, content.Name)
	case format == "":
		return i.sendRawStream(ctx, content, info.Size())
	}
	spooled, err := i.spool(ctx, i.call, content) // the tables of a format need random access
	if err != nil {
		return err
	}
	return errors.Join(i.sendDisk(ctx, i.call, spooled, format, content.Name), spooled.Close())
}

// detectFormat returns the format of the content, and refuses content that is not a disk. A compressed fixed VHD
// counts as raw, because its footer is not known yet.
func (i *diskImport) detectFormat(content *imagestream.Stream, fileSize int64) (diskimage.Format, error) {
	const asRaw = `MODE="RAW" in the image's template to import the bytes unchanged`
	if err := diskimage.CheckSupported(content.Head, ErrRefused, content.Name, "set "+asRaw); err != nil {
		return "", err
	}
	if diskimage.IsTar(content.Head) {
		return "", diskimage.NewError(ErrRefused, "the file is an archive", content.Name, `for a file system, set MODE="TGZ", FSTYPE and SIZE; otherwise set `+asRaw)
	}
	if content.IsWrapped() {
		return diskimage.Sniff(content.Head), nil
	}
	format, _, err := diskimage.Detect(i.file, fileSize)
	if err == nil && format == "" {
		err = diskimage.CheckRawName(content.Name)
	}
	return format, err
}

// sendRawStream creates the image from a raw disk or a fixed VHD that is compressed or in an OVA. It needs no space in
// TMP_ROOT.
func (i *diskImport) sendRawStream(ctx context.Context, content *imagestream.Stream, fileSize int64) error {
	least, err := i.measureRawStream(ctx, content, fileSize)
	if err != nil {
		return err
	}
	return i.send(ctx, i.call, least, func(ctx context.Context, w io.Writer) error {
		content, err := i.openContent(ctx, i.call, readFromStart(i.file), i.options)
		if err != nil {
			return err
		}
		_, _, err = tarmode.SendStream(ctx, w, i.getDisk(content), nil)
		return errors.Join(err, content.Close())
	})
}

// getDisk returns a reader of the disk in the content. A disk that is raw according to its record keeps all its bytes.
func (i *diskImport) getDisk(content *imagestream.Stream) io.Reader {
	if i.specified {
		return content
	}
	return diskimage.TrimVHDFooter(content, content.Name, true)
}

// measureRawStream returns the number of bytes that the volume needs, or 0 if oned's size is sufficient. It reads the
// content only if neither the file nor an earlier stat provides the size.
func (i *diskImport) measureRawStream(ctx context.Context, content *imagestream.Stream, fileSize int64) (int64, error) {
	size, stated := findStatedSize(content, i.file, fileSize, readsOfFile)
	switch recorded := i.call.Image.Size << 20; {
	case stated && (i.specified || !dependsOnFooter(size) || size <= recorded):
		return size, nil
	case recorded > 0 && !i.call.isApp() && !stated:
		return 0, nil
	}
	most, err := i.call.most()
	if err != nil {
		return 0, err
	}
	size, _, err = tarmode.CopySparse(ctx, i.getDisk(content), discardAt{}, max(most, size), nil)
	if errors.Is(err, tarmode.ErrTooLarge) {
		return 0, i.call.reportTooLarge(fmt.Sprintf("the disk has more than %d MiB", most>>20))
	}
	return size, err
}

// discardAt is an io.WriterAt that stores nothing.
type discardAt struct{}

// WriteAt implements io.WriterAt.
func (discardAt) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }

// spool stores a stream in a sparse file in TMP_ROOT. It fails if the stream is longer than c.most allows.
func (d *Driver) spool(ctx context.Context, c *call, source io.Reader) (*os.File, error) {
	most, err := c.most()
	if err != nil {
		return nil, err
	}
	file, err := d.createSparseCopy(ctx, source, most)
	if errors.Is(err, tarmode.ErrTooLarge) {
		return nil, c.reportTooLarge(fmt.Sprintf("the unpacked file has more than %d MiB", most>>20))
	}
	return file, err
}

// createSparseCopy stores a stream in a sparse file in TMP_ROOT. It returns tarmode.ErrTooLarge if the stream has more
// than limit bytes.
func (d *Driver) createSparseCopy(ctx context.Context, source io.Reader, limit int64) (*os.File, error) {
	return d.Filled(func(file *os.File) error {
		size, _, err := tarmode.CopySparse(ctx, source, file, limit, nil)
		return errors.Join(err, file.Truncate(size))
	})
}

// sendDisk creates the image from a file in the given format. It never examines the content of a raw file. name appears
// in the errors.
func (d *Driver) sendDisk(ctx context.Context, c *call, file *os.File, format diskimage.Format, name string) error {
	most, err := c.most()
	if err != nil {
		return err
	}
	disk, err := format.Open(ctx, file, name)
	if err != nil {
		return err
	}
	if !disk.IsRaw() && disk.Size > most {
		return c.reportTooLarge(fmt.Sprintf("the disk has %d MiB", lvm.RoundUp(disk.Size, 1<<20)>>20))
	}
	return d.send(ctx, c, disk.Size, func(ctx context.Context, w io.Writer) error {
		return steps.SendDisk(ctx, w, steps.ImageFile{File: file, Once: true}, disk)
	})
}

// send has a node create the image from the extents that write produces. write must start at the beginning of the disk
// on each call. least is the minimum size of the volume in bytes.
func (d *Driver) send(ctx context.Context, c *call, least int64, write func(context.Context, io.Writer) error) error {
	q := c.request(agent.OpMakeImage)
	q.Content, q.Mode = agent.ContentExtents, tarmode.RAW
	var err error
	if q.Size, err = c.copiedSize(least); err != nil {
		return err
	}
	return d.make(ctx, c, q, write)
}
