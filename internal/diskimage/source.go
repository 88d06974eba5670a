package diskimage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// span is a range of bytes that includes start and excludes end.
type span struct{ start, end int64 }

// source is an image file that is being read.
type source struct {
	file   io.ReaderAt
	size   int64 // of the file in bytes, -1 if unknown
	format Format
	name   string // the user's path or URL
	data   []span // the parts of the file that are not holes, in ascending order
}

// readFull fills p from offset at. It returns ErrTruncated if the file ends earlier.
func (s *source) readFull(p []byte, at int64) error {
	if at > maxSize {
		return s.reportDamaged("it refers to an offset beyond the largest possible file")
	}
	n, err := s.file.ReadAt(p, at)
	switch {
	case n == len(p):
		return nil
	case errors.Is(err, io.EOF):
		return s.reportTruncated(at + int64(len(p)))
	}
	return err
}

// readBytes returns length bytes from offset at. It returns ErrTruncated if the file ends earlier.
func (s *source) readBytes(at, length int64) ([]byte, error) {
	if s.size >= 0 && at <= maxSize && at+length > s.size { // before the memory is allocated
		return nil, s.reportTruncated(at + length)
	}
	p := make([]byte, length)
	return p, s.readFull(p, at)
}

// readHeader returns the first length bytes of a file that has the signature of its format.
func (s *source) readHeader(length int64) ([]byte, error) {
	head, err := read(s.file, 0, HeadSize)
	switch {
	case err != nil:
		return nil, err
	case Sniff(head) != s.format:
		return nil, s.reportOtherFormat()
	case int64(len(head)) < length:
		return nil, s.reportTruncated(length)
	}
	return head, nil
}

// maxDirectory is the size in bytes of the largest first-level table. QEMU has the same limit for QCOW2.
const maxDirectory = 32 << 20

// tableReader reads the tables of one walk over a file.
type tableReader struct {
	*source
	buffer []byte
	total  int64 // bytes of all tables so far
}

// eachEntry calls visit for count entries of width bytes at offset at. It reads a large table in pieces.
//
// The tables of an intact file do not overlap. eachEntry therefore fails when their total size exceeds the file's size,
// so that a small file cannot cause a long walk.
func (t *tableReader) eachEntry(ctx context.Context, at, count, width int64, visit func(index int64, entry []byte) error) error {
	const piece = 64 << 10
	if at <= maxSize && at+count*width > t.size {
		return t.reportTruncated(at + count*width)
	}
	if t.total += count * width; t.total > t.size {
		return t.reportDamaged("its tables overlap")
	}
	if t.buffer == nil {
		t.buffer = make([]byte, piece)
	}
	for index := int64(0); index < count; {
		entries := t.buffer[:min(piece, (count-index)*width)]
		if err := cmp.Or(ctx.Err(), t.readFull(entries, at+index*width)); err != nil {
			return err
		}
		for entry := range slices.Chunk(entries, int(width)) {
			if err := visit(index, entry); err != nil {
				return err
			}
			index++
		}
	}
	return nil
}

// findData returns the parts of s.data that overlap a range of the file.
func (s *source) findData(start, end int64) []span {
	first, _ := slices.BinarySearchFunc(s.data, start, func(d span, at int64) int { return cmp.Compare(d.end-1, at) })
	count, _ := slices.BinarySearchFunc(s.data[first:], end, func(d span, at int64) int { return cmp.Compare(d.start, at) })
	return s.data[first:][:count]
}

// listData returns the parts of a file of size bytes that are not holes. It returns the whole file if the file is a
// device, or if its file system does not report holes. It changes the file's offset.
func listData(file *os.File, size int64) ([]span, error) {
	var data []span
	for at := int64(0); at < size; {
		start, err := file.Seek(at, unix.SEEK_DATA)
		if err == nil {
			at, err = file.Seek(start, unix.SEEK_HOLE)
		}
		switch {
		case errors.Is(err, unix.ENXIO): // a hole up to the end
			return data, nil
		case errors.Is(err, unix.EINVAL), err == nil && at <= start:
			return []span{{0, size}}, nil
		case err != nil:
			return nil, fmt.Errorf("find the holes in the file: %w", err)
		}
		data = append(data, span{start, at})
	}
	return data, nil
}
