package diskimage

import (
	"bytes"
	"context"
	"math"
	"strings"
)

// The signatures of VMDK files: a file that holds its disk, two kinds of snapshots on VMware's file systems, and a text
// that only names the files with the data. The format is specified in VMware's "Virtual Disk Format 5.0".
const (
	vmdkSparse     = "KDMV"
	vmdkOfVMFS     = "COWD"
	vmdkOfVMFS6    = "\xbe\xba\xfe\xca\x00\x00\x00\x00"
	vmdkDescriptor = "# Disk DescriptorFile"
)

const (
	vmdkZeroedGrains = 1 << 2  // flag: the table entry 1 stands for zeros
	vmdkMarkers      = 1 << 17 // flag: a marker precedes each grain
	grainMarkerSize  = 12
	// maxGrain is the size in bytes of the largest compressed grain. VMware, VirtualBox and QEMU write 64 KiB.
	maxGrain = 16 << 20
)

// parseVMDK returns the layout of a monolithic sparse or stream-optimized VMDK file.
func parseVMDK(s *source) (layout, error) {
	head, err := s.readHeader(0)
	switch {
	case err != nil:
		return layout{}, err
	case bytes.HasPrefix(head, []byte(vmdkDescriptor)):
		return layout{}, s.refuseDescriptor()
	case !bytes.HasPrefix(head, []byte(vmdkSparse)):
		return layout{}, s.refuseSnapshot()
	case len(head) < sector:
		return layout{}, s.reportTruncated(sector)
	case little.Uint64(head[12:]) == 0:
		return layout{}, s.refuse("has its data in other files", adviceFlatten)
	}
	if err := s.checkDescriptor(head); err != nil {
		return layout{}, err
	}
	l := layout{size: toBytes(little.Uint64(head[12:])), unit: min(toBytes(little.Uint64(head[20:])), maxGrain)}
	if !isPowerOfTwo(l.unit) {
		return layout{}, s.reportDamaged("its grains have %d bytes", l.unit)
	}
	l.walk = func(ctx context.Context, visit func(extent) error) error {
		final, err := s.readFinalHeader(head)
		if err != nil {
			return err
		}
		return s.walkGrains(ctx, final, visit)
	}
	return l, nil
}

// refuseDescriptor returns the error for a VMDK file that only names the files with the data.
func (s *source) refuseDescriptor() error {
	text, err := read(s.file, 0, ProbeSize)
	if err != nil {
		return err
	}
	advice := adviceFlatten
	if names := findDiskNames(text); len(names) == 1 && strings.HasSuffix(names[0], "-flat.vmdk") {
		advice = "use the disk file " + formatNames(names)
	}
	return s.refuse("is only a descriptor", advice)
}

// checkDescriptor refuses a file whose embedded descriptor is missing or names a parent disk.
func (s *source) checkDescriptor(head []byte) error {
	descriptor, err := s.readBytes(toBytes(little.Uint64(head[28:])), min(toBytes(little.Uint64(head[36:])), 64<<10))
	if err != nil {
		return err
	}
	if !bytes.Contains(descriptor, []byte("CID=")) {
		return s.refuse("is one of several files of a disk", "start from the VMDK file that names the others, and "+adviceFlatten)
	}
	if _, parent, found := strings.Cut(string(descriptor), "parentCID="); found && !strings.HasPrefix(strings.ToLower(parent), "ffffffff") {
		return s.refuseSnapshot()
	}
	return nil
}

// readFinalHeader returns the header that locates the grain directory. VMware and VirtualBox write the directory of a
// stream-optimized file last. The file then ends with a footer marker, a copy of the header and an end-of-stream marker.
func (s *source) readFinalHeader(head []byte) ([]byte, error) {
	const directoryAtEnd, footerMarker = math.MaxUint64, 3
	if little.Uint64(head[56:]) != directoryAtEnd {
		return head, nil
	}
	tail, err := s.readBytes(max(roundToSectors(s.size)-3*sector, 0), 2*sector)
	if err != nil {
		return nil, err
	}
	footer := tail[sector:]
	if little.Uint32(tail[12:]) != footerMarker || !bytes.HasPrefix(footer, []byte(vmdkSparse)) {
		return nil, NewTruncatedError("VMDK file", s.name, "its footer is missing")
	}
	if !bytes.Equal(footer[12:28], head[12:28]) {
		return nil, s.reportDamaged("its header and its footer specify different sizes")
	}
	return footer, nil
}

// walkGrains calls visit for each allocated grain.
func (s *source) walkGrains(ctx context.Context, head []byte, visit func(extent) error) error {
	const maxEntries, deflate = 512, 1
	size, grain := toBytes(little.Uint64(head[12:])), toBytes(little.Uint64(head[20:]))
	flags, entries := little.Uint32(head[8:]), int64(little.Uint32(head[44:]))
	var e extent
	if little.Uint16(head[77:]) == deflate {
		e.codec, e.stored = zlibGrain, 2*grain
		if flags&vmdkMarkers != 0 {
			e.codec = markedZlibGrain
		}
	}
	if version := little.Uint32(head[4:]); version > 3 || entries == 0 || entries > maxEntries || grain > 1<<30 || e.stored > 2*maxGrain {
		return s.reportDamaged("it has version %d, and tables of %d grains of %d bytes", version, entries, grain)
	}
	locate := func(entry []byte) int64 { // 0 for an entry without data
		if at := little.Uint32(entry); at != 1 || flags&vmdkZeroedGrains == 0 {
			return int64(at) * sector
		}
		return 0
	}
	directory, tables := tableReader{source: s}, tableReader{source: s}
	return directory.eachEntry(ctx, toBytes(little.Uint64(head[56:])), units(size, entries*grain), 4, func(i int64, entry []byte) error {
		table, start := locate(entry), i*entries*grain
		count := min(entries, units(size-start, grain))
		if end := table + count*4; table == 0 || end <= s.size && len(s.findData(table, end)) == 0 { // empty tables may be holes
			return nil
		}
		return tables.eachEntry(ctx, table, count, 4, func(j int64, entry []byte) error {
			if e.from = locate(entry); e.from == 0 {
				return nil
			}
			e.at = start + j*grain
			e.length = min(grain, size-e.at)
			return visit(e)
		})
	})
}

// skipGrainMarker reads the marker at the start of an extent and returns the exact extent of the compressed data.
func (s *source) skipGrainMarker(e extent) (extent, error) {
	marker, err := s.readBytes(e.from, grainMarkerSize)
	if err != nil {
		return e, err
	}
	length := int64(little.Uint32(marker[8:]))
	if length > e.stored-grainMarkerSize {
		return e, s.reportDamaged("the compressed grain at offset %d has %d bytes", e.from, length)
	}
	e.codec, e.from, e.stored = zlibGrain, e.from+grainMarkerSize, length
	return e, nil
}
