package tm

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"

	"one-clvm/internal/diskimage"
	"one-clvm/tarmode"
)

// sendBackup downloads a disk of a backup and writes its data to w as a stream of extents.
//
// A QCOW2 file from PREBACKUP is converted while it is downloaded. Any other QCOW2 file needs random access and is
// stored in TMP_ROOT first. A file that OpenNebula has merged increments into shows its changed layout only during
// the download, and is therefore downloaded a second time.
func (d *Driver) sendBackup(ctx context.Context, disk backedUpDisk, w io.Writer) error {
	out := newExtentBuffer(w)
	err := d.ReadBackup(ctx, disk.url, func(content *bufio.Reader, format diskimage.Format) error {
		if format != diskimage.QCOW2 {
			_, _, err := tarmode.SendStream(ctx, w, content, nil)
			return err
		}
		if head, _ := content.Peek(diskimage.HeadSize); !diskimage.IsInOrder(head) { // the next read repeats an error
			return d.sendSpooledQCOW2(ctx, disk.url, content, out)
		}
		size, err := diskimage.ReadInOrder(content, out.write)
		if err != nil {
			return err
		}
		return out.close(size)
	})
	if errors.Is(err, diskimage.ErrOrder) {
		err = d.ReadBackup(ctx, disk.url, func(content *bufio.Reader, _ diskimage.Format) error {
			return d.sendSpooledQCOW2(ctx, disk.url, content, out)
		})
	}
	return err
}

// sendSpooledQCOW2 stores a QCOW2 file in TMP_ROOT and writes the disk's data to out. The node checks the size of
// the disk, because the size that oned has recorded may be too small.
func (d *Driver) sendSpooledQCOW2(ctx context.Context, url string, content io.Reader, out *extentBuffer) (err error) {
	file, err := d.Filled(func(file *os.File) error { _, err := io.Copy(file, content); return err })
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	disk, err := diskimage.QCOW2.Open(ctx, file, url)
	if err == nil {
		err = disk.Send(ctx, out.write)
	}
	if err != nil {
		return err
	}
	return out.close(disk.Size)
}

// extentBuffer joins adjacent clusters into large extents, which the node writes with direct I/O. It ignores data
// that it has already received, so that a second download can start at the beginning of the disk.
type extentBuffer struct {
	out     *tarmode.ExtentWriter
	pending []byte // data that ends at end and is not yet written to out
	end     int64  // offset after the last byte received
}

func newExtentBuffer(w io.Writer) *extentBuffer {
	return &extentBuffer{out: tarmode.NewExtentWriter(w), pending: make([]byte, 0, 1<<20)}
}

// write adds the data at offset off. Within one download, offsets must ascend.
func (b *extentBuffer) write(off int64, data []byte) error {
	if off < b.end {
		off, data = b.end, data[min(b.end-off, int64(len(data))):]
	}
	if off > b.end || len(b.pending)+len(data) > cap(b.pending) {
		if err := b.flush(); err != nil {
			return err
		}
	}
	b.pending, b.end = append(b.pending, data...), off+int64(len(data))
	return nil
}

func (b *extentBuffer) flush() error {
	data := b.pending
	b.pending = b.pending[:0]
	return b.out.WriteExtent(b.end-int64(len(data)), data)
}

// close ends the stream of a disk of size bytes.
func (b *extentBuffer) close(size int64) error {
	if err := b.flush(); err != nil {
		return err
	}
	return b.out.Close(size)
}
