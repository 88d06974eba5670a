// Package diskimage reads the disk in an image file of QEMU, VMware, VirtualBox or Microsoft, and writes QCOW2 files.
//
// An image file is untrusted input. The readers never open another file that an image names. They do not use
// qemu-img, because qemu-img reads the missing part of a truncated file as zeros, and scans all empty space of a VHDX.
package diskimage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"strings"
)

// Format is one of a disk's, as QEMU and OpenNebula's records call it.
type Format string

// The formats; "" is a raw disk.
const (
	QCOW2 Format = "qcow2"
	VMDK  Format = "vmdk" // VMware
	VDI   Format = "vdi"  // VirtualBox
	VHD   Format = "vpc"  // Virtual PC, Hyper-V, Azure
	VHDX  Format = "vhdx" // Hyper-V
)

// ParseFormat knows the formats in any letter case, vhd for QEMU's vpc, too; "" for all other words.
func ParseFormat(word string) Format {
	switch f := Format(strings.ToLower(word)); f {
	case QCOW2, VMDK, VDI, VHD, VHDX:
		return f
	case "vhd":
		return VHD
	}
	return ""
}

// String is how people call it.
func (f Format) String() string {
	if f == VHD {
		return "VHD"
	}
	return strings.ToUpper(string(f))
}

// QCOW2Magic are the first bytes of a QCOW2 file.
const QCOW2Magic = "QFI\xfb"

// beginnings tell the formats apart. A VHD of fixed size is a raw disk with a footer.
var beginnings = []struct {
	format Format
	at     int
	magic  string
}{
	{QCOW2, 0, QCOW2Magic}, {VMDK, 0, vmdkSparse}, {VMDK, 0, vmdkOfVMFS}, {VMDK, 0, vmdkOfVMFS6}, {VMDK, 0, vmdkDescriptor},
	{VDI, 64, "\x7f\x10\xda\xbe"}, {VHD, 0, vhdCookie}, {VHDX, 0, "vhdxfile"},
}

// HeadSize is how much of a file's beginning Sniff looks at, bytes.
const HeadSize = 512

// Sniff tells the format by a file's beginning; "" is a raw disk, as far as that tells.
func Sniff(head []byte) Format {
	for _, b := range beginnings {
		if len(head) > b.at && bytes.HasPrefix(head[b.at:], []byte(b.magic)) {
			return b.format
		}
	}
	return ""
}

// Detect returns the format and the first HeadSize bytes of a file of size bytes. It finds the footer of a fixed VHD
// only if the size is known; pass -1 otherwise.
func Detect(file io.ReaderAt, size int64) (f Format, head []byte, err error) {
	if head, err = read(file, 0, HeadSize); err != nil {
		return "", nil, err
	}
	if f = Sniff(head); f != "" || size <= HeadSize {
		return f, head, nil
	}
	at, err := findVHDFooter(file, size)
	if at > 0 {
		f = VHD
	}
	return f, head, err
}

// read returns length bytes from offset at, or fewer at the end of the file.
func read(file io.ReaderAt, at int64, length int) ([]byte, error) {
	b := make([]byte, length)
	n, err := file.ReadAt(b, at)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return b[:n], err
}

const (
	sector = 512
	// maxSize is the size in bytes of the largest disk and the largest file. The sum of two such sizes does not overflow.
	maxSize = 1 << 61
)

// toBytes converts a number of sectors from an image file to bytes. A number that is too large yields more than maxSize.
func toBytes(sectors uint64) int64 { return int64(min(sectors, maxSize/sector+1)) * sector }

// toOffset converts a number of bytes from an image file. A number that is too large yields more than maxSize.
func toOffset(n uint64) int64 { return int64(min(n, maxSize+1)) }

func isPowerOfTwo(n int64) bool { return n > 0 && n&(n-1) == 0 }

var (
	little = binary.LittleEndian
	big    = binary.BigEndian
)
