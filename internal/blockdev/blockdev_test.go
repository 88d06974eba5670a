package blockdev_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/blockdev"
)

func TestSizeOfFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk")
	require.NoError(t, os.WriteFile(path, make([]byte, 777), 0o600))
	f, err := blockdev.Open(path)
	require.NoError(t, err)
	size, err := blockdev.Size(f)
	require.NoError(t, err)
	assert.EqualValues(t, 777, size)
	require.NoError(t, f.Close())
	_, err = blockdev.Size(f)
	require.ErrorIs(t, err, os.ErrClosed)
	for _, path := range []string{"/dev/null", t.TempDir()} {
		f, err := os.Open(path)
		require.NoError(t, err)
		_, err = blockdev.Size(f)
		assert.ErrorContains(t, err, path)
		require.NoError(t, f.Close())
	}
}

// Whatever way a part takes, it arrives.
func TestWriter(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	require.NoError(t, err)
	defer f.Close()
	to, err := blockdev.NewWriter(f)
	require.NoError(t, err)
	want := blockdev.Buffer(70 << 20)
	for i := 0; i < len(want); i += 512 {
		want[i] = byte(i >> 9)
	}
	for off := 0; off < len(want); {
		part := want[off:min(off+1<<20-off/(66<<20)*777, len(want))] // at last none is aligned
		_, err := to.WriteAt(part, int64(off))
		require.NoError(t, err)
		off += len(part)
	}
	require.NoError(t, to.Close())
	got, err := os.ReadFile(f.Name())
	require.NoError(t, err)
	assert.Equal(t, want, got)
}

func TestBufferIsAligned(t *testing.T) {
	for _, size := range []int{1, 777, blockdev.Alignment, 1 << 20, 3 << 20} {
		buf := blockdev.Buffer(size)
		assert.Zero(t, uintptr(unsafe.Pointer(&buf[0]))%blockdev.Alignment)
		assert.Len(t, buf, size)
		assert.Equal(t, size, cap(buf))
	}
}

func TestBuffersAreApart(t *testing.T) {
	const size = 256 << 10
	for _, n := range []int{1, 3, 9} {
		buffers := blockdev.Buffers(n, size)
		require.Len(t, buffers, n)
		for i, buf := range buffers {
			assert.Zero(t, uintptr(unsafe.Pointer(&buf[0]))%blockdev.Alignment)
			copy(buf[:cap(buf)], bytes.Repeat([]byte{byte(i + 1)}, 2*size))
		}
		for i, buf := range buffers {
			assert.Equal(t, size, bytes.Count(buf[:cap(buf)], []byte{byte(i + 1)}))
		}
	}
}

// Whether the kernel has a huge page to give is its own matter.
func TestLargeBufferAsksForHugePages(t *testing.T) {
	buf := blockdev.Buffer(4 << 20)
	address := uintptr(unsafe.Pointer(&buf[0]))
	assert.Zero(t, address%(2<<20))
	_, err := os.Stat("/sys/kernel/mm/transparent_hugepage")
	assert.Equal(t, err == nil, slices.Contains(flagsOfMemory(t, address), "hg"))
}

// flagsOfMemory are the VmFlags (proc(5)) of the mapping that has the address.
func flagsOfMemory(t *testing.T, address uintptr) []string {
	t.Helper()
	smaps, err := os.ReadFile("/proc/self/smaps")
	require.NoError(t, err)
	within := false
	for line := range strings.Lines(string(smaps)) {
		var from, to uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err == nil {
			within = from <= address && address < to
		}
		if flags, ok := strings.CutPrefix(line, "VmFlags:"); ok && within {
			return strings.Fields(flags)
		}
	}
	require.FailNow(t, "no mapping has the address")
	return nil
}
