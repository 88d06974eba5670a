package tarmode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"one-clvm/internal/blockdev"
)

// Range is a part of a disk, in bytes.
type Range struct{ Off, Length int64 }

// depth is how many parts of a disk are read or written at once: a SAN answers each after a while, and takes others
// meanwhile.
const depth = 4

// CopyRanges writes ranges of src to the same places of dst, without their zeros, in units of 64 KiB: dst has to
// be zero already. Both are used by several goroutines. written is how much was not left out; progress, unless nil,
// is told the offset reached. The ranges ascend.
func CopyRanges(ctx context.Context, src io.ReaderAt, ranges []Range, dst io.WriterAt, progress func(int64)) (written int64, err error) {
	c := &rangeCopy{src: src, dst: dst, left: slices.Clone(ranges), progress: progress}
	copies, ctx := errgroup.WithContext(ctx)
	for _, buf := range blockdev.Buffers(depth, maxExtent) {
		copies.Go(func() error {
			for {
				if err := ctx.Err(); err != nil {
					return err
				}
				part := c.next()
				if part.Length == 0 {
					return nil
				}
				if err := c.copy(part, buf); err != nil {
					return err
				}
			}
		})
	}
	err = copies.Wait()
	return c.written, err
}

// rangeCopy is what the goroutines of one share.
type rangeCopy struct {
	src io.ReaderAt
	dst io.WriterAt

	mu       sync.Mutex
	left     []Range
	written  int64
	reached  int64
	progress func(int64)
}

// next is one that nobody copies yet, no longer than a buffer; without length at the end.
func (c *rangeCopy) next() (part Range) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.left) > 0 && part.Length == 0 {
		first := &c.left[0]
		part = Range{first.Off, min(first.Length, maxExtent)}
		first.Off, first.Length = first.Off+part.Length, first.Length-part.Length
		if first.Length == 0 {
			c.left = c.left[1:]
		}
	}
	return part
}

func (c *rangeCopy) copy(part Range, buf []byte) error {
	n, err := c.src.ReadAt(buf[:part.Length], part.Off)
	if int64(n) < part.Length {
		if errors.Is(err, io.EOF) {
			err = fmt.Errorf("%w: it ends at %d", ErrTruncated, part.Off+int64(n))
		}
		return err
	}
	written := int64(0)
	err = blockdev.EachRun(buf[:n], func(at int, run []byte) error {
		written += int64(len(run))
		_, err := c.dst.WriteAt(run, part.Off+int64(at))
		return err
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.written += written
	c.reached = max(c.reached, part.Off+part.Length)
	report(c.progress, c.reached)
	return err
}
