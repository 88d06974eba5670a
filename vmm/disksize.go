package vmm

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// PrintDiskSizes prints DISK_SIZE for each VM that runs on this node from a clvm system datastore. The size of a
// disk is the size of its logical volume. sysfs is the mount point of sysfs.
func (d *Driver) PrintDiskSizes(ctx context.Context, sysfs string) error {
	location, err := opennebula.ReadDatastoreLocation(d.Stdin)
	if err != nil {
		return err
	}
	datastores, err := os.ReadDir(location)
	if err != nil {
		return err
	}
	survey, err := d.survey(ctx)
	if err != nil {
		return err
	}
	var lines strings.Builder
	for _, vm := range survey.here() {
		for _, datastore := range datastores {
			directory := filepath.Join(location, datastore.Name(), strconv.Itoa(vm.VM))
			if sizes := readDiskSizes(directory, sysfs); len(sizes) > 0 {
				lines.WriteString(opennebula.FormatDiskSizes(vm.VM, sizes))
			}
		}
	}
	_, err = io.WriteString(d.Stdout, lines.String())
	return err
}

// readDiskSizes returns the size in MiB, by DISK_ID, of each active logical volume that a VM directory links to. It
// returns nothing if the directory does not exist or belongs to another transfer manager.
func readDiskSizes(directory, sysfs string) map[int]int64 {
	if datastore, err := readDatastoreIn(directory); err != nil || datastore.TMMAD != onedconf.StorageDriver {
		return nil
	}
	entries, _ := os.ReadDir(directory) // The VM may have just been terminated.
	sizes := map[int]int64{}
	for _, entry := range entries {
		suffix, isDisk := strings.CutPrefix(entry.Name(), "disk.")
		if disk, err := opennebula.ParseID(suffix); isDisk && err == nil {
			if size, ok := readDeviceSize(filepath.Join(directory, entry.Name()), sysfs); ok {
				sizes[disk] = size
			}
		}
	}
	return sizes
}

// readDeviceSize returns the size of a block device in MiB. It does not open the device, because an open device
// cannot be deactivated.
func readDeviceSize(path, sysfs string) (size int64, ok bool) {
	var stat unix.Stat_t
	if unix.Stat(path, &stat) != nil || stat.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0, false
	}
	text, err := os.ReadFile(fmt.Sprintf("%s/dev/block/%d:%d/size", sysfs, unix.Major(stat.Rdev), unix.Minor(stat.Rdev)))
	if err != nil {
		return 0, false
	}
	const sectorsPerMiB = 2048
	sectors, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return sectors / sectorsPerMiB, err == nil
}
