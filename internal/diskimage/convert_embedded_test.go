//go:build embedded

package diskimage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"one-clvm/internal/diskimage/diskimagetest"
	"one-clvm/internal/run"
)

const size = 64 << 20

func qemuImg(t *testing.T, dir string, args ...string) {
	t.Helper()
	_, err := run.Exec{}.Run(t.Context(), run.Cmd{Path: "qemu-img", Args: args, Dir: dir})
	require.NoError(t, err)
}

func formatOf(t *testing.T, file *os.File) Format {
	t.Helper()
	st, err := file.Stat()
	require.NoError(t, err)
	format, _, err := Detect(file, st.Size())
	require.NoError(t, err)
	return format
}

func open(t *testing.T, path string) *os.File {
	t.Helper()
	file, err := os.Open(path)
	require.NoError(t, err)
	t.Cleanup(func() { _ = file.Close() })
	return file
}

// What is made of a raw disk is the same disk, though it begins like a QCOW2 file.
func TestMakeQCOW2(t *testing.T) {
	dir := t.TempDir()
	raw := make([]byte, size)
	copy(raw, QCOW2Magic)
	copy(raw[size-4096:], bytes.Repeat([]byte("data"), 1024))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "raw"), raw, 0o600))
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_RDWR, 0o600)
	require.NoError(t, err)
	made := os.NewFile(uintptr(fd), "without a name")
	require.NoError(t, MakeQCOW2(t.Context(), run.Exec{}, open(t, filepath.Join(dir, "raw")), made, size))
	st, err := made.Stat()
	require.NoError(t, err)
	assert.Less(t, st.Size(), int64(4<<20), "only data")
	to, err := os.Create(filepath.Join(dir, "back"))
	require.NoError(t, err)
	back, err := QCOW2.Open(t.Context(), made, made.Name())
	require.NoError(t, err)
	_, err = back.WriteFile(t.Context(), to, func(int64) {})
	require.NoError(t, err)
	have, err := os.ReadFile(to.Name())
	require.NoError(t, err)
	assert.True(t, bytes.Equal(raw, have))
}

// What a disk names is not read, whatever it is.
func TestOtherFilesAreNotRead(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "raw"), diskimagetest.NewDisk(1<<20), 0o600))
	qemuImg(t, dir, "create", "-f", "qcow2", "-b", "raw", "-F", "raw", "overlay.qcow2")
	qemuImg(t, dir, "create", "-f", "qcow2", "-o", "data_file=data,data_file_raw=on", "external.qcow2", "64M")
	for name, subformat := range map[string]string{"flat": "monolithicFlat", "splitflat": "twoGbMaxExtentFlat", "split": "twoGbMaxExtentSparse"} {
		qemuImg(t, dir, "convert", "-O", "vmdk", "-o", "subformat="+subformat, "raw", name+".vmdk")
	}
	assert.Empty(t, formatOf(t, open(t, dir+"/flat-flat.vmdk")), "the disk itself")
	qemuImg(t, dir, "convert", "-O", "vmdk", "raw", "whole.vmdk")
	qemuImg(t, dir, "create", "-f", "vmdk", "-b", "whole.vmdk", "-F", "vmdk", "overlay.vmdk")
	for _, name := range []string{"overlay.qcow2", "external.qcow2", "flat.vmdk", "splitflat.vmdk", "split.vmdk", "split-s001.vmdk", "overlay.vmdk"} {
		from := open(t, filepath.Join(dir, name))
		_, err := formatOf(t, from).Open(t.Context(), from, name)
		require.ErrorIs(t, err, ErrRefused, name)
	}
}

// Files of this writer make a chain as OpenNebula's backup datastores join it: each laid over the one
// before, and the first ones then made one.
func TestQCOW2Writer(t *testing.T) {
	const size = 1<<30 + 3*sector // three tables, and a cluster that is not whole
	last := int64(size / ClusterSize * ClusterSize)
	dir, want := t.TempDir(), map[int64]byte{}
	for i, change := range []map[int64]byte{
		{0: 'a', 5 * ClusterSize: 'b', 1 << 29: 'c', last: 'd'},
		{5 * ClusterSize: 0, 1 << 29: 'e', 1<<30 - ClusterSize: 'f'},
		{}, // nothing has changed
		{0: 'g', last: 0},
	} {
		name := filepath.Join(dir, fmt.Sprintf("disk.0.%d", i))
		file, err := os.Create(name)
		require.NoError(t, err)
		w := NewQCOW2Writer(file, size)
		for _, off := range slices.Sorted(maps.Keys(change)) {
			want[off] = change[off]
			if change[off] == 0 {
				require.NoError(t, w.Zero(off))
				continue
			}
			_, err = w.WriteAt(bytes.Repeat([]byte{change[off]}, int(min(ClusterSize, size-off))), off)
			require.NoError(t, err)
		}
		require.NoError(t, errors.Join(w.Close(), file.Close()))
		qemuImg(t, dir, "check", name)
		if i > 0 {
			qemuImg(t, dir, "rebase", "-u", "-F", "qcow2", "-b", filepath.Join(dir, fmt.Sprintf("disk.0.%d", i-1)), name)
		}
		contains(t, dir, name, size, want)
	}
	qemuImg(t, dir, "commit", "-f", "qcow2", "-b", filepath.Join(dir, "disk.0.0"), filepath.Join(dir, "disk.0.3"))
	contains(t, dir, filepath.Join(dir, "disk.0.0"), size, want)
}

// contains: the disk of a file, and of those below it, has these bytes in each cluster, and zeros else.
func contains(t *testing.T, dir, name string, size int64, want map[int64]byte) {
	t.Helper()
	qemuImg(t, dir, "convert", "-O", "raw", name, "raw")
	raw := open(t, filepath.Join(dir, "raw"))
	st, err := raw.Stat()
	require.NoError(t, err)
	require.Equal(t, size, st.Size())
	block := make([]byte, ClusterSize)
	for off := int64(0); off < size; off += ClusterSize {
		n, err := raw.ReadAt(block, off)
		require.True(t, err == nil || errors.Is(err, io.EOF))
		require.Equal(t, n, bytes.Count(block[:n], []byte{want[off]}), "at %d", off)
	}
}
