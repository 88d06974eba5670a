package mkimage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"

	"one-clvm/internal/diskimage"
	"one-clvm/internal/publish"
	"one-clvm/lvm"
	"one-clvm/tarmode"
	"one-clvm/tarmode/imagestream"
)

// copyDisk writes the disk in the source to an empty file. A source that is specified as raw is never examined.
func (j *job) copyDisk(ctx context.Context, to *os.File) error {
	source, total, err := j.open(ctx)
	if err != nil {
		return err
	}
	isRaw := j.Format == Raw && !j.Unsaid
	content, err := j.openContent(ctx, source, imagestream.Options{KeepCompression: isRaw, KeepOVA: isRaw})
	if err != nil {
		return err
	}
	var file *os.File // the content, if it allows random access
	if content.IsWrapped() {
		total = 0
	} else {
		file = getSeekable(source)
	}
	format, err := j.chooseFormat(content, file, total)
	switch {
	case err != nil:
	case file != nil:
		err = j.copyDiskFile(ctx, file, format, content.Name, to)
	case format != "":
		err = j.copySpooled(ctx, content, format, to)
	case isRaw:
		err = j.copyRawStream(ctx, content, total, to)
	default:
		err = j.copyRawStream(ctx, diskimage.TrimVHDFooter(content, content.Name, true), total, to)
	}
	return errors.Join(err, content.Close())
}

// getSeekable returns the source if it is a regular file or a block device, and nil otherwise.
func getSeekable(source io.Reader) *os.File {
	if file, ok := source.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode()&os.ModeCharDevice == 0 {
			return file
		}
	}
	return nil
}

// chooseFormat returns the format of the content. Without --format, it returns ErrUnsaid for content that may be
// something other than a raw disk. file is nil if the content is a stream.
func (j *job) chooseFormat(content *imagestream.Stream, file *os.File, size int64) (diskimage.Format, error) {
	const asRaw = "--format raw to import the bytes unchanged"
	switch {
	case j.Format == OVA && !content.InOVA:
		return "", diskimage.NewError(diskimage.ErrFormat, "the file is not an OVA", content.Name, "it is not a tar archive that begins with an OVF descriptor; specify the file's actual format")
	case j.Format != OVA && !j.Unsaid:
		return j.Format.disk(), nil
	}
	if err := diskimage.CheckSupported(content.Head, ErrUnsaid, content.Name, "specify "+asRaw); err != nil {
		return "", err
	}
	if diskimage.IsTar(content.Head) {
		return "", diskimage.NewError(ErrUnsaid, "the file looks like an archive", content.Name, "specify --format tar, or "+asRaw)
	}
	format := diskimage.Sniff(content.Head)
	if file != nil {
		var err error
		if format, _, err = diskimage.Detect(file, size); err != nil {
			return "", err
		}
		if format == "" {
			return "", diskimage.CheckRawName(content.Name)
		}
	}
	if format != "" && !content.InOVA {
		return "", diskimage.NewError(ErrUnsaid, "the file looks like a disk in the format "+format.String(), content.Name,
			fmt.Sprintf("specify --format %s, or %s", strings.ToLower(format.String()), asRaw))
	}
	return format, nil
}

// copyDiskFile writes the disk in a file or on a block device to an empty file. name appears in the errors.
func (j *job) copyDiskFile(ctx context.Context, file *os.File, format diskimage.Format, name string, to *os.File) error {
	disk, err := format.Open(ctx, file, name)
	if err == nil {
		err = j.setDiskSize(disk.Size)
	}
	if err != nil {
		return err
	}
	j.result.Content, err = disk.WriteFile(ctx, to, func(offset int64) { j.Progress(offset, disk.Size) })
	if !disk.IsRaw() {
		j.result.Content = disk.Size
	}
	return err
}

// copySpooled stores the content in a nameless file, because the tables of a format need random access, and then writes
// the disk to an empty file.
func (j *job) copySpooled(ctx context.Context, content *imagestream.Stream, format diskimage.Format, to *os.File) error {
	spooled, err := publish.Create(j.path + ".source") // it is never published
	if err != nil {
		return err
	}
	size, _, err := tarmode.CopySparse(ctx, content, spooled, math.MaxInt64, nil)
	if err = errors.Join(err, spooled.Truncate(size)); err == nil {
		err = j.copyDiskFile(ctx, spooled.File, format, content.Name, to)
	}
	return errors.Join(err, spooled.Discard())
}

// copyRawStream writes a raw disk to an empty file. total is the size of the disk in bytes, or 0 if it is unknown.
func (j *job) copyRawStream(ctx context.Context, disk io.Reader, total int64, to *os.File) error {
	size, written, err := tarmode.CopySparse(ctx, disk, to, lvm.MaxSize, func(n int64) { j.Progress(n, total) })
	if err != nil {
		return err
	}
	j.result.Content = written
	return j.setDiskSize(size)
}

// setDiskSize records the size of the source's disk. It fails if the disk is empty or too large.
func (j *job) setDiskSize(size int64) error {
	j.result.Size = lvm.RoundUp(size, lvm.SectorSize)
	switch {
	case size == 0:
		return errors.New("the disk is empty")
	case size > lvm.MaxSize:
		return fmt.Errorf("the disk has %d bytes, more than the largest volume", size)
	case j.Size > 0 && j.Size < j.result.Size:
		return fmt.Errorf("the disk has %d bytes, more than the %d of --size: it is not cut off", j.result.Size, j.Size)
	}
	return nil
}
