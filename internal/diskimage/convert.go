package diskimage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"one-clvm/internal/failpoint"
	"one-clvm/internal/run"
)

// The limits of qemu-img.
const (
	maxMemory   = 1 << 30 // of address space, bytes
	leastTime   = time.Minute
	leastPerSec = 4 << 20  // bytes of the disk; a slower conversion is considered hung
	maxOverhead = 64 << 20 // bytes that a QCOW2 file may have in addition to 9/8 of its disk
)

// qemu-img receives its files as descriptors, because they may have no name. rawSource forces the format raw, whatever
// the disk begins with.
const (
	sourcePath = "/proc/self/fd/3"
	targetPath = "/proc/self/fd/4"
	rawSource  = `json:{"driver":"raw","file":{"driver":"%s","filename":"` + sourcePath + `"}}`
)

// MakeQCOW2 converts a raw disk of size bytes, in a file or on a device, to a new, empty QCOW2 file. It runs qemu-img
// with limits on memory, time and file size. The caller flushes the file.
func MakeQCOW2(ctx context.Context, r run.Runner, from, to *os.File, size int64) error {
	st, err := from.Stat()
	if err != nil {
		return err
	}
	driver := "file"
	if st.Mode()&os.ModeDevice != 0 {
		driver = "host_device"
	}
	timeout := leastTime + time.Duration(size/leastPerSec)*time.Second
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("qemu-img did not finish in %s", timeout))
	defer cancel()
	input := fmt.Sprintf(rawSource, driver)
	_, err = r.Run(ctx, run.Cmd{
		Path: "prlimit", Args: []string{
			"--as=" + strconv.Itoa(maxMemory), "--cpu=" + strconv.Itoa(int(timeout.Seconds())), "--core=0",
			"--fsize=" + strconv.FormatInt(size+size/8+maxOverhead, 10), "qemu-img", "convert", "-O", "qcow2", input, targetPath,
		},
		// Each thread's arena of the C library takes 64 to 128 MiB of address space. A few arenas would use up
		// maxMemory, and qemu-img would abort.
		Env:   []string{"MALLOC_ARENA_MAX=1"},
		Files: []*os.File{from, to}, DiesWithCaller: true,
	})
	failpoint.Hit("qcow2.converted")
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	var failed *run.Error
	if !errors.As(err, &failed) {
		return err
	}
	// The command line and the descriptors are of no use to the user.
	message := strings.NewReplacer(input, "raw disk", sourcePath, "raw disk", targetPath, "QCOW2 file").Replace(failed.Stderr)
	return fmt.Errorf("%s (qemu-img: %w)", strings.Join(strings.Fields(strings.ReplaceAll(message, "qemu-img: ", "")), " "), failed.Err)
}
