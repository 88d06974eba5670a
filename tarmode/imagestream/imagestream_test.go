package imagestream

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/diskimage"
	"one-clvm/internal/diskimage/diskimagetest"
	"one-clvm/internal/run"
)

var programs = []string{"gzip", "bzip2", "xz", "zstd"}

func readContent(t *testing.T, file io.Reader) ([]byte, error) {
	s, err := Open(t.Context(), io.NopCloser(file), Options{Name: "/srv/file", Runner: run.Exec{}})
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(s)
	return content, errors.Join(err, s.Close())
}

func writeOVA(t testing.TB, disk []byte) []byte {
	return diskimagetest.Tar(t, diskimagetest.OVF("a.img"), diskimagetest.Member{Name: "a.img", Content: disk})
}

func TestTruncationOfEachLayerIsReported(t *testing.T) {
	disk := diskimagetest.NewDisk(1 << 20)
	for _, program := range programs {
		packed := diskimagetest.Compress(t, program, disk)
		ova := writeOVA(t, packed)
		packedOVA := diskimagetest.Compress(t, program, ova)
		for _, file := range [][]byte{packed, ova, packedOVA} {
			content, err := readContent(t, bytes.NewReader(file))
			require.NoError(t, err, program)
			assert.True(t, bytes.Equal(disk, content), program)
		}
		for layer, file := range map[string][]byte{
			"compressed file": packed[:len(packed)-1], "OVA": ova[:len(ova)/2], "compressed OVA": packedOVA[:len(packedOVA)-1],
			"disk file in the OVA": writeOVA(t, packed[:len(packed)/2]),
		} {
			_, err := readContent(t, bytes.NewReader(file))
			require.ErrorIs(t, err, diskimage.ErrTruncated, "%s, %s", program, layer)
			require.ErrorContains(t, err, "/srv/file")
		}
	}
}

func TestReadErrorIsNotReportedAsDamage(t *testing.T) {
	failure := errors.New("input/output error")
	for _, program := range programs {
		packed := bytes.Repeat(diskimagetest.Compress(t, program, diskimagetest.NewDisk(256<<10)), 10)
		require.Greater(t, len(packed), diskimage.ProbeSize)
		_, err := readContent(t, io.MultiReader(bytes.NewReader(packed[:len(packed)-100]), iotest.ErrReader(failure)))
		assert.Equal(t, failure.Error(), err.Error(), program)
	}
}

// FuzzOpen covers the parsers of OVAs, of the other files of an export, and of the footer of a streamed VHD.
func FuzzOpen(f *testing.F) {
	vhd := diskimagetest.Read(f, diskimagetest.Convert(f, bytes.Repeat([]byte("data"), 256), "VHD fixed"))
	for _, seed := range [][]byte{vhd, writeOVA(f, vhd), diskimagetest.Compress(f, "gzip", writeOVA(f, vhd)), diskimagetest.OVF("a.vmdk").Content} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		s, err := Open(t.Context(), io.NopCloser(bytes.NewReader(file)), Options{Name: "file", Runner: run.Exec{}})
		if err != nil {
			return
		}
		defer s.Close()
		assert.NotContains(t, diskimage.Misfit(s.Head), "\n")
		var content bytes.Buffer
		disk, err := io.ReadAll(diskimage.TrimVHDFooter(io.TeeReader(io.LimitReader(s, 4<<20), &content), s.Name, true))
		if err == nil {
			assert.True(t, bytes.HasPrefix(content.Bytes(), disk))
			assert.LessOrEqual(t, content.Len()-len(disk), diskimage.VHDFooterSize)
		}
	})
}
