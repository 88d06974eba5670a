package diskimage

import (
	"context"
	"io"
	"os"

	"one-clvm/internal/blockdev"
)

// codec is the encoding of an extent in the image file.
type codec int

const (
	uncompressed codec = iota
	deflateCluster
	zstdCluster
	zlibGrain
	markedZlibGrain // preceded by the grain marker of a stream-optimized VMDK
)

// extent is a part of the disk that the image file stores.
type extent struct {
	at, length int64 // in the disk, bytes
	from       int64 // offset in the file
	codec      codec
	stored     int64 // upper bound for the length of a compressed extent in the file
}

// layout is the parsed header of an image file.
type layout struct {
	size int64 // of the disk, bytes
	unit int64 // size of a compressed extent in the disk, a power of two; 0 if the format has no compression
	// walk reads the tables and calls visit for each extent within size, in ascending order of the disk.
	walk func(ctx context.Context, visit func(extent) error) error
}

// parse reads the header of the file.
func (s *source) parse() (layout, error) {
	parsers := map[Format]func(*source) (layout, error){
		"": parseRaw, QCOW2: parseQCOW2, VMDK: parseVMDK, VDI: parseVDI, VHD: parseVHD, VHDX: parseVHDX,
	}
	l, err := parsers[s.format](s)
	if err == nil && (l.size <= 0 || l.size > maxSize) {
		err = s.reportDamaged("the size of the disk is 0 or too large")
	}
	return l, err
}

// parseRaw returns the layout of a file that is the disk.
func parseRaw(s *source) (layout, error) {
	return layout{size: s.size, walk: func(_ context.Context, visit func(extent) error) error {
		return visit(extent{length: s.size})
	}}, nil
}

// DiskSize returns the size in bytes of the disk in an image file. It reads only the header, so file may be the
// beginning of a download. A fixed VHD requires fileSize; pass -1 if it is unknown. name appears in the errors, which
// match ErrFormat or ErrRefused.
func (f Format) DiskSize(file io.ReaderAt, fileSize int64, name string) (int64, error) {
	l, err := (&source{file: file, size: fileSize, format: f, name: name}).parse()
	return roundToSectors(l.size), err
}

func roundToSectors(size int64) int64 { return units(size, sector) * sector }

// Disk is the disk in an image file that is known to be complete.
type Disk struct {
	// Size is the size of the disk in bytes. It is a multiple of 512, unless the file is raw.
	Size   int64
	source *source
	layout layout
}

// Open checks an image file and returns its disk. It reads all tables, and returns ErrTruncated if any table or data
// lies beyond the end of the file. A raw file (the format "") may be a block device, and its content is not examined.
// name is the user's path or URL and appears in the errors, which match ErrFormat or ErrRefused. The file must stay open
// while the disk is used.
func (f Format) Open(ctx context.Context, file *os.File, name string) (*Disk, error) {
	size, err := blockdev.Size(file)
	if err != nil {
		return nil, err
	}
	data, err := listData(file, size)
	if err != nil {
		return nil, err
	}
	return openSource(ctx, &source{file: file, size: size, format: f, name: name, data: data})
}

func openSource(ctx context.Context, s *source) (*Disk, error) {
	if s.size == 0 {
		return nil, NewError(ErrFormat, "the file is empty", s.name, "download or copy the file again")
	}
	l, err := s.parse()
	if err != nil {
		return nil, err
	}
	d := &Disk{Size: l.size, source: s, layout: l}
	if s.format != "" {
		d.Size = roundToSectors(l.size)
	}
	if err := d.checkComplete(ctx); err != nil {
		return nil, err
	}
	return d, nil
}

// checkComplete returns ErrTruncated if an extent is not completely in the file. The tables give only an upper bound
// for the length of a compressed extent, so a compressed extent that may reach the end of the file is decompressed.
func (d *Disk) checkComplete(ctx context.Context) error {
	s, decoder := d.source, &decoder{source: d.source}
	var buffer []byte
	var last extent // many entries of a hostile file may refer to the same extent
	return d.layout.walk(ctx, func(e extent) error {
		switch {
		case e.codec == uncompressed && e.from+e.length > s.size:
			return s.reportTruncated(e.from + e.length)
		case e.codec == uncompressed, e.from+e.stored <= s.size, e.from == last.from && e.stored == last.stored:
			return nil
		case buffer == nil:
			buffer = make([]byte, d.layout.unit)
		}
		last = e
		if err := ctx.Err(); err != nil {
			return err
		}
		return decoder.decode(buffer[:e.length], e)
	})
}

// IsRaw reports whether the file is the disk itself.
func (d *Disk) IsRaw() bool { return d.source.format == "" }
