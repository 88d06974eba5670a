package diskimage

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
)

// The GUIDs of the regions and metadata items of a VHDX file, in the byte order of the file. The format is specified in
// Microsoft's [MS-VHDX].
const (
	vhdxBAT        = "\x66\x77\xc2\x2d\x23\xf6\x00\x42\x9d\x64\x11\x5e\x9b\xfd\x4a\x08"
	vhdxMetadata   = "\x06\xa2\x7c\x8b\x90\x47\x9a\x4b\xb8\xfe\x57\x5f\x05\x0f\x88\x6e"
	vhdxParameters = "\x37\x67\xa1\xca\x36\xfa\x43\x4d\xb3\xb6\x33\xf0\xaa\x44\xe7\x6b"
	vhdxDiskSize   = "\x24\x42\xa5\x2f\x1b\xcd\x76\x48\xb2\x11\x5d\xbe\xd8\x3b\xf4\xb8"
	vhdxSectorSize = "\x1d\xbf\x41\x81\x6f\xa9\x09\x47\xba\x47\xf2\x33\xa8\xfa\xab\x5f"
)

const (
	vhdxTableSize  = 64 << 10 // of the region table and the metadata table
	vhdxHeaderSize = 4 << 10  // also the alignment of log entries
)

// parseVHDX returns the layout of a VHDX file.
func parseVHDX(s *source) (layout, error) {
	const regionsAt, hasParent = 192 << 10, 1 << 1
	if _, err := s.readHeader(0); err != nil {
		return layout{}, err
	}
	regions, err := s.readBytes(regionsAt, vhdxTableSize)
	if err != nil {
		return layout{}, err
	}
	bat, metadata := findVHDXEntry(regions[16:], vhdxBAT), findVHDXEntry(regions[16:], vhdxMetadata)
	if !isValidVHDXStructure(regions, "regi") || bat == nil || metadata == nil {
		return layout{}, s.reportDamaged("its region table is invalid")
	}
	items, err := s.readVHDXItems(toOffset(little.Uint64(metadata)))
	if err != nil {
		return layout{}, err
	}
	size, block := toOffset(little.Uint64(items[vhdxDiskSize])), int64(little.Uint32(items[vhdxParameters]))
	switch sectorSize := little.Uint32(items[vhdxSectorSize]); {
	case little.Uint32(items[vhdxParameters][4:])&hasParent != 0:
		return layout{}, s.refuseSnapshot()
	case sectorSize != sector:
		return layout{}, s.refuse(fmt.Sprintf("has %d-byte sectors", sectorSize),
			"a VM with 512-byte sectors would not find the partitions; copy the guest's files to a disk with 512-byte logical sectors")
	case !isPowerOfTwo(block) || block < 1<<20 || block > 256<<20:
		return layout{}, s.reportDamaged("its blocks have %d bytes", block)
	}
	return layout{size: size, walk: func(ctx context.Context, visit func(extent) error) error {
		if err := s.checkVHDXLog(ctx); err != nil {
			return err
		}
		return s.walkVHDXBlocks(ctx, bat, size, block, visit)
	}}, nil
}

// findVHDXEntry returns the 16 bytes that follow a GUID in a table with entries of 32 bytes, or nil.
func findVHDXEntry(table []byte, id string) []byte {
	for ; len(table) >= 32; table = table[32:] {
		if string(table[:16]) == id {
			return table[16:32]
		}
	}
	return nil
}

// isValidVHDXStructure reports whether a header, a region table or a log entry has its signature and a correct checksum.
func isValidVHDXStructure(raw []byte, signature string) bool {
	unsigned := slices.Concat(raw[:4], make([]byte, 4), raw[8:])
	return string(raw[:4]) == signature && little.Uint32(raw[4:]) == crc32.Checksum(unsigned, crc32.MakeTable(crc32.Castagnoli))
}

// readVHDXItems returns the values of the metadata items that describe the disk, by GUID.
func (s *source) readVHDXItems(at int64) (map[string][]byte, error) {
	table, err := s.readBytes(at, vhdxTableSize)
	if err != nil {
		return nil, err
	}
	items := map[string][]byte{vhdxParameters: make([]byte, 8), vhdxDiskSize: make([]byte, 8), vhdxSectorSize: make([]byte, 4)}
	for _, id := range []string{vhdxParameters, vhdxDiskSize, vhdxSectorSize} {
		entry := findVHDXEntry(table[32:], id)
		if entry == nil {
			return nil, s.reportDamaged("its metadata is incomplete")
		}
		if err := s.readFull(items[id], at+int64(little.Uint32(entry))); err != nil {
			return nil, err
		}
	}
	return items, nil
}

// readVHDXHeader returns the current header, which is the valid one with the higher sequence number.
func (s *source) readVHDXHeader() (current []byte, err error) {
	for _, at := range []int64{64 << 10, 128 << 10} {
		header, err := s.readBytes(at, vhdxHeaderSize)
		if err != nil {
			return nil, err
		}
		if isValidVHDXStructure(header, "head") && (current == nil || little.Uint64(header[8:]) > little.Uint64(current[8:])) {
			current = header
		}
	}
	if current == nil {
		return nil, s.reportDamaged("both of its headers are invalid")
	}
	return current, nil
}

// checkVHDXLog refuses a file whose log has a valid entry, because the file's tables may then be out of date. Like QEMU,
// it ignores an entry that was not completely written.
func (s *source) checkVHDXLog(ctx context.Context) error {
	header, err := s.readVHDXHeader()
	if err != nil {
		return err
	}
	id, at, length := header[48:64], toOffset(little.Uint64(header[72:])), int64(little.Uint32(header[68:]))
	if len(bytes.Trim(id, "\x00")) == 0 {
		return nil
	}
	log, budget := tableReader{source: s}, int64(maxDirectory) // bytes of entries whose checksum is verified
	return log.eachEntry(ctx, at, length/vhdxHeaderSize, vhdxHeaderSize, func(i int64, first []byte) error {
		start, size := i*vhdxHeaderSize, int64(little.Uint32(first[8:]))
		if !bytes.HasPrefix(first, []byte("loge")) || !bytes.Equal(first[32:48], id) || size < vhdxHeaderSize || size > length {
			return nil
		}
		if budget -= size; budget < 0 {
			return s.refuseLog()
		}
		entry, beforeEnd := make([]byte, size), min(size, length-start) // the log is a ring
		err := cmp.Or(s.readFull(entry[:beforeEnd], at+start), s.readFull(entry[beforeEnd:], at))
		if err == nil && isValidVHDXStructure(entry, "loge") {
			return s.refuseLog()
		}
		return err
	})
}

// refuseLog returns the error for a file with a log, with the command that replays the log.
func (s *source) refuseLog() error {
	command := `"qemu-img check -r all" on the downloaded and unpacked file`
	if file, ok := s.file.(*os.File); ok && file.Name() == s.name {
		command = `"qemu-img check -r all ` + s.name + `"`
	}
	return s.refuse("has a log to replay", "it was not closed properly; run "+command+", then import that file")
}

// walkVHDXBlocks calls visit for each block that the block allocation table marks as present. region is the table's
// entry in the region table.
func (s *source) walkVHDXBlocks(ctx context.Context, region []byte, size, block int64, visit func(extent) error) error {
	const present, stateBits, offsetBits = 6, 7, ^uint64(1<<20 - 1)
	chunk := 1 << 23 * sector / block // the entry of a sector bitmap follows this many entries of blocks
	blocks := units(size, block)
	entries := blocks + (blocks-1)/chunk
	if entries*8 > int64(little.Uint32(region[8:])) {
		return s.reportDamaged("its block allocation table does not fit a disk of %d bytes", size)
	}
	table := tableReader{source: s}
	return table.eachEntry(ctx, toOffset(little.Uint64(region)), entries, 8, func(i int64, raw []byte) error {
		entry, at := little.Uint64(raw), (i-i/(chunk+1))*block
		switch {
		case i%(chunk+1) == chunk, entry&stateBits < present:
			return nil
		case entry&stateBits != present, entry&offsetBits == 0:
			return s.reportDamaged("the block for offset %d of the disk has the invalid entry %#x", at, entry)
		}
		return visit(extent{at: at, length: min(block, size-at), from: toOffset(entry & offsetBits)})
	})
}
