// Package blockdev reads and writes block devices past the page cache. Regular files, which stand in for them
// in tests, go through it: there it is what everybody sees.
package blockdev

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Is says whether f is an open block device.
func Is(f *os.File) bool {
	st, err := f.Stat()
	return err == nil && st.Mode()&os.ModeDevice != 0 && st.Mode()&os.ModeCharDevice == 0
}

// Size is the size in bytes of a block device (BLKGETSIZE64) or a regular file.
func Size(f *os.File) (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	switch {
	case st.Mode().IsRegular():
		return st.Size(), nil
	case !Is(f):
		return 0, fmt.Errorf("%s is neither a block device nor a file", f.Name())
	}
	var size uint64
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), unix.BLKGETSIZE64, uintptr(unsafe.Pointer(&size)))
	if errno != 0 {
		return 0, fmt.Errorf("size of %s: %w", f.Name(), errno)
	}
	return int64(size), nil
}

// LogicalBlock is the smallest unit in bytes that a device reads and writes; 1 for a regular file.
func LogicalBlock(f *os.File) (int64, error) {
	if !Is(f) {
		return 1, nil
	}
	size, err := unix.IoctlGetUint32(int(f.Fd()), unix.BLKSSZGET)
	if err != nil {
		return 0, fmt.Errorf("logical block size of %s: %w", f.Name(), err)
	}
	return int64(size), nil
}

// Alignment is what offsets, lengths and buffers are multiples of past the page cache, bytes: the largest
// logical block in use.
const Alignment = 4096

// Open opens a disk to read all of it, as Direct does.
func Open(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read
	return Direct(f, os.O_RDONLY)
}

// Direct opens a device that is open a second time, past the page cache: a whole disk would push everything
// else out of it, and takes several times as long through it. See Alignment.
func Direct(f *os.File, flags int) (*os.File, error) {
	if Is(f) {
		flags |= unix.O_DIRECT
	}
	out, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", f.Fd()), flags, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s again: %w", f.Name(), err)
	}
	return out, nil
}

// hugePage is the size of a transparent huge page where ordinary ones have 4 KiB, bytes.
const hugePage = 2 << 20

// Buffer is one of size bytes that is aligned. A large one is in huge pages, if the kernel has some: past the page
// cache each page is pinned and becomes a segment of the request, which is split where a device takes fewer.
func Buffer(size int) []byte {
	if size < hugePage {
		return aligned(size, Alignment)
	}
	buf := aligned(size, hugePage)
	_ = unix.Madvise(buf, unix.MADV_HUGEPAGE) // only a hint
	return buf
}

// Buffers are n of size bytes each, a multiple of Alignment, which share the huge pages of one Buffer.
func Buffers(n, size int) [][]byte { return slices.Collect(slices.Chunk(Buffer(n*size), size)) }

func aligned(size, to int) []byte {
	buf := make([]byte, size+to)
	shift := -int(addressOf(buf)) & (to - 1)
	return buf[shift : shift+size : shift+size]
}

func addressOf(p []byte) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(p))) }

// Writer writes a disk, for any number of goroutines. Large parts go past the page cache, which takes less of
// the processors and of the memory that VMs need. Small ones go through it: each would wait for the SAN.
type Writer struct {
	device, direct *os.File
	unflushed      atomic.Int64
	flushed        chan error // how the last flush has ended; empty while there is one
}

const (
	largePart = 512 << 10 // is worth a wait for the device, bytes
	flushEach = 32 << 20  // is what may gather in a device's own cache, bytes
)

// NewWriter writes to a device that is open for writing. Flushing the end of it is the caller's.
func NewWriter(f *os.File) (*Writer, error) {
	direct, err := Direct(f, os.O_WRONLY)
	w := &Writer{device: f, direct: direct, flushed: make(chan error, 1)}
	w.flushed <- nil
	return w, err
}

// WriteAt is io.WriterAt's. Buffer gives what can go past the page cache.
func (w *Writer) WriteAt(p []byte, off int64) (n int, err error) {
	if len(p) < largePart || (int64(addressOf(p))|int64(len(p))|off)%Alignment != 0 {
		return w.device.WriteAt(p, off)
	}
	n, err = w.direct.WriteAt(p, off)
	if w.unflushed.Add(int64(n)) >= flushEach && err == nil {
		err = w.flushMeanwhile()
	}
	return n, err
}

// flushMeanwhile has the device begin with what would else be left for the end.
func (w *Writer) flushMeanwhile() error {
	select {
	case err := <-w.flushed:
		w.unflushed.Store(0)
		go func() { w.flushed <- unix.Fdatasync(int(w.direct.Fd())) }()
		return err
	default:
		return nil
	}
}

// Close leaves the device that it was made of open.
func (w *Writer) Close() error { return errors.Join(<-w.flushed, w.direct.Close()) }
