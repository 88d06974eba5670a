package tarmode

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"golang.org/x/sync/errgroup"

	"one-clvm/internal/blockdev"
)

// The stream of a disk's data without its holes is a sequence of records, each an
// offset (8 bytes), a length (4 bytes, both big-endian) and so much data. Offsets
// ascend, extents do not overlap. The end record has the disk's size as its offset and
// 0 as its length.
const (
	extentHead = 12
	// maxExtent is the largest length of one record.
	maxExtent = 1 << 20
)

// ExtentWriter writes the stream of a disk's data.
type ExtentWriter struct {
	w    io.Writer
	head [extentHead]byte
	end  int64 // of the last extent
	err  error
}

// NewExtentWriter writes to w, without buffering: records are best large.
func NewExtentWriter(w io.Writer) *ExtentWriter { return &ExtentWriter{w: w} }

// WriteExtent writes the disk's data at offset off. Extents ascend and do not overlap.
// After an error the stream is unusable.
func (e *ExtentWriter) WriteExtent(off int64, p []byte) error {
	if e.err == nil && (off < e.end || off > math.MaxInt64-int64(len(p))) {
		e.err = fmt.Errorf("extent of %d bytes at %d, after %d", len(p), off, e.end)
	}
	for len(p) > 0 && e.err == nil {
		part := p[:min(len(p), maxExtent)]
		e.record(off, part)
		off, p = off+int64(len(part)), p[len(part):]
		e.end = off
	}
	return e.err
}

func (e *ExtentWriter) record(off int64, p []byte) {
	binary.BigEndian.PutUint64(e.head[:], uint64(off))
	binary.BigEndian.PutUint32(e.head[8:], uint32(len(p)))
	if _, e.err = e.w.Write(e.head[:]); e.err == nil && len(p) > 0 {
		_, e.err = e.w.Write(p)
	}
}

// Close writes the end record: the disk has size bytes. It leaves the writer below open.
func (e *ExtentWriter) Close(size int64) error {
	if e.err == nil && size < e.end {
		e.err = fmt.Errorf("disk of %d bytes has data up to %d", size, e.end)
	}
	if e.err != nil {
		return e.err
	}
	e.record(size, nil)
	if e.err != nil {
		return e.err
	}
	e.err = errors.New("extent stream is closed")
	return nil
}

// received is how many extents may wait for the disk: while it flushes what it has, the link goes on.
const received = 8

// ReceiveExtents writes the extents of a stream to dst, several at once; other bytes are left as
// they are: they have to be zero already. It reads no further than the end record.
// size is the disk's, written how much data came; progress, unless nil, is told the
// offset reached.
//
// ErrTooLarge: the disk has more than limit bytes. ErrTruncated, ErrCorrupt: the stream
// is cut short or breaks its own rules. What was written before an error stays.
func ReceiveExtents(ctx context.Context, r io.Reader, dst io.WriterAt, limit int64, progress func(int64)) (size, written int64, err error) {
	in := extentReader{r: r, limit: limit}
	free := make(chan []byte, received+1)
	writes, ctx := errgroup.WithContext(ctx)
	writes.SetLimit(received)
	for ctx.Err() == nil {
		buf := extentBuffer(free)
		off, data, err := in.next(buf)
		if err != nil {
			return 0, written, errors.Join(err, writes.Wait())
		}
		report(progress, in.end)
		if len(data) == 0 {
			return off, written, writes.Wait()
		}
		written += int64(len(data))
		writes.Go(func() error {
			_, err := dst.WriteAt(data, off)
			free <- buf
			return err
		})
	}
	return 0, written, cmp.Or(writes.Wait(), ctx.Err())
}

// ExpandExtents reads a stream of extents and writes the raw disk to w, with zeros between the extents.
// It returns ErrTruncated or ErrCorrupt for an invalid stream.
func ExpandExtents(w io.Writer, r io.Reader) error {
	in := extentReader{r: r, limit: math.MaxInt64}
	buf, zeros := make([]byte, maxExtent), make([]byte, maxExtent)
	for {
		written := in.end
		off, data, err := in.next(buf)
		for ; err == nil && written < off; written += maxExtent {
			_, err = w.Write(zeros[:min(off-written, maxExtent)])
		}
		if err != nil || len(data) == 0 {
			return err
		}
		if _, err := w.Write(data); err != nil {
			return err
		}
	}
}

// extentBuffer is one that was written, or another: a disk that keeps up needs few.
func extentBuffer(free <-chan []byte) []byte {
	select {
	case buf := <-free:
		return buf
	default:
		return blockdev.Buffer(maxExtent)
	}
}

func report(progress func(int64), offset int64) {
	if progress != nil {
		progress(offset)
	}
}

// extentReader reads and checks records.
type extentReader struct {
	r     io.Reader
	limit int64
	end   int64
	head  [extentHead]byte
}

// next reads an extent into buf, which has room for the largest; no data comes with the disk's size.
func (e *extentReader) next(buf []byte) (off int64, data []byte, err error) {
	if err := e.fill(e.head[:]); err != nil {
		return 0, nil, err
	}
	start, length := binary.BigEndian.Uint64(e.head[:]), binary.BigEndian.Uint32(e.head[8:])
	if length > maxExtent || start > math.MaxInt64-maxExtent || int64(start) < e.end {
		return 0, nil, fmt.Errorf("%w: extent of %d bytes at %d, after %d", ErrCorrupt, length, start, e.end)
	}
	off = int64(start)
	if end := off + int64(length); end > e.limit {
		return 0, nil, fmt.Errorf("%w: data up to %d of %d bytes", ErrTooLarge, end, e.limit)
	}
	data = buf[:length]
	if err := e.fill(data); err != nil {
		return 0, nil, err
	}
	e.end = off + int64(length)
	return off, data, nil
}

func (e *extentReader) fill(p []byte) error {
	_, err := io.ReadFull(e.r, p)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: extents end behind offset %d, without an end record", ErrTruncated, e.end)
	}
	return err
}

// CopySparse writes a plain stream to dst without its zeros, in units of 64 KiB: dst has
// to be zero already. size is the stream's, written how much of it was not left out;
// progress, unless nil, is told the offset reached. ErrTooLarge: the stream has more than
// limit bytes. It waits for the read of r that is under way before it returns.
func CopySparse(ctx context.Context, r io.Reader, dst io.WriterAt, limit int64, progress func(int64)) (size, written int64, err error) {
	next := readChunks(r)
	bounded := func(buf []byte) (int64, int, error) {
		off, n, err := next(buf)
		if int64(n) > limit-off {
			return off, 0, fmt.Errorf("%w: more than %d bytes", ErrTooLarge, limit)
		}
		return off, n, err
	}
	return copyData(ctx, bounded, writeAt(dst), progress)
}

func writeAt(dst io.WriterAt) func(int64, []byte) error {
	return func(off int64, p []byte) error {
		_, err := dst.WriteAt(p, off)
		return err
	}
}

// SendStream writes a plain disk that comes as a stream as one of extents, without its
// zeros. size is the disk's, sent how much data was written; progress, unless nil, is told
// the offset reached. It waits for the read of r that is under way before it returns.
func SendStream(ctx context.Context, w io.Writer, r io.Reader, progress func(int64)) (size, sent int64, err error) {
	out := NewExtentWriter(w)
	size, sent, err = copyData(ctx, readChunks(r), out.WriteExtent, progress)
	if err != nil {
		return size, sent, err
	}
	return size, sent, out.Close(size)
}

// copyData writes what a source has, read ahead, without its zeros, until io.EOF. end is where the last
// chunk ended, written how much was not left out.
func copyData(ctx context.Context, source chunkSource, write func(off int64, p []byte) error, progress func(int64)) (end, written int64, err error) {
	ahead := startPrefetch(source, 4, maxExtent)
	defer ahead.close()
	for {
		if err := ctx.Err(); err != nil {
			return end, written, err
		}
		c := ahead.next()
		if len(c.data) > 0 {
			end = c.offset + int64(len(c.data))
			err := blockdev.EachRun(c.data, func(at int, run []byte) error {
				written += int64(len(run))
				return write(c.offset+int64(at), run)
			})
			report(progress, end)
			if err != nil {
				return end, written, err
			}
		}
		if errors.Is(c.err, io.EOF) {
			return end, written, nil
		}
		if c.err != nil {
			return end, written, c.err
		}
	}
}
