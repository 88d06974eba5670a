package linuxguest

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
)

// DiskSize is the virtual size of the QCOW2 image in bytes.
const DiskSize = 128 << 20

const (
	sectorSize      = 512
	partitionOffset = 1 << 20
	partitionTable  = 446 // offset in the MBR
)

// createDisk writes the QCOW2 image: an MBR, GRUB's core image in the sectors after it, and one partition.
func (b *builder) createDisk(ctx context.Context) error {
	start, err := b.createBootSectors(ctx)
	if err != nil {
		return err
	}
	raw := filepath.Join(b.tree, "disk.raw")
	if err := os.WriteFile(raw, start, 0o644); err != nil {
		return err
	}
	if err := os.Truncate(raw, DiskSize); err != nil {
		return err
	}
	return runAll(ctx,
		[]string{"mkfs.ext4", "-q", "-F", "-d", filepath.Join(b.tree, rootDirectory), "-E", fmt.Sprint("offset=", partitionOffset), raw, fmt.Sprintf("%dk", (DiskSize-partitionOffset)>>10)},
		[]string{"qemu-img", "convert", "-c", "-f", "raw", "-O", "qcow2", raw, filepath.Join(b.output, QCOW2)},
	)
}

// createBootSectors returns the MBR followed by GRUB's core image. GRUB's boot code loads the core image from
// sector 1 unless grub-install patches it, so no block device is needed.
func (b *builder) createBootSectors(ctx context.Context) ([]byte, error) {
	script := fmt.Sprintf("linux /boot/%s root=/dev/vda1 %s\ninitrd /boot/%s\nboot\n", Kernel, KernelOptions, Initrd)
	if err := os.WriteFile(filepath.Join(b.tree, "grub.cfg"), []byte(script), 0o644); err != nil {
		return nil, err
	}
	_, err := b.runInTree(ctx, "grub-mkimage", "--format=i386-pc", "--config=/grub.cfg", "--prefix=(hd0,msdos1)/boot", "--output=/core.img",
		"biosdisk", "part_msdos", "ext2", "linux", "boot")
	if err != nil {
		return nil, err
	}
	core, err := os.ReadFile(filepath.Join(b.tree, "core.img"))
	if err != nil {
		return nil, err
	}
	mbr, err := os.ReadFile(filepath.Join(b.tree, "usr/lib/grub/i386-pc/boot.img"))
	if err != nil {
		return nil, err
	}
	clear(mbr[partitionTable : sectorSize-2])
	entry := mbr[partitionTable:]
	entry[0], entry[4] = 0x80, 0x83 // bootable, Linux
	binary.LittleEndian.PutUint32(entry[8:], partitionOffset/sectorSize)
	binary.LittleEndian.PutUint32(entry[12:], (DiskSize-partitionOffset)/sectorSize)
	return append(mbr, core...), nil
}
