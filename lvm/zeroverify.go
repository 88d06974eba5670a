package lvm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"one-clvm/internal/blockdev"
)

const (
	defaultSamples = 64
	sampleSize     = blockdev.Alignment
	sampleMark     = 0xA5
	verifyChunk    = 1 << 20
)

// VerifyZero reads blocks of 4 KiB from the medium, not from the page cache: the
// first and the last of the range and samples more, spread evenly and placed at
// random. ErrNotZero names the first byte that is not zero.
func VerifyZero(f *os.File, off, length int64, samples int) error {
	if err := checkRange(f, off, length); err != nil {
		return fmt.Errorf("verify %d bytes of %s at %d: %w", length, f.Name(), off, err)
	}
	return checkSamples(f, pickSamples(off, length, samples))
}

// VerifyAllZero reads every byte of a range of the device at path from the medium. It returns ErrNotZero with
// the first byte that is not zero. It calls progress with the offset that it has reached.
func VerifyAllZero(ctx context.Context, path string, off, length int64, progress func(at int64)) error {
	in, err := blockdev.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	block := blockdev.Buffer(verifyChunk)
	for at, end := off, off+length; at < end; {
		if err := ctx.Err(); err != nil {
			return err
		}
		next := min(at-at%sampleSize+verifyChunk, end)
		if err := checkSample(in, Span{at, next - at}, block); err != nil {
			return fmt.Errorf("verify %s: %w", path, err)
		}
		at = next
		progress(at)
	}
	return nil
}

// pickSamples chooses blocks of the range in ascending order: the first, the last, and
// one in each of count equal parts. Blocks are aligned on the device and cut to the range.
func pickSamples(off, length int64, count int) []Span {
	if length == 0 {
		return nil
	}
	offsets := []int64{off, off + length - 1}
	if part := length / int64(max(count, 1)); part > 0 {
		for i := range int64(count) {
			offsets = append(offsets, off+i*part+rand.Int64N(part))
		}
	}
	for i := range offsets {
		offsets[i] -= offsets[i] % sampleSize
	}
	slices.Sort(offsets)
	var samples []Span
	for _, at := range slices.Compact(offsets) {
		start := max(at, off)
		samples = append(samples, Span{start, min(at+sampleSize, off+length) - start})
	}
	return samples
}

// markSamples makes sure that zeros read back later are news: a device that says yes
// and does nothing is caught whatever the range held before.
func markSamples(f *os.File, samples []Span) error {
	mark := blockdev.Buffer(sampleSize)
	for i := range mark {
		mark[i] = sampleMark
	}
	for _, s := range samples {
		if _, err := f.WriteAt(mark[:s.Length], s.Off); err != nil {
			return err
		}
	}
	return unix.Fdatasync(int(f.Fd()))
}

// checkSamples reads them from the medium. ErrNotZero.
func checkSamples(f *os.File, samples []Span) error {
	in, err := blockdev.Direct(f, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer in.Close()
	block := blockdev.Buffer(sampleSize)
	for _, s := range samples {
		if err := checkSample(in, s, block); err != nil {
			return fmt.Errorf("verify %s: %w", f.Name(), err)
		}
	}
	return nil
}

// checkSample reads the whole block that s is in, as direct I/O wants it, and looks at s.
func checkSample(in *os.File, s Span, block []byte) error {
	start := s.Off - s.Off%sampleSize
	n, err := in.ReadAt(block, start)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if start+int64(n) < s.Off+s.Length {
		return fmt.Errorf("%w: read %d bytes at %d", io.ErrUnexpectedEOF, n, start)
	}
	data := block[s.Off-start:][:s.Length]
	if bytes.Count(data, []byte{0}) == len(data) { // much faster than the search below
		return nil
	}
	i := slices.IndexFunc(data, func(b byte) bool { return b != 0 })
	return fmt.Errorf("%w: byte %d is %#x", ErrNotZero, s.Off+int64(i), data[i])
}
