package diskimage

import (
	"bytes"
	"compress/flate"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// written is a QCOW2 file of a disk with data in every second cluster.
func written(t testing.TB, size int64) (file []byte, disk []byte) {
	path := filepath.Join(t.TempDir(), "disk")
	out, err := os.Create(path)
	require.NoError(t, err)
	defer out.Close()
	w := NewQCOW2Writer(out, size)
	disk = make([]byte, size)
	random := rand.New(rand.NewPCG(1, 2))
	for at := int64(0); at < size; at += 2 * ClusterSize {
		cluster := disk[at:min(at+ClusterSize, size)]
		for i := range cluster {
			cluster[i] = byte(random.Uint32() | 1)
		}
		_, err = w.WriteAt(cluster, at)
		require.NoError(t, err)
	}
	require.NoError(t, w.Close())
	file, err = os.ReadFile(path)
	require.NoError(t, err)
	return file, disk
}

func readBack(t testing.TB, file []byte, _ int64) ([]byte, error) { return readDisk(t, QCOW2, file) }

// readInOrder is the disk in a file that is read as it comes.
func readInOrder(t testing.TB, file []byte, size int64) ([]byte, error) {
	disk, end := make([]byte, size), int64(0)
	_, err := ReadInOrder(bytes.NewReader(file), func(off int64, p []byte) error {
		assert.GreaterOrEqual(t, off, end, "in order")
		end = off + int64(len(p))
		if off < size {
			copy(disk[off:], p)
		}
		return nil
	})
	return disk, err
}

func TestReadQCOW2(t *testing.T) {
	const size = 9<<20 + 512
	file, disk := written(t, size)
	for _, read := range []func(testing.TB, []byte, int64) ([]byte, error){readBack, readInOrder} {
		have, err := read(t, file, size)
		require.NoError(t, err)
		assert.True(t, bytes.Equal(disk, have))
		_, err = read(t, file[:3<<20], size)
		require.ErrorIs(t, err, ErrFormat)
	}
	assert.True(t, IsInOrder(file[:HeadSize]))
	table := file[2*ClusterSize:]
	big.PutUint64(table[2*8:], big.Uint64(table[4*8:]))
	_, err := readInOrder(t, file, size)
	require.ErrorIs(t, err, ErrOrder)
}

// A download that was cut off is no disk with zeros at its end, as qemu-img has it.
func TestReadQCOW2ThatWasCutOff(t *testing.T) {
	const size = 4 << 20
	file, _ := written(t, size)
	// What is missing is a cluster that a table names: what a download lacks at the end may be the counts alone.
	cut := slices.Clone(file)
	table := int64(big.Uint64(cut[40:]))
	second := int64(big.Uint64(cut[table:]) & offsets)
	big.PutUint64(cut[second:], uint64(len(cut)+ClusterSize)|onlyOne)
	path := filepath.Join(t.TempDir(), "cut off")
	require.NoError(t, os.WriteFile(path, cut, 0o600))
	from, err := os.Open(path)
	require.NoError(t, err)
	defer from.Close()
	_, err = QCOW2.Open(t.Context(), from, path)
	require.ErrorIs(t, err, ErrFormat)
	assert.ErrorContains(t, err, path)
	assert.ErrorContains(t, err, "is truncated")
}

// Zeros instead of what is missing would be read as repetitions, and fill the cluster.
func TestReadQCOW2ThatWasCutOffInACompressedCluster(t *testing.T) {
	const size = 4 << 20
	file, disk := written(t, size)
	var packed bytes.Buffer
	w, err := flate.NewWriter(&packed, flate.DefaultCompression)
	require.NoError(t, err)
	copy(disk, make([]byte, ClusterSize))
	copy(disk, disk[2*ClusterSize:][:4<<10])
	_, err = w.Write(disk[:ClusterSize])
	require.NoError(t, err)
	require.NoError(t, w.Close())

	second := int64(big.Uint64(file[int64(big.Uint64(file[40:])):]) & offsets)
	sectors := uint64(packed.Len() / sector)
	big.PutUint64(file[second:], compressed|sectors<<54|uint64(len(file)))
	have, err := readBack(t, append(file, packed.Bytes()...), size)
	require.NoError(t, err)
	assert.True(t, bytes.Equal(disk, have))
	_, err = readBack(t, append(file, packed.Bytes()[:2<<10]...), size)
	require.ErrorIs(t, err, ErrFormat)
}

// Whatever a file says: data comes in order, within the disk, or there is an error.
func FuzzReadInOrder(f *testing.F) {
	const size = 2 * ClusterSize
	file, _ := written(f, size)
	f.Add(file)
	f.Fuzz(func(t *testing.T, file []byte) {
		_, _ = readInOrder(t, file, size)
	})
}
