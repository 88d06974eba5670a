//go:build embedded

package tarmode

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestUnpackLeavesPageCache: of a file much larger than what may be on its way to the
// disk, not much more than that stays in memory.
func TestUnpackLeavesPageCache(t *testing.T) {
	root := mounted(t, "ext4", 512<<20)
	data := archiveOf(t, fileItem("large", strings.Repeat("large", 8*behindBytes/5)))
	dir, err := os.Open(root)
	require.NoError(t, err)
	_, err = Unpack(context.Background(), dir, bytes.NewReader(data), UnpackOptions{})
	require.NoError(t, err)
	require.NoError(t, dir.Close())
	assert.Less(t, resident(t, filepath.Join(root, "large")), 2*behindBytes)
}

// resident is how much of a file is in the page cache, bytes.
func resident(t *testing.T, path string) int {
	t.Helper()
	cached, err := strconv.Atoi(strings.TrimSpace(command(t, "fincore", "--bytes", "--noheadings", "--output", "RES", path)))
	require.NoError(t, err)
	return cached
}

// TestPackLeavesPageCache: a large file leaves it while it is read, and nothing of it is there afterwards.
func TestPackLeavesPageCache(t *testing.T) {
	const size = 16*dropEach + dropEach/2
	root := mounted(t, "ext4", 512<<20)
	large := filepath.Join(root, "large")
	require.NoError(t, os.WriteFile(large, bytes.Repeat([]byte{1}, size), 0o600))
	command(t, "sync", large)
	dir, err := os.Open(root)
	require.NoError(t, err)
	defer dir.Close()
	nearTheEnd := size
	_, err = Pack(t.Context(), io.Discard, dir, PackOptions{Progress: func(read, _ int64) {
		if read == size-dropEach {
			nearTheEnd = resident(t, large)
		}
	}})
	require.NoError(t, err)
	assert.Less(t, nearTheEnd, size/2)
	assert.Zero(t, resident(t, large))
}

// TestUnpackWaitsForEachFile: the disk is one that ends early, and syncfs of an old kernel.
func TestUnpackWaitsForEachFile(t *testing.T) {
	short := filepath.Dir(t.TempDir()) // where the next ones will be
	command(t, "mount", "-t", "tmpfs", "-o", "size=24m", "short", short)
	t.Cleanup(func() { command(t, "umount", short) })
	dir, err := os.Open(mounted(t, "ext4", 64<<20))
	require.NoError(t, err)
	defer dir.Close()
	var items []item
	for i := range 1500 {
		items = append(items, fileItem(strconv.Itoa(i), strings.Repeat("x", worthStarting/3)))
	}
	u, err := newUnpacker(t.Context(), dir, bytes.NewReader(archiveOf(t, items...)), UnpackOptions{})
	require.NoError(t, err)
	defer u.tree.close()
	u.behind.each = true
	assert.ErrorContains(t, u.run(), "to the disk")
}
