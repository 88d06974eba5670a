package diskimage

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"strings"
)

// The VHD format is specified in Microsoft's "Virtual Hard Disk Image Format Specification". Each file ends with a
// footer. A dynamic VHD also begins with a copy of the footer. A fixed VHD is a raw disk followed by the footer.
const (
	// VHDFooterSize is the size in bytes of the footer of a VHD.
	VHDFooterSize = 512

	vhdCookie       = "conectix"
	vhdFixed        = 2
	vhdDynamic      = 3
	vhdDifferencing = 4
	vhdFooterFields = 85 // the rest of a footer is reserved, and Virtual PC omitted its last byte before 2004
)

// findVHDFooter returns the offset of the footer at the end of a file, or 0 if there is no footer.
func findVHDFooter(file io.ReaderAt, size int64) (int64, error) {
	for _, at := range []int64{size - VHDFooterSize, (size - 1) / sector * sector} {
		if at <= 0 {
			continue
		}
		if cookie, err := read(file, at, len(vhdCookie)); err != nil || string(cookie) == vhdCookie {
			return at, err
		}
	}
	return 0, nil
}

// parseVHD returns the layout of a fixed or dynamic VHD file. The size of the disk is the footer's "current size", as
// in Hyper-V, and not the smaller size that follows from the geometry.
func parseVHD(s *source) (layout, error) {
	head, err := read(s.file, 0, len(vhdCookie))
	at := int64(0)
	if err == nil && string(head) != vhdCookie {
		if at, err = findVHDFooter(s.file, s.size); err == nil && at == 0 {
			err = reportMissingFooter(s.name)
		}
	}
	if err != nil {
		return layout{}, err
	}
	footer, err := s.readVHDFooter(at)
	if err != nil {
		return layout{}, err
	}
	size, kind := toOffset(big.Uint64(footer[48:])), big.Uint32(footer[60:])
	switch {
	case kind == vhdDifferencing:
		return layout{}, s.refuseSnapshot()
	case kind == vhdDynamic:
		return layout{size: size, walk: func(ctx context.Context, visit func(extent) error) error {
			return s.walkVHDBlocks(ctx, toOffset(big.Uint64(footer[16:])), size, visit)
		}}, nil
	case kind != vhdFixed || at == 0:
		return layout{}, s.reportDamaged("the footer at offset %d has the disk type %d", at, kind)
	case size > at:
		return layout{}, s.reportTruncated(size + VHDFooterSize)
	}
	return layout{size: size, walk: func(_ context.Context, visit func(extent) error) error { return visit(extent{length: size}) }}, nil
}

// readVHDFooter returns the footer at an offset after it has verified the footer's checksum.
func (s *source) readVHDFooter(at int64) ([]byte, error) {
	footer, err := read(s.file, at, VHDFooterSize)
	switch {
	case err != nil:
		return nil, err
	case len(footer) < vhdFooterFields:
		return nil, s.reportTruncated(at + VHDFooterSize)
	case big.Uint32(footer[64:]) != sumVHDFooter(footer):
		return nil, s.reportDamaged("the footer at offset %d has a wrong checksum", at)
	}
	return footer, nil
}

// sumVHDFooter returns the checksum of a footer, which covers all bytes but the checksum itself.
func sumVHDFooter(footer []byte) (sum uint32) {
	for _, b := range slices.Concat(footer[:64], footer[68:]) {
		sum += uint32(b)
	}
	return ^sum
}

func reportMissingFooter(name string) error {
	return NewTruncatedError("VHD file", name, "its footer is missing (if the file is a raw disk, specify the format raw)")
}

// walkVHDBlocks calls visit for each allocated block of a dynamic VHD. Like QEMU, it ignores the sector bitmaps, because
// the specification requires unused sectors to be zero.
func (s *source) walkVHDBlocks(ctx context.Context, headerAt, size int64, visit func(extent) error) error {
	header, err := s.readBytes(headerAt, 36)
	if err != nil {
		return err
	}
	blocks, block := int64(big.Uint32(header[28:])), int64(big.Uint32(header[32:]))
	if !bytes.HasPrefix(header, []byte("cxsparse")) || !isPowerOfTwo(block) || block < sector || blocks < units(size, block) {
		return s.reportDamaged("its dynamic disk header is invalid")
	}
	bitmap := roundToSectors(units(block/sector, 8))
	table := tableReader{source: s}
	return table.eachEntry(ctx, toOffset(big.Uint64(header[16:])), units(size, block), 4, func(i int64, entry []byte) error {
		first := big.Uint32(entry)
		if first == math.MaxUint32 {
			return nil
		}
		return visit(extent{at: i * block, length: min(block, size-i*block), from: int64(first)*sector + bitmap})
	})
}

// CheckRawName returns ErrTruncated if a file without any signature has the name of a VHD, compressed or not. Nothing
// else distinguishes a fixed VHD that has lost its end from a raw disk.
func CheckRawName(name string) error {
	if strings.Contains(name, "://") {
		name, _, _ = strings.Cut(name, "?")
	}
	if getExtension(name) == ".vhd" {
		return reportMissingFooter(name)
	}
	return nil
}

// TrimVHDFooter returns a reader of the raw disk in a stream that is either a raw disk or a fixed VHD. The reader omits
// the footer of a VHD. At the end of the stream, it fails if the VHD is damaged. With checkName, it also fails if there is
// no footer and CheckRawName fails.
func TrimVHDFooter(stream io.Reader, name string, checkName bool) io.Reader {
	return &footerTrimmer{stream: stream, name: name, checkName: checkName, buffer: make([]byte, 256<<10)}
}

// footerTrimmer holds back the last VHDFooterSize bytes of a stream until the stream ends.
type footerTrimmer struct {
	stream    io.Reader
	name      string
	checkName bool
	buffer    []byte
	pending   []byte // the part of buffer that Read has not returned
	passed    int64  // bytes that Read has returned
	end       error  // what follows pending, once the stream has ended
}

func (t *footerTrimmer) Read(p []byte) (int, error) {
	for t.end == nil && len(t.pending) <= VHDFooterSize {
		kept := copy(t.buffer, t.pending)
		n, err := t.stream.Read(t.buffer[kept:])
		if t.pending, t.end = t.buffer[:kept+n], err; errors.Is(err, io.EOF) {
			if err := t.trim(); err != nil {
				t.end = err
			}
		}
	}
	ready := t.pending
	if t.end == nil {
		ready = ready[:len(ready)-VHDFooterSize]
	} else if len(ready) == 0 {
		return 0, t.end
	}
	n := copy(p, ready)
	t.pending, t.passed = t.pending[n:], t.passed+int64(n)
	return n, nil
}

// trim removes a footer from the pending bytes, which are the end of the stream.
func (t *footerTrimmer) trim() error {
	size := t.passed + int64(len(t.pending))
	at, err := findVHDFooter(t, size)
	switch {
	case err == nil && at == 0 && t.checkName:
		return CheckRawName(t.name)
	case err != nil, at == 0:
		return err
	}
	if _, err := VHD.DiskSize(t, size, t.name); err != nil {
		return err
	}
	t.pending = t.pending[:at-t.passed]
	return nil
}

// ReadAt reads the pending bytes at their offset in the stream. The earlier bytes read as zeros.
func (t *footerTrimmer) ReadAt(p []byte, off int64) (int, error) {
	if off < t.passed {
		clear(p)
		return len(p), nil
	}
	return bytes.NewReader(t.pending).ReadAt(p, off-t.passed)
}
