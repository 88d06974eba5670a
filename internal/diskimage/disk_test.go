package diskimage

import (
	"bytes"
	"compress/zlib"
	"errors"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/diskimage/diskimagetest"
)

func openBytes(t testing.TB, format Format, file []byte) (*Disk, error) {
	size := int64(len(file))
	return openSource(t.Context(), &source{file: bytes.NewReader(file), size: size, format: format, name: "image", data: []span{{0, size}}})
}

// readDisk returns the disk in an image file.
func readDisk(t testing.TB, format Format, file []byte) ([]byte, error) {
	d, err := openBytes(t, format, file)
	if err != nil {
		return nil, err
	}
	return sendToMemory(t, d)
}

// sendToMemory returns the content of a disk, and checks that the data arrives in order and within the disk.
func sendToMemory(t testing.TB, d *Disk) ([]byte, error) {
	disk, end := make([]byte, d.Size), int64(0)
	return disk, d.Send(t.Context(), func(off int64, p []byte) error {
		assert.GreaterOrEqual(t, off, end)
		end = off + int64(len(p))
		assert.Len(t, p, copy(disk[off:], p))
		return nil
	})
}

// writeStreamVMDK returns a stream-optimized VMDK with the tables and a footer at its end, as VMware's and VirtualBox's
// exports have them. qemu-img reads this layout, but does not write it.
func writeStreamVMDK(t testing.TB, disk []byte) []byte {
	const grain, entries, tableMarker, directoryMarker, footerMarker = 64 << 10, 512, 1, 2, 3
	file := vmdk(uint64(len(disk)/sector), "ffffffff")
	little.PutUint32(file[4:], 3)
	little.PutUint32(file[8:], 1|1<<16|vmdkMarkers)
	little.PutUint64(file[20:], grain/sector)
	little.PutUint32(file[44:], entries)
	little.PutUint64(file[56:], math.MaxUint64)
	little.PutUint64(file[64:], uint64(len(file)/sector))
	copy(file[73:], "\n \r\n\x01")
	add := func(content []byte) uint32 { // returns the first sector
		at := len(file)
		file = append(append(file, content...), make([]byte, -len(content)&(sector-1))...)
		return uint32(at / sector)
	}
	addMarked := func(kind uint32, content []byte) uint32 {
		add(little.AppendUint64(little.AppendUint64(nil, uint64(units(int64(len(content)), sector))), uint64(kind)<<32))
		return add(content)
	}
	var directory []byte
	for start := 0; start < len(disk); start += entries * grain {
		table := make([]byte, entries*4)
		for at := start; at < min(len(disk), start+entries*grain); at += grain {
			data := disk[at:min(at+grain, len(disk))]
			if len(bytes.Trim(data, "\x00")) == 0 {
				continue
			}
			var packed bytes.Buffer
			w := zlib.NewWriter(&packed)
			_, err := w.Write(data)
			require.NoError(t, errors.Join(err, w.Close()))
			marker := little.AppendUint32(little.AppendUint64(nil, uint64(at/sector)), uint32(packed.Len()))
			little.PutUint32(table[(at-start)/grain*4:], add(append(marker, packed.Bytes()...)))
		}
		directory = little.AppendUint32(directory, addMarked(tableMarker, table))
	}
	footer := slices.Clone(file[:sector])
	little.PutUint64(footer[56:], uint64(addMarked(directoryMarker, directory)))
	addMarked(footerMarker, footer)
	addMarked(0, nil)
	return file
}

// writeAllVariants returns the image files of a disk by the name of their variant.
func writeAllVariants(t testing.TB, disk []byte) map[string][]byte {
	files := map[string][]byte{"VMDK with a footer": writeStreamVMDK(t, disk)}
	for variant := range diskimagetest.Variants {
		files[variant] = diskimagetest.Read(t, diskimagetest.Convert(t, disk, variant))
	}
	return files
}

func detectBytes(t testing.TB, file []byte) Format {
	format, _, err := Detect(bytes.NewReader(file), int64(len(file)))
	require.NoError(t, err)
	return format
}

func TestStreamVMDKOfTheTestsIsValid(t *testing.T) {
	dir, disk := t.TempDir(), diskimagetest.NewDisk(33<<20+sector)
	file := writeStreamVMDK(t, disk)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "vmdk"), file, 0o600))
	diskimagetest.Run(t, dir, "qemu-img", "convert", "-f", "vmdk", "-O", "raw", "vmdk", "raw")
	assert.True(t, bytes.Equal(disk, diskimagetest.Read(t, filepath.Join(dir, "raw"))))
	have, err := readDisk(t, VMDK, file)
	require.NoError(t, err)
	assert.True(t, bytes.Equal(disk, have))
}

// Open must refuse a file that ends at any offset, unless the missing part holds nothing of the disk.
func TestTruncatedFileIsRefusedOrExact(t *testing.T) {
	disk := diskimagetest.NewDisk(2<<20 + 3*sector)
	for variant, file := range writeAllVariants(t, disk) {
		t.Run(variant, func(t *testing.T) {
			format := detectBytes(t, file)
			have, err := readDisk(t, format, file)
			require.NoError(t, err)
			require.True(t, bytes.Equal(disk, have))

			used := len(bytes.TrimRight(file, "\x00"))
			lengths := []int{72, 100, 511, 512, 513, 1024}
			for i := 1; i < 100; i++ {
				lengths = append(lengths, used*i/100, used*i/100/sector*sector)
			}
			for missing := 1; missing < used-HeadSize; missing += missing/2 + 1 {
				lengths = append(lengths, used-missing, len(file)-missing)
			}
			for _, length := range slices.DeleteFunc(lengths, func(n int) bool { return n == 0 }) {
				d, err := openBytes(t, format, file[:length])
				if err != nil {
					require.ErrorIs(t, err, ErrTruncated, "%d of %d bytes", length, len(file))
					continue
				}
				have, err := sendToMemory(t, d)
				require.NoError(t, err, "%d of %d bytes", length, len(file))
				require.True(t, bytes.Equal(disk, have), "%d of %d bytes", length, len(file))
			}
		})
	}
}

func TestSendReturnsTheErrorOfWrite(t *testing.T) {
	d, err := openBytes(t, "", bytes.Repeat([]byte("data"), 4<<20))
	require.NoError(t, err)
	full := errors.New("no space left")
	require.ErrorIs(t, d.Send(t.Context(), func(int64, []byte) error { return full }), full)
}

// The data lies beyond the first table of each format, and beyond the first sector bitmap entry of a VHDX.
func TestLargeDiskCostsOnlyItsDataAndTables(t *testing.T) {
	const at = 100<<30 + 1<<20
	for _, format := range []Format{QCOW2, VMDK, VDI, VHD, VHDX} {
		path := filepath.Join(t.TempDir(), "image")
		diskimagetest.Run(t, "", "qemu-img", "create", "-f", string(format), path, "128G")
		diskimagetest.Run(t, "", "qemu-io", "-f", string(format), "-c", "write -P 7 102401M 64k", path)
		file, err := os.Open(path)
		require.NoError(t, err)
		sent := map[int64][]byte{}
		read := diskimagetest.CountRead(t, func() {
			d, err := format.Open(t.Context(), file, path)
			require.NoError(t, err)
			require.NoError(t, d.Send(t.Context(), func(off int64, p []byte) error { sent[off] = slices.Clone(p); return nil }))
		})
		require.NoError(t, file.Close())
		assert.Equal(t, map[int64][]byte{at: bytes.Repeat([]byte{7}, 64<<10)}, sent, format)
		assert.Less(t, read, int64(36<<20), "%s: a VMDK has 16 MiB of tables, which are read twice unless they are holes", format)
	}
}

func TestVHDXLogEntryCountsOnlyWithItsChecksum(t *testing.T) {
	disk := diskimagetest.NewDisk(1 << 20)
	file := diskimagetest.AddVHDXLog(diskimagetest.Read(t, diskimagetest.Convert(t, disk, "VHDX dynamic")))
	_, err := readDisk(t, VHDX, file)
	require.ErrorContains(t, err, "has a log to replay")
	_, checksum, found := bytes.Cut(file, []byte("loge"))
	require.True(t, found)
	checksum[0]++
	have, err := readDisk(t, VHDX, file)
	require.NoError(t, err)
	assert.True(t, bytes.Equal(disk, have))
}

// FuzzOpen overwrites a part of a valid file and truncates the file, because most formats have no small valid file.
func FuzzOpen(f *testing.F) {
	variants := writeAllVariants(f, diskimagetest.NewDisk(256<<10))
	names := slices.Sorted(maps.Keys(variants))
	for i := range names {
		for _, at := range []uint32{12, 20, 44, 376, 512, 1536, 64 << 10, 192 << 10, 256 << 10, 2 << 20, 3<<20 + 64<<10} {
			f.Add(uint8(i), at, []byte{0x80, 0, 1, 0xff}, uint16(0))
		}
	}
	f.Fuzz(func(t *testing.T, variant uint8, at uint32, patch []byte, missing uint16) {
		file := slices.Clone(variants[names[int(variant)%len(names)]])
		format := detectBytes(t, file)
		copy(file[int(at)%len(file):], patch)
		d, err := openBytes(t, format, file[:max(0, len(file)-int(missing))])
		if err == nil && d.Size <= 64<<20 {
			_, err = sendToMemory(t, d)
		}
		if err != nil && !errors.Is(err, ErrRefused) {
			require.ErrorIs(t, err, ErrFormat)
		}
	})
}
