package mkimage

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/diskimage/diskimagetest"
	"one-clvm/tarmode"
)

// importFile creates an image of a file. Without a format, the request is that of a command without --format.
func importFile(t *testing.T, path string, format Format, mode tarmode.Mode) (Result, error) {
	t.Helper()
	m, o := maker(t)
	q := Request{Datastore: 100, Name: "x", From: path, Format: format, Mode: mode}
	if format == "" {
		q.Format, q.Unsaid = Raw, true
	}
	made, err := m.Make(t.Context(), q)
	if err != nil {
		nothingIn(t, o)
	}
	return made, err
}

func writeFile(t *testing.T, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, content, 0o600))
	return path
}

func TestImportNamesTheFileAndTheCause(t *testing.T) {
	files := diskimagetest.WriteBadFiles(t)
	files["web.ovf"] = diskimagetest.BadFile{Content: diskimagetest.OVF("a.vmdk").Content, Cause: "use the disk file a.vmdk"}
	files["vagrant.box"] = diskimagetest.BadFile{Content: diskimagetest.WriteVagrantBox(t), Cause: "use the disk file box.img"}
	for name, bad := range files {
		path := writeFile(t, name, bad.Content)
		_, err := importFile(t, path, Format(bad.Format), tarmode.RAW)
		require.ErrorContains(t, err, bad.Cause, name)
		require.ErrorContains(t, err, path)
		assert.NotContains(t, err.Error(), "/proc/self")
	}
}

func TestImportOfTruncatedFiles(t *testing.T) {
	disk := diskimagetest.NewDisk(4 << 20)
	for variant, args := range diskimagetest.Variants {
		t.Run(variant, func(t *testing.T) {
			path := diskimagetest.Convert(t, disk, variant)
			made, err := importFile(t, path, Format(args[0]), tarmode.RAW)
			require.NoError(t, err)
			assert.True(t, bytes.Equal(disk, diskimagetest.Read(t, made.Source)))
			whole := bytes.TrimRight(diskimagetest.Read(t, path), "\x00")
			cut := whole[:len(whole)-2000]
			for _, content := range [][]byte{cut, diskimagetest.Compress(t, "zstd", cut)} {
				_, err = importFile(t, writeFile(t, "cut", content), Format(args[0]), tarmode.RAW)
				require.ErrorContains(t, err, "is truncated")
			}
		})
	}
	_, err := importFile(t, writeFile(t, "fixed.vhd", disk), "", tarmode.RAW)
	require.ErrorContains(t, err, "is truncated", "only the name identifies a fixed VHD that has lost its footer")
}

func TestImportOfCompressedFixedVHD(t *testing.T) {
	disk := diskimagetest.NewDisk(1 << 20)
	path := writeFile(t, "disk.xz", diskimagetest.Compress(t, "xz", diskimagetest.Read(t, diskimagetest.Convert(t, disk, "VHD fixed"))))
	for _, format := range []Format{"", "vhd"} {
		made, err := importFile(t, path, format, tarmode.RAW)
		require.NoError(t, err)
		assert.True(t, bytes.Equal(disk, diskimagetest.Read(t, made.Source)), format)
	}
}

func TestImportOfOVA(t *testing.T) {
	disk := diskimagetest.NewDisk(3 << 20)
	vmdk := diskimagetest.Member{Name: "a.vmdk", Content: diskimagetest.Read(t, diskimagetest.Convert(t, disk, "VMDK stream-optimized"))}
	for _, format := range []Format{"", "ova"} {
		for _, member := range []diskimagetest.Member{vmdk, {Name: "a.img", Content: disk}} {
			made, err := importFile(t, writeFile(t, "one.ova", diskimagetest.Tar(t, diskimagetest.OVF(member.Name), member)), format, tarmode.RAW)
			require.NoError(t, err)
			assert.True(t, bytes.Equal(disk, diskimagetest.Read(t, made.Source)))
		}
		_, err := importFile(t, writeFile(t, "two.ova", diskimagetest.Tar(t, diskimagetest.OVF("a.vmdk", "b.vmdk"), vmdk)), format, tarmode.RAW)
		require.ErrorContains(t, err, "a.vmdk, b.vmdk")
	}
	_, err := importFile(t, writeFile(t, "disk.ova", disk), "ova", tarmode.RAW)
	require.ErrorContains(t, err, "not an OVA")
}

func TestImportDoesNotReadHoles(t *testing.T) {
	const size = 256<<20 + 512
	path := writeFile(t, "sparse", []byte("boot"))
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	require.NoError(t, err)
	for _, at := range []int64{100<<20 + 5, 101 << 20} {
		_, err = file.WriteAt([]byte("data"), at)
		require.NoError(t, err)
	}
	require.NoError(t, file.Truncate(size))
	require.NoError(t, file.Close())
	for _, mode := range []tarmode.Mode{tarmode.RAW, tarmode.GZIP, tarmode.ZSTD} {
		for _, format := range []Format{"", Raw} {
			var made Result
			read := diskimagetest.CountRead(t, func() { made, err = importFile(t, path, format, mode) })
			require.NoError(t, err)
			assert.Less(t, read, int64(4<<20), mode)
			if format == Raw {
				assertSameDisk(t, path, made.Source, mode)
			}
		}
	}
}

// assertSameDisk checks that an image holds the raw disk in a file.
func assertSameDisk(t *testing.T, raw, image string, mode tarmode.Mode) {
	t.Helper()
	file, err := os.Open(image)
	require.NoError(t, err)
	defer file.Close()
	plain, err := tarmode.Decompress(file, mode)
	require.NoError(t, err)
	defer plain.Close()
	want, err := os.Open(raw)
	require.NoError(t, err)
	defer want.Close()
	a, b := make([]byte, 1<<20), make([]byte, 1<<20)
	for err == nil {
		var n int
		n, err = io.ReadFull(want, a)
		m, imageErr := io.ReadFull(plain, b)
		require.Equal(t, err, imageErr)
		require.True(t, bytes.Equal(a[:n], b[:m]))
	}
}
