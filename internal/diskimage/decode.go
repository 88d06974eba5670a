package diskimage

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"

	"one-clvm/internal/inflate"
)

// maxZstdWindow bounds the memory of a zstd decoder, in bytes. QEMU needs at most 2 MiB.
const maxZstdWindow = 8 << 20

// decoder reads extents from an image file. It keeps its buffer and decompressors between extents.
type decoder struct {
	source  *source
	packed  []byte
	deflate *inflate.Reader
	zlib    io.Reader
	zstd    *zstd.Decoder
}

// decode fills p with the content of an extent.
func (d *decoder) decode(p []byte, e extent) error {
	s := d.source
	if e.codec == uncompressed {
		return s.readFull(p, e.from)
	}
	if e.codec == markedZlibGrain {
		var err error
		if e, err = s.skipGrainMarker(e); err != nil {
			return err
		}
	}
	// The bytes beyond the end of the file are not replaced by zeros, because a decompressor may take zeros for data.
	length := int(max(0, min(e.stored, s.size-e.from)))
	d.packed = slices.Grow(d.packed[:0], length)[:length]
	if err := s.readFull(d.packed, e.from); err != nil {
		return err
	}
	err := d.decompress(p, e)
	switch {
	case err == nil:
		return nil
	case int64(length) < e.stored:
		return s.reportTruncated(max(e.from, s.size) + 1)
	}
	return s.reportDamaged("the data for offset %d of the disk cannot be decompressed: %v", e.at, err)
}

// decompress fills p from d.packed. Like QEMU, it verifies the checksum of a VMDK grain, and does not require a QCOW2
// cluster to have an end mark.
func (d *decoder) decompress(p []byte, e extent) error {
	plain, err := d.reset(e.codec)
	if err != nil {
		return err
	}
	if _, err = io.ReadFull(plain, p); err != nil || e.codec != zlibGrain {
		return err
	}
	// The last grain may be longer than the rest of the disk.
	if _, err = io.CopyN(io.Discard, plain, maxGrain); errors.Is(err, io.EOF) {
		return nil
	}
	return errors.Join(errors.New("the grain has no valid end"), err)
}

// reset returns a decompressor that reads d.packed.
func (d *decoder) reset(c codec) (plain io.Reader, err error) {
	packed := bytes.NewReader(d.packed)
	switch c {
	case deflateCluster:
		if d.deflate == nil {
			d.deflate = inflate.NewReader(nil)
		}
		d.deflate.Reset(packed)
		return d.deflate, nil
	case zstdCluster:
		if d.zstd != nil {
			return d.zstd, d.zstd.Reset(packed)
		}
		// With a concurrency of 1, the decoder starts no goroutine and needs no Close.
		d.zstd, err = zstd.NewReader(packed, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
		return d.zstd, err
	}
	if used, ok := d.zlib.(zlib.Resetter); ok {
		return d.zlib, used.Reset(packed, nil)
	}
	d.zlib, err = zlib.NewReader(packed)
	return d.zlib, err
}
