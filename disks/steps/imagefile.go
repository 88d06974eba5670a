package steps

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"golang.org/x/sys/unix"

	"one-clvm/agent"
	"one-clvm/internal/diskimage"
	"one-clvm/internal/mkfs"
	"one-clvm/tarmode"
)

// Temporary is a file without a name in TMP_ROOT: it goes with this process.
func (x *Executor) Temporary() (*os.File, error) {
	dir := x.Config.String("TMP_ROOT")
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err == nil {
		return os.NewFile(uintptr(fd), dir+"/(temporary)"), nil
	}
	if !errors.Is(err, unix.EOPNOTSUPP) && !errors.Is(err, unix.EISDIR) {
		return nil, fmt.Errorf("temporary file in %s (TMP_ROOT): %w", dir, err)
	}
	file, err := os.CreateTemp(dir, "one-clvm-")
	if err != nil {
		return nil, fmt.Errorf("temporary file in %s (TMP_ROOT): %w", dir, err)
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// Filled is a temporary file with what fill writes, open at its beginning.
func (x *Executor) Filled(fill func(*os.File) error) (*os.File, error) {
	file, err := x.Temporary()
	if err != nil {
		return nil, err
	}
	if err = fill(file); err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// DiskSize returns the size in bytes of the disk in a file. It reads only the header of a file in a format.
// name appears in the errors.
func DiskSize(file *os.File, format diskimage.Format, name string) (int64, error) {
	info, err := file.Stat()
	switch {
	case err != nil:
		return 0, err
	case info.Size() == 0:
		return 0, errors.New("it is empty")
	}
	return format.DiskSize(file, info.Size(), name)
}

// ImageFile is a file that is sent to a node.
type ImageFile struct {
	*os.File
	// Once: it is not needed soon again, and leaves the page cache as it is read. Others keep their place in it,
	// and the little memory that is used again and again is warm.
	Once bool
}

// ReadAt is io.ReaderAt's.
func (f ImageFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if f.Once {
		_ = unix.Fadvise(int(f.Fd()), off, int64(n), unix.FADV_DONTNEED) // only a hint
	}
	return n, err
}

// SendDisk writes the data of a disk to w as a stream of extents. file is the image file that the disk was opened from.
func SendDisk(ctx context.Context, w io.Writer, file ImageFile, disk *diskimage.Disk) error {
	if disk.IsRaw() {
		_, err := tarmode.SendExtents(ctx, w, file, disk.Size, nil)
		return err
	}
	out := tarmode.NewExtentWriter(w)
	if err := disk.Send(ctx, out.WriteExtent); err != nil {
		return err
	}
	return out.Close(disk.Size)
}

// SendFile sends a file as it is, and from its beginning each time: what a node refused at first is
// sent again.
func SendFile(w io.Writer, file ImageFile) error {
	_, err := io.CopyBuffer(struct{ io.Writer }{w}, io.NewSectionReader(file, 0, math.MaxInt64), make([]byte, 256<<10))
	return err
}

// Identify has the file system that a request makes for an archive get the UUID and the label that
// the archive tells. An error says that it cannot be read.
func (x *Executor) Identify(q *agent.Request, archive *os.File) (err error) {
	q.FSUUID, q.FSLabel, err = tarmode.ReadIdentity(archive, q.Mode)
	if q.FSLabel != "" && (!tarmode.IsLabel(q.FSLabel) || !mkfs.LabelFits(q.FSType, q.FSLabel)) {
		x.Report.Warn("the file system gets no label: %q is too long for %s, or has blanks or accents; have the guest find it by its UUID or device", q.FSLabel, q.FSType)
		q.FSLabel = ""
	}
	return err
}
