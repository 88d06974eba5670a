package diskimage

import (
	"cmp"
	"context"
	"os"

	"golang.org/x/sync/errgroup"

	"one-clvm/internal/blockdev"
)

const (
	// partSize is how much of the disk is read at once, in bytes, unless a compressed extent is larger.
	partSize = 1 << 20
	// readers is the number of parts that are read concurrently.
	readers = 4
)

// part is a range of the disk that one goroutine reads. It begins at a multiple of blockdev.ZeroUnit.
type part struct {
	span
	extents []extent
	buffer  []byte
	decoder decoder
	done    chan error
}

// Send passes the disk's data to write in ascending order. It omits zeros in aligned units of 64 KiB, and reads neither
// unallocated blocks nor holes in the file. It returns ErrFormat for damaged data, or the error of write.
func (d *Disk) Send(ctx context.Context, write func(off int64, p []byte) error) error {
	window := max(partSize, d.layout.unit)
	free, started := make(chan *part, readers), make(chan *part, readers)
	for range readers {
		free <- &part{buffer: make([]byte, window), decoder: decoder{source: d.source}, done: make(chan error, 1)}
	}
	work, ctx := errgroup.WithContext(ctx)
	work.Go(func() error {
		defer close(started)
		return d.eachPart(ctx, window, func(covered span, extents []extent) error {
			select {
			case p := <-free:
				p.span, p.extents = covered, append(p.extents[:0], extents...)
				go func() { p.done <- p.fill() }()
				started <- p
				return ctx.Err()
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})
	work.Go(func() error {
		for p := range started {
			if err := <-p.done; err != nil {
				return err
			}
			if err := blockdev.EachRun(p.buffer[:p.end-p.start], func(at int, run []byte) error { return write(p.start+int64(at), run) }); err != nil {
				return err
			}
			free <- p
		}
		return nil
	})
	err := work.Wait()
	for p := range started { // only after an error; no goroutine may read the file after Send has returned
		err = cmp.Or(err, <-p.done)
	}
	return err
}

// WriteFile writes the disk to an empty file, in which zeros remain holes. It calls progress with the offset that it has
// reached, and returns the number of bytes written. The caller flushes the file.
func (d *Disk) WriteFile(ctx context.Context, to *os.File, progress func(offset int64)) (written int64, err error) {
	err = d.Send(ctx, func(off int64, p []byte) error {
		n, err := to.WriteAt(p, off)
		written += int64(n)
		progress(off + int64(n))
		return err
	})
	if err != nil {
		return written, err
	}
	progress(d.Size)
	return written, to.Truncate(d.Size)
}

// eachPart groups the extents by aligned windows of the disk. It calls visit for each window that has data, with the
// range of the window that the extents cover.
func (d *Disk) eachPart(ctx context.Context, window int64, visit func(covered span, extents []extent) error) error {
	const unit = blockdev.ZeroUnit
	var extents []extent
	flush := func() error {
		if len(extents) == 0 {
			return nil
		}
		group, last := extents, extents[len(extents)-1]
		extents = extents[:0]
		return visit(span{group[0].at / unit * unit, min(units(last.at+last.length, unit)*unit, d.Size)}, group)
	}
	add := func(e extent) (err error) {
		if n := len(extents); n > 0 {
			last := &extents[n-1]
			if last.at/window != e.at/window {
				err = flush()
			} else if last.isContinuedBy(e) {
				last.length += e.length
				return nil
			}
		}
		extents = append(extents, e)
		return err
	}
	if err := d.layout.walk(ctx, func(e extent) error { return d.source.split(e, window, add) }); err != nil {
		return err
	}
	return flush()
}

// isContinuedBy reports whether one read of the file covers both extents.
func (e extent) isContinuedBy(next extent) bool {
	return e.codec == uncompressed && next.codec == uncompressed && next.at == e.at+e.length && next.from == e.from+e.length
}

// split calls visit for the pieces of an extent that are not holes in the file. No piece crosses a multiple of window.
func (s *source) split(e extent, window int64, visit func(extent) error) error {
	if e.codec != uncompressed {
		return visit(e)
	}
	for _, data := range s.findData(e.from, e.from+e.length) {
		for from, end := max(data.start, e.from), min(data.end, e.from+e.length); from < end; {
			at := e.at + from - e.from
			length := min(end-from, window-at%window)
			if err := visit(extent{at: at, length: length, from: from}); err != nil {
				return err
			}
			from += length
		}
	}
	return nil
}

// fill reads the part's extents into its buffer and zeroes the gaps between them.
func (p *part) fill() error {
	filled := int64(0)
	for _, e := range p.extents {
		start := e.at - p.start
		clear(p.buffer[filled:start])
		filled = start + e.length
		if err := p.decoder.decode(p.buffer[start:filled], e); err != nil {
			return err
		}
	}
	clear(p.buffer[filled : p.end-p.start])
	return nil
}
