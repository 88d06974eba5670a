// Package digests tells which blocks of a disk have changed since its last backup, by a table that has a
// digest of each.
package digests

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"one-clvm/internal/blockdev"
)

// BlockSize is what a digest is of, bytes.
const BlockSize = 64 << 10

// Digest is half of a block's SHA-256, and zero for zeros. A guest cannot make a block that has another
// one's: its own backup would lack it.
type Digest [sha256.Size / 2]byte

var zeros [BlockSize]byte

// Of is the digest of a block, which is shorter only at a disk's end.
func Of(block []byte) (d Digest) {
	if bytes.Equal(block, zeros[:len(block)]) {
		return d
	}
	sum := sha256.Sum256(block)
	return Digest(sum[:len(d)])
}

const (
	chunkSize = 16 * BlockSize
	chunks    = 8 // that are read at a time
)

// chunk is a part of a disk with the digests of its blocks.
type chunk struct {
	off     int64
	data    []byte
	digests []Digest
	err     error
	read    chan struct{}
}

func (c *chunk) fill(disk io.ReaderAt) {
	n, err := disk.ReadAt(c.data, c.off)
	if n < len(c.data) {
		c.err = fmt.Errorf("read at byte %d: %w", c.off+int64(n), err)
	}
	c.digests = c.digests[:0]
	for at := 0; at < n; at += BlockSize {
		c.digests = append(c.digests, Of(c.data[at:min(at+BlockSize, n)]))
	}
	c.read <- struct{}{}
}

// Scan reads a disk of size bytes and hands on its blocks in their order. It reads ahead, on as many
// processors as there are, in 8 MiB of memory. A block is valid until visit returns.
func Scan(ctx context.Context, disk io.ReaderAt, size int64, visit func(off int64, block []byte, d Digest) error) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	idle, ahead := make(chan *chunk, chunks), make(chan *chunk, chunks)
	for _, buf := range blockdev.Buffers(chunks, chunkSize) {
		idle <- &chunk{data: buf, read: make(chan struct{}, 1)}
	}
	go func() {
		defer close(ahead)
		for off := int64(0); off < size; off += chunkSize {
			select {
			case <-ctx.Done():
				return
			case c := <-idle:
				c.off, c.data = off, c.data[:min(chunkSize, size-off)]
				ahead <- c
				go c.fill(disk)
			}
		}
	}()
	defer func() { // nobody reads the disk any more
		if err == nil {
			err = context.Cause(ctx)
		}
		cancel()
		for c := range ahead {
			<-c.read
		}
	}()
	for c := range ahead {
		<-c.read
		if err := errors.Join(c.err, context.Cause(ctx)); err != nil {
			return err
		}
		for i, d := range c.digests {
			at := i * BlockSize
			if err := visit(c.off+int64(at), c.data[at:min(at+BlockSize, len(c.data))], d); err != nil {
				return err
			}
		}
		idle <- c
	}
	return nil
}
