package blockdev

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// SectorsChanged returns the kernel's count of the sectors that were written to or discarded from the block device at
// path. It returns 0 for a regular file. The count does not grow if the device's queue/iostats is 0.
func SectorsChanged(path string) (uint64, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return 0, &os.PathError{Op: "stat", Path: path, Err: err}
	}
	if st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0, nil
	}
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(st.Rdev), unix.Minor(st.Rdev)))
	if err != nil {
		return 0, fmt.Errorf("read the I/O statistics of %s: %w", path, err)
	}
	const written, discarded = 6, 13 // Documentation/block/stat.rst; the second exists since Linux 4.18
	var sum uint64
	for i, field := range strings.Fields(string(text)) {
		if i != written && i != discarded {
			continue
		}
		sectors, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("parse the I/O statistics of %s: %w", path, err)
		}
		sum += sectors
	}
	return sum, nil
}
