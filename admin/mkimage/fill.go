package mkimage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"one-clvm/internal/mkfs"
	"one-clvm/internal/owner"
	"one-clvm/internal/publish"
	"one-clvm/lvm"
	"one-clvm/tarmode"
)

// fill writes the image's content, flushes it, and notes what became of it.
func (j *job) fill(ctx context.Context, file *publish.File) error {
	write := j.disk
	if j.Mode.Tar() {
		write = j.tar
	}
	err := write(ctx, file)
	if err == nil {
		dir := j.ds.BasePath
		if j.volume { // it may have no directory
			dir = filepath.Dir(dir)
		}
		err = owner.Like(dir, file.File)
	}
	if err == nil {
		err = file.Flush()
	}
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(file.Fd()), &st); err != nil {
		return err
	}
	j.result.Bytes = st.Blocks * 512
	j.result.Template = j.template()
	if j.volume {
		j.result.Template = j.volumeTemplate()
	}
	return ctx.Err()
}

// template is what oned is told. SOURCE is where the image is already: oned copies nothing.
func (j *job) template() string {
	lines := []string{
		fmt.Sprintf("NAME=%q", j.Name), `TYPE="OS"`, `FORMAT="raw"`, fmt.Sprintf("SOURCE=%q", j.source),
		j.size(), fmt.Sprintf("MODE=%q", string(j.Mode)),
	}
	if j.Mode.Tar() {
		lines = append(lines, j.fileSystem())
	}
	return strings.Join(lines, "\n") + "\n"
}

// size names it twice: OpenNebula up to 7.2 may throw SIZE away, and keeps LV_SIZE.
func (j *job) size() string {
	mib := lvm.RoundUp(j.result.Size, 1<<20) >> 20
	return fmt.Sprintf("SIZE=\"%d\"\nLV_SIZE=\"%dM\"", mib, mib)
}

// fileSystem names it twice: OpenNebula 5.x throws FSTYPE away, and keeps FS.
func (j *job) fileSystem() string { return fmt.Sprintf("FSTYPE=%q\nFS=%q", j.FSType, j.FSType) }

// packed has write's output compressed.
func (j *job) packed(to io.Writer, write func(io.Writer) error) error {
	packer, err := tarmode.NewCompressor(to, j.Mode.Compression(), j.cfg.Int("COMPRESS_LEVEL"))
	if err != nil {
		return err
	}
	return errors.Join(write(packer), packer.Close())
}

// tar makes a compressed tar, of a directory, of another tar, or of nothing.
func (j *job) tar(ctx context.Context, to *publish.File) error {
	directory := j.From
	switch j.Format {
	case Tar:
		return j.packed(to, func(w io.Writer) error { return j.transcode(ctx, w) })
	case Nothing:
		empty, err := os.MkdirTemp("", "one-clvm-mkimage-")
		if err != nil {
			return err
		}
		defer os.Remove(empty) // what is left of it holds nothing
		directory = empty
	}
	return j.packed(to, func(w io.Writer) error { return j.pack(ctx, w, directory) })
}

func (j *job) pack(ctx context.Context, to io.Writer, path string) error {
	root, err := os.Open(path)
	if err != nil {
		return err
	}
	total, err := dataBelow(ctx, path)
	if err == nil {
		var stats tarmode.PackStats
		stats, err = tarmode.Pack(ctx, to, root, tarmode.PackOptions{Progress: func(bytes, _ int64) { j.Progress(bytes, total) }})
		j.result.Content = stats.Bytes
	}
	return errors.Join(err, root.Close())
}

// dataBelow is what the files of a tree take, for the progress: it may be wrong, where files change or cannot be
// looked at. What is mounted in the tree is not packed.
func dataBelow(ctx context.Context, root string) (total int64, err error) {
	var top unix.Stat_t
	if err := unix.Stat(root, &top); err != nil {
		return 0, fmt.Errorf("%s: %w", root, err)
	}
	err = filepath.WalkDir(root, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return ctx.Err()
		}
		info, err := entry.Info()
		if err != nil {
			return ctx.Err()
		}
		st, ok := info.Sys().(*syscall.Stat_t)
		switch {
		case !ok:
		case entry.IsDir() && st.Dev != top.Dev:
			return fs.SkipDir
		case info.Mode().IsRegular():
			total += min(info.Size(), st.Blocks*512) / max(int64(st.Nlink), 1)
		}
		return ctx.Err()
	})
	return total, err
}

// transcode compresses an archive anew.
func (j *job) transcode(ctx context.Context, to io.Writer) error {
	source, total, err := j.openArchive(ctx)
	if err != nil {
		return err
	}
	counted := &counter{ctx: ctx, r: source, told: func(n int64) { j.Progress(n, total) }}
	err = tarmode.NameArchive(inspected(counted, to), j.getSourceName())
	j.result.Content = counted.n
	return errors.Join(err, source.Close())
}

// inspected hands on an archive as a plain one, and refuses one that no VM could be deployed of.
func inspected(source io.Reader, to io.Writer) error {
	plain, err := tarmode.Decompress(source, tarmode.TGZ)
	if err != nil {
		return err
	}
	return errors.Join(tarmode.Inspect(io.TeeReader(plain, to), true), plain.Close())
}

// disk makes a disk: the file itself, or compressed into it.
func (j *job) disk(ctx context.Context, file *publish.File) error {
	if j.Mode == tarmode.RAW {
		return j.rawDisk(ctx, file.File)
	}
	raw, err := publish.Create(j.path + ".raw") // it never gets its name
	if err != nil {
		return err
	}
	err = j.rawDisk(ctx, raw.File)
	if err == nil {
		err = j.compressDisk(ctx, raw.File, file)
	}
	return errors.Join(err, raw.Discard())
}

// rawDisk fills an empty file with a disk.
func (j *job) rawDisk(ctx context.Context, to *os.File) (err error) {
	switch j.Format {
	case Nothing, Directory, Tar:
		err = j.makeFS(ctx, to)
		if err == nil && j.mounts() {
			err = j.unpack(ctx, to)
		}
	default:
		err = j.copyDisk(ctx, to)
	}
	if err != nil {
		return err
	}
	j.result.Size = max(j.result.Size, j.Size)
	return to.Truncate(j.result.Size)
}

// makeFS makes a file system in the file, with the files of a directory if there is one:
// mke2fs reads them, with their owners, and mounts nothing.
func (j *job) makeFS(ctx context.Context, to *os.File) error {
	if err := to.Truncate(j.Size); err != nil {
		return err
	}
	j.result.Size = j.Size
	fs := mkfs.Spec{Type: j.FSType, File: to, Zeroed: true}
	if j.Format == Directory && !j.mounts() {
		fs.Tree = j.From
	}
	if err := j.identify(ctx, &fs); err != nil {
		return err
	}
	err := mkfs.Make(ctx, j.Runner, fs)
	if errors.Is(err, mkfs.ErrUUIDInUse) {
		j.result.Warnings = append(j.result.Warnings, fmt.Sprintf("the file system gets a new UUID: another one on this machine has %s", fs.UUID))
		fs.UUID = ""
		err = mkfs.Make(ctx, j.Runner, fs)
	}
	return err
}

// identify has the file system found by the UUID and label that an archive has of it. That on standard input is read once.
func (j *job) identify(ctx context.Context, fs *mkfs.Spec) error {
	if j.Format != Tar || j.From == "-" {
		return nil
	}
	source, _, err := j.openArchive(ctx)
	if err != nil {
		return err
	}
	fs.UUID, fs.Label, err = tarmode.ReadIdentityFrom(source, tarmode.TGZ)
	_ = source.Close() // its beginning is all that was wanted
	if fs.Label != "" && (!tarmode.IsLabel(fs.Label) || !mkfs.LabelFits(fs.Type, fs.Label)) {
		j.result.Warnings = append(j.result.Warnings, fmt.Sprintf("the file system gets no label: %q is too long for %s, or has blanks or accents", fs.Label, fs.Type))
		fs.Label = ""
	}
	return err
}

// counter counts what is read, and stops when its context ends.
type counter struct {
	ctx  context.Context
	r    io.Reader
	n    int64
	told func(int64)
}

func (c *counter) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := c.r.Read(p)
	c.n += int64(n)
	c.told(c.n)
	return n, err
}
