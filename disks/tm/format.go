package tm

import (
	"fmt"
	"os"

	"one-clvm/cxmrc"
	"one-clvm/disks/steps"
	"one-clvm/internal/diskimage"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
)

// imageForm is what an image file is.
type imageForm struct {
	mode   tarmode.Mode
	format diskimage.Format // of mode RAW, the disk is in such a file
	detect bool             // the record does not say, and DETECT_FORMAT lets the first bytes decide, as the original drivers did
}

func (f imageForm) String() string {
	if f.format != "" {
		return f.format.String()
	}
	return string(f.mode)
}

// formOf decides what an image is by its record: MODE in its template; else a FORMAT or
// DRIVER that names a disk's format; else a file system type in its template makes it a tar; else it is
// a raw disk, whatever it begins with.
func formOf(disk *opennebula.Disk, image *opennebula.Image, cfg *cxmrc.Config) (form imageForm, err error) {
	if form.mode, err = steps.RecordedMode(image); err != nil {
		return form, err
	}
	format := formatOf(disk, image)
	switch {
	case image.Template["MODE"] != "":
	case steps.IsBackupURL(image.Path) && format != diskimage.QCOW2: // a raw backup; OpenNebula has probed the guest's data
		form.mode = tarmode.RAW
	case diskimage.Unread(image.Format):
		return form, fmt.Errorf("image %d is a disk in the format %s: make a QCOW2 file of it (qemu-img convert -O qcow2), and register that", image.ID, image.Format)
	case format != "":
		form.mode, form.format = tarmode.RAW, format
	case form.mode == "":
		form.mode, form.detect = tarmode.RAW, cfg.Bool("DETECT_FORMAT")
	}
	return form, nil
}

// formatOf goes by the image's record, and by the disk's where that has no word.
func formatOf(disk *opennebula.Disk, image *opennebula.Image) diskimage.Format {
	format, _ := steps.RecordedFormat(image.Format, image.Template["FORMAT"], image.Template["DRIVER"], disk.Driver, disk.Format)
	return format
}

// savable refuses a persistent image whose file could not be written again when the VM ends.
func (f imageForm) savable() error {
	if f.format == "" || f.format == diskimage.QCOW2 {
		return nil
	}
	return fmt.Errorf("a persistent image cannot be %s: make a QCOW2 file of it (qemu-img convert -O qcow2), and register that", f.format)
}

// detectMode is the original drivers' rule for images without a word about them: a
// compressed tar is a tar, another compressed file a compressed disk, the rest raw.
func detectMode(image *os.File) (tarmode.Mode, error) {
	compressed, err := tarmode.SniffFile(image)
	if err != nil {
		return "", err
	}
	var disk, tar tarmode.Mode
	switch compressed {
	case tarmode.Gzip:
		disk, tar = tarmode.GZIP, tarmode.TGZ
	case tarmode.Zstd:
		disk, tar = tarmode.ZSTD, tarmode.TZST
	default:
		return tarmode.RAW, nil
	}
	if _, _, err := tarmode.ReadIdentity(image, tar); err != nil {
		return disk, nil //nolint:nilerr // not a tar, then
	}
	return tar, nil
}
