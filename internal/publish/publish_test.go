package publish

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestErrorNamesTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "missing", "oned.conf")
	_, err := Create(path)
	assert.EqualError(t, err, "create "+path+": no such file or directory")
}

// On NFS, of two attempts at once the first one fails: it never publishes what the second has begun.
func TestTwoAttemptsWithNamedFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "image")
	others := []string{".image.1", ".image.x.saving", ".image2.1.saving"}
	for _, name := range append(others, "image") {
		require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(path), name), []byte("old"), 0o600))
	}
	first, err := createNamed(path)
	require.NoError(t, err)
	_, err = first.WriteString("first")
	require.NoError(t, err)
	second, err := createNamed(path)
	require.NoError(t, err)
	require.ErrorContains(t, first.Publish(), "another attempt")
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, "old", string(content))
	_, err = second.WriteString("second")
	require.NoError(t, err)
	require.NoError(t, second.Publish())
	content, err = os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, "second", string(content))
	entries, err := os.ReadDir(filepath.Dir(path))
	require.NoError(t, err)
	assert.Len(t, entries, 1+len(others))
}

// What the disk has leaves the page cache while more is written, whatever holes are between.
func TestUncached(t *testing.T) {
	const parts, part, apart = 16, startEach / 2, 3 * startEach
	dir, err := os.MkdirTemp("/var/tmp", "uncached") //nolint:usetesting // /tmp may be in memory
	require.NoError(t, err)
	defer os.RemoveAll(dir)
	path, data := filepath.Join(dir, "image"), bytes.Repeat([]byte{1}, part)
	require.NoError(t, Write(path, func(file *File) error {
		to := file.Uncached()
		for i := range int64(parts) {
			_, err := to.WriteAt(data, i*apart)
			require.NoError(t, errors.Join(err, file.Flush())) // a disk that keeps up
		}
		return nil
	}))
	said, err := exec.CommandContext(t.Context(), "fincore", "--bytes", "--noheadings", "--output", "RES", path).Output()
	require.NoError(t, err)
	cached, err := strconv.Atoi(strings.TrimSpace(string(said)))
	require.NoError(t, err)
	assert.LessOrEqual(t, cached, 2*startEach)
}

func TestWriteThatFails(t *testing.T) {
	path := filepath.Join(t.TempDir(), "image")
	var half *File
	err := Write(path, func(file *File) error { half = file; return io.ErrShortWrite })
	assert.EqualError(t, err, io.ErrShortWrite.Error(), "that, and nothing else")
	require.ErrorIs(t, half.Publish(), fs.ErrClosed)
	assert.NoFileExists(t, path)
}
