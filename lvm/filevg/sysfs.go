package filevg

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"one-clvm/internal/lazyregexp"
)

// What the kernel says about loop devices, without opening one: an open that lasts a
// moment makes another process's mount, mkfs or deactivation fail.

const sysBlock = "/sys/block"

var loopName = lazyregexp.New(`^loop([0-9]{1,7})$`)

// attached are the numbers of the loop devices over a file that has, or had, the path pv. root is
// /sys/block.
func attached(root, pv string) ([]int, error) {
	entries, err := os.ReadDir(root)
	if err != nil {
		return nil, fmt.Errorf("list loop devices: %w", err)
	}
	var numbers []int
	for _, entry := range entries {
		match := loopName.FindStringSubmatch(entry.Name())
		if match == nil {
			continue
		}
		file, err := os.ReadFile(filepath.Join(root, entry.Name(), "loop/backing_file"))
		if err != nil && !isDetached(err) {
			return nil, fmt.Errorf("list loop devices: %w", err)
		}
		if strings.TrimSuffix(string(file), "\n") == pv {
			number, _ := strconv.Atoi(match[1]) // digits only
			numbers = append(numbers, number)
		}
	}
	return numbers, nil
}

// isDetached: the attributes vanish with the backing file, also while they are read.
func isDetached(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV) || errors.Is(err, syscall.ENXIO)
}

// writeCounters are the kernel's counters of the changes to a block device. They are only compared.
type writeCounters struct{ inFlight, written, discarded string }

// readWriteCounters returns the counters of a device. root is /sys/block. The fields are described in the kernel's
// Documentation/block/stat.rst.
func readWriteCounters(root, device string) (writeCounters, error) {
	var files [3][]string
	for i, name := range []string{"queue/iostats", "inflight", "stat"} { // A write leaves inflight after it has entered stat.
		text, err := os.ReadFile(filepath.Join(root, device, name))
		if err != nil {
			return writeCounters{}, fmt.Errorf("cannot count the writes to %s: %w", device, err)
		}
		files[i] = strings.Fields(string(text))
	}
	enabled, inFlight, stat := files[0], files[1], files[2]
	if !slices.Equal(enabled, []string{"1"}) || len(inFlight) < 2 || len(stat) < 7 {
		return writeCounters{}, fmt.Errorf("cannot count the writes to %s: the kernel keeps no statistics; write 1 to %s/%[1]s/queue/iostats", device, root)
	}
	counters := writeCounters{inFlight: inFlight[1], written: stat[6]}
	if len(stat) > 13 { // Linux before 4.19 counts discarded sectors as written.
		counters.discarded = stat[13]
	}
	return counters, nil
}
