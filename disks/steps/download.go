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

// DownloadDisk writes the disk that a URL of a backup leads to. It refuses one without a byte, which would
// put zeros in the place of a disk: what is to be run for rsync:// and restic:// the downloader asks another
// script; where that fails, it runs nothing, and ends well.
func (x *Executor) DownloadDisk(ctx context.Context, url string, w io.Writer) error {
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

// BackupFormat returns the format of a disk in a backup: QCOW2, or "" for a raw disk. It consumes nothing of content.
//
// No other format is detected, because the first bytes of a raw backup belong to the guest. The QCOW2 signature is
// safe: the first release, which wrote raw backups, wrapped every disk that starts with the signature in a QCOW2 file.
func BackupFormat(content *bufio.Reader) (diskimage.Format, error) {
	head, err := content.Peek(len(diskimage.QCOW2Magic))
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return "", err
	case string(head) == diskimage.QCOW2Magic:
		return diskimage.QCOW2, nil
	}
	return "", nil
}
