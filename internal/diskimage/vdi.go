package diskimage

import (
	"bytes"
	"context"
)

// parseVDI returns the layout of a VDI file. The format is defined in VDICore.h of VirtualBox.
func parseVDI(s *source) (layout, error) {
	const version, fixed, firstUnallocated = 0x00010001, 2, 0xfffffffe
	head, err := s.readHeader(sector)
	if err != nil {
		return layout{}, err
	}
	if parents := head[424:456]; little.Uint32(head[76:]) > fixed || len(bytes.Trim(parents, "\x00")) > 0 {
		return layout{}, s.refuseSnapshot()
	}
	field := func(at int) int64 { return int64(little.Uint32(head[at:])) }
	size := roundToSectors(toOffset(little.Uint64(head[368:])))
	mapAt, dataAt, block, extra, blocks := field(340), field(344), field(376), field(380), field(384)
	return layout{size: size, walk: func(ctx context.Context, visit func(extent) error) error {
		if field(68) != version || !isPowerOfTwo(block) || block < sector || block+extra > 1<<29 || blocks < units(size, block) {
			return s.reportDamaged("it has version %#x, and %d blocks of %d bytes for a disk of %d bytes", field(68), blocks, block, size)
		}
		table := tableReader{source: s}
		return table.eachEntry(ctx, mapAt, units(size, block), 4, func(i int64, entry []byte) error {
			index := int64(little.Uint32(entry))
			if index >= firstUnallocated {
				return nil
			}
			return visit(extent{at: i * block, length: min(block, size-i*block), from: dataAt + index*(extra+block) + extra})
		})
	}}, nil
}
