// Package publish makes files that appear whole or not at all.
package publish

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"one-clvm/internal/failpoint"
)

// File is a file without a name (O_TMPFILE): if this process dies, the file
// goes with it. Where the file system has none (NFS), it has a temporary name next
// to its final one.
type File struct {
	*os.File
	path string
	temp string // its name, if it has one yet

	once sync.Once
	end  error
}

// suffix is that of temporary names.
const suffix = ".saving"

// Create makes a file that will be called path.
func Create(path string) (*File, error) {
	dir, temp := filepath.Dir(path), filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+suffix)
	err := os.Remove(temp)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("create %s: leftover of an earlier try: %w", path, err)
	}
	if err == nil {
		failpoint.Change("remove", temp)
		failpoint.Hit("image.cleared")
	}
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o660)
	if err == nil {
		return &File{File: os.NewFile(uintptr(fd), path), path: path}, nil
	}
	if !errors.Is(err, unix.EOPNOTSUPP) && !errors.Is(err, unix.EISDIR) {
		return nil, fmt.Errorf("create %s: %w", path, err)
	}
	file, err := createNamed(path)
	if err != nil {
		return nil, fmt.Errorf("create %s: %w", path, err)
	}
	return file, nil
}

// createNamed gives the file a temporary name that no other attempt has: the content of one that
// has only begun must never be published by another that has ended. It takes the files of all
// others away, dead or alive: who is still at work fails to publish his.
func createNamed(path string) (*File, error) {
	dir, prefix := filepath.Dir(path), "."+filepath.Base(path)+"."
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		rest, begins := strings.CutPrefix(entry.Name(), prefix)
		number, ends := strings.CutSuffix(rest, suffix)
		if _, err := strconv.ParseInt(number, 10, 64); !begins || !ends || err != nil {
			continue
		}
		if err := os.Remove(filepath.Join(dir, entry.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	temp := filepath.Join(dir, prefix+strconv.FormatInt(time.Now().UnixNano(), 10)+suffix)
	f, err := os.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o660)
	return &File{File: f, path: path, temp: temp}, err
}

// Uncached is for who writes a large file from its beginning to its end, by any number of goroutines. The disk works
// meanwhile, so that little is left for Flush, and what it has leaves the page cache.
func (u *File) Uncached() io.WriterAt { return &uncached{file: u.File} }

// startEach is how much gathers before the disk is given it, bytes.
const startEach = 8 << 20

type uncached struct {
	file    *os.File
	written atomic.Int64
}

// WriteAt waits for no disk, and so leaves the errors of one to Flush.
func (w *uncached) WriteAt(p []byte, off int64) (int, error) {
	n, err := w.file.WriteAt(p, off)
	if w.written.Add(int64(n))%startEach < int64(n) {
		fd := int(w.file.Fd())
		_ = unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE)       // both are only hints
		_ = unix.Fadvise(fd, 0, max(off-startEach, 1), unix.FADV_DONTNEED) // a length of 0 means all
	}
	return n, err
}

// Flush makes the content durable.
func (u *File) Flush() error {
	if err := u.Sync(); err != nil {
		return fmt.Errorf("flush %s: %w", u.path, err)
	}
	return nil
}

// Publish gives the file its name, in place of whatever has it, and makes that durable.
func (u *File) Publish() error {
	u.once.Do(func() { u.end = u.rename() })
	return u.end
}

func (u *File) rename() error {
	if u.temp == "" {
		temp := filepath.Join(filepath.Dir(u.path), "."+filepath.Base(u.path)+suffix)
		failpoint.Change("link", temp)
		if err := linkFD(u.File, temp); err != nil {
			return fmt.Errorf("name %s: %w", temp, err)
		}
		u.temp = temp
		failpoint.Hit("image.named")
	}
	failpoint.Change("rename", u.path)
	err := os.Rename(u.temp, u.path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: another attempt to make this file has begun, and goes on", err)
	}
	if err != nil {
		return errors.Join(err, os.Remove(u.temp))
	}
	failpoint.Hit("image.renamed")
	return errors.Join(syncDir(filepath.Dir(u.path)), u.Close())
}

// Write makes a file of what fill writes: it is there whole and durably, or not at all.
func Write(path string, fill func(*File) error) error {
	file, err := Create(path)
	if err != nil {
		return err
	}
	if err = fill(file); err == nil {
		err = file.Flush()
	}
	if err != nil {
		return errors.Join(err, file.Discard())
	}
	return file.Publish()
}

// WriteFile replaces a small file: after a crash it is the old or the new one.
func WriteFile(path string, content []byte) error {
	return Write(path, func(file *File) error {
		_, err := file.Write(content)
		return err
	})
}

// WriteJSON replaces a small file by what Go's value is in JSON.
func WriteJSON(path string, value any) error {
	data, err := json.MarshalIndent(value, "", " ")
	if err != nil {
		return err
	}
	return WriteFile(path, append(data, '\n'))
}

// ReadJSON reads it; a file that is not there leaves value as it is.
func ReadJSON(path string, value any) error {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(data, value)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func linkFD(f *os.File, to string) error {
	return unix.Linkat(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", f.Fd()), unix.AT_FDCWD, to, unix.AT_SYMLINK_FOLLOW)
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Discard drops a file that was not published, and never is then.
func (u *File) Discard() (err error) {
	u.once.Do(func() {
		u.end = fs.ErrClosed
		err = u.Close()
		if u.temp != "" {
			if gone := os.Remove(u.temp); !errors.Is(gone, fs.ErrNotExist) {
				err = errors.Join(err, gone)
			}
		}
	})
	return err
}
