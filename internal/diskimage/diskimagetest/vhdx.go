package diskimagetest

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
)

// AddVHDXLog returns a VHDX file of qemu-img with an entry in its log, as a crash leaves it ([MS-VHDX] 2.3).
func AddVHDXLog(file []byte) []byte {
	const id, size = "the log's own ID", 4 << 10
	file = slices.Clone(file)
	sign := func(structure []byte) {
		clear(structure[4:8])
		binary.LittleEndian.PutUint32(structure[4:], crc32.Checksum(structure[:size], crc32.MakeTable(crc32.Castagnoli)))
	}
	for _, header := range [][]byte{file[64<<10:], file[128<<10:]} {
		copy(header[48:], id)
		sign(header)
	}
	log := file[binary.LittleEndian.Uint64(file[64<<10+72:]):][:binary.LittleEndian.Uint32(file[64<<10+68:])]
	clear(log)
	copy(log, "loge")
	binary.LittleEndian.PutUint32(log[8:], size)
	binary.LittleEndian.PutUint64(log[16:], 1) // the sequence number
	copy(log[32:], id)
	binary.LittleEndian.PutUint64(log[48:], uint64(len(file)))
	binary.LittleEndian.PutUint64(log[56:], uint64(len(file)))
	sign(log)
	return file
}

// SetVHDXSectors4096 returns a VHDX file of qemu-img with logical and physical sectors of 4096 bytes. qemu-img stores
// the two sizes next to each other.
func SetVHDXSectors4096(file []byte) []byte {
	return bytes.Replace(file, []byte("\x00\x02\x00\x00\x00\x02\x00\x00"), []byte("\x00\x10\x00\x00\x00\x10\x00\x00"), 1)
}
