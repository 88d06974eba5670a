package tm

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"one-clvm/disks/steps"
	"one-clvm/internal/diskimage"
)

// sendBackup sends the raw disk that a backup has. One that begins like a QCOW2 file is one, whoever made it: it is
// read as it comes where PREBACKUP has written it, and else, or if others have written to it since, by way of a file.
func (d *Driver) sendBackup(ctx context.Context, disk backedUpDisk, w io.Writer) error {
	to := &rawDisk{w: w}
	err := d.fetchBackup(ctx, disk, func(content *bufio.Reader) error {
		head, _ := content.Peek(diskimage.HeadSize) // an error of it comes again
		switch {
		case !bytes.HasPrefix(head, []byte(diskimage.QCOW2Magic)):
			_, err := io.Copy(w, content)
			return err
		case diskimage.IsInOrder(head):
			return to.upTo(diskimage.ReadInOrder(content, to.write))
		}
		return d.unpackBackup(ctx, content, to)
	})
	if errors.Is(err, diskimage.ErrOrder) {
		err = d.fetchBackup(ctx, disk, func(content *bufio.Reader) error { return d.unpackBackup(ctx, content, to) })
	}
	return err
}

// fetchBackup has a disk of a backup read while it is downloaded.
func (d *Driver) fetchBackup(ctx context.Context, disk backedUpDisk, read func(*bufio.Reader) error) error {
	ctx, cancel := context.WithCancel(ctx)
	r, feed := io.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = feed.CloseWithError(d.DownloadDisk(ctx, disk.url, feed)) // nil is the end of the file
	}()
	defer func() { cancel(); _ = r.Close(); <-ended }()
	err := read(bufio.NewReaderSize(r, 256<<10))
	if errors.Is(err, diskimage.ErrFormat) || errors.Is(err, diskimage.ErrRefused) {
		err = fmt.Errorf("backup %s: %w", disk.url, err)
	}
	return err
}

// unpackBackup writes the disk that is in a QCOW2 file. How large it may be, the node says: oned may know less.
func (d *Driver) unpackBackup(ctx context.Context, content io.Reader, to *rawDisk) error {
	file, err := d.Filled(func(file *os.File) error { _, err := io.Copy(file, content); return err })
	if err != nil {
		return err
	}
	size, err := steps.DiskSize(file, diskimage.QCOW2)
	if err == nil {
		err = to.upTo(diskimage.QCOW2.Send(ctx, d.Runner, file, size, to.write))
	}
	return errors.Join(err, file.Close())
}

// rawDisk is written from its beginning to its end, with zeros where no data comes. What it has already may come again.
type rawDisk struct {
	w     io.Writer
	end   int64 // so far, bytes
	zeros [256 << 10]byte
}

func (r *rawDisk) write(off int64, data []byte) error {
	for r.end < off {
		if err := r.add(r.zeros[:min(off-r.end, int64(len(r.zeros)))]); err != nil {
			return err
		}
	}
	return r.add(data[min(r.end-off, int64(len(data))):])
}

func (r *rawDisk) add(data []byte) error {
	n, err := r.w.Write(data)
	r.end += int64(n)
	return err
}

// upTo ends a disk of that size, if all of its data has come.
func (r *rawDisk) upTo(size int64, err error) error {
	if err != nil {
		return err
	}
	return r.write(size, nil)
}
