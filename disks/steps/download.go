package steps

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"one-clvm/internal/diskimage"
	"one-clvm/internal/run"
	"one-clvm/opennebula"
)

// IsBackupURL reports whether the PATH of an image names a disk in a backup, as after oneimage restore.
func IsBackupURL(path string) bool {
	return strings.HasPrefix(path, "rsync://") || strings.HasPrefix(path, "restic://")
}

// ReadBackup downloads a disk of a backup and calls read with the running download and its format: QCOW2, or "" for
// a raw disk.
//
// No other format is detected, because the first bytes of a raw backup belong to the guest. The QCOW2 signature is
// reliable: the first release, which wrote raw backups, wrapped a disk that starts with the signature in a QCOW2 file.
func (x *Executor) ReadBackup(ctx context.Context, url string, read func(*bufio.Reader, diskimage.Format) error) error {
	ctx, cancel := context.WithCancel(ctx)
	r, feed := io.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = feed.CloseWithError(x.downloadDisk(ctx, url, feed)) // nil is the end of the file
	}()
	defer func() { cancel(); _ = r.Close(); <-ended }()

	content, format := bufio.NewReaderSize(r, 256<<10), diskimage.Format("")
	head, err := content.Peek(len(diskimage.QCOW2Magic))
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if string(head) == diskimage.QCOW2Magic {
		format = diskimage.QCOW2
	}
	err = read(content, format)
	if errors.Is(err, diskimage.ErrFormat) || errors.Is(err, diskimage.ErrRefused) {
		err = fmt.Errorf("backup %s: %w", url, err)
	}
	return err
}

// downloadDisk writes a disk of a backup to w. An empty download is an error, because it would restore a disk of
// zeros: OpenNebula's downloader exits with status 0 and no output if its helper for rsync:// or restic:// fails.
func (x *Executor) downloadDisk(ctx context.Context, url string, w io.Writer) error {
	disk := &counter{Writer: w}
	said, err := x.Download(ctx, url, disk)
	if err == nil && disk.n == 0 {
		err = fmt.Errorf("backup %s: the downloader brought nothing, and said %q: as oneadmin, %s --nodecomp '%s' - | wc -c must count the disk's bytes; then restore again", url, strings.TrimSpace(said), x.downloader(), url)
	}
	return err
}

// counter counts what is written.
type counter struct {
	io.Writer
	n int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.Writer.Write(p)
	c.n += int64(n)
	return n, err
}

// Download writes what a URL leads to, by the program that oned itself uses for it, and gives what
// that said. Its status counts: what it has written up to a failure is not whole.
func (x *Executor) Download(ctx context.Context, url string, w io.Writer) (said string, err error) {
	res, err := x.Runner.Run(ctx, run.Cmd{Path: x.downloader(), Args: []string{"--nodecomp", url, "-"}, Env: opennebula.CommandEnv(), Stdout: w})
	if errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("%w; it comes with OpenNebula", err)
	}
	return string(res.Stderr), err
}

func (x *Executor) downloader() string { return filepath.Join(x.Remotes, "datastore/downloader.sh") }
