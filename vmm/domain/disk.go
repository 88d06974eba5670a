package domain

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/beevik/etree"

	"one-clvm/internal/lazyregexp"
	"one-clvm/internal/xmldoc"
	"one-clvm/opennebula"
)

var targetName = lazyregexp.New(`^[a-z]{2,3}[a-z]{1,3}$`) // vda, xvdb, sdaa

// diskParts are the elements of a disk. What is missing here leads elsewhere (backingStore,
// mirror, auth, …) or lets two VMs write (shareable).
var diskParts = set("source target driver address readonly serial wwn vendor product boot iotune alias blockio geometry encryption")

func (d *Domain) readDisk(element *etree.Element) (Disk, error) {
	disk := Disk{ID: opennebula.None, Device: element.SelectAttrValue("device", "disk"), Target: targetOf(element)}
	if !targetName.MatchString(disk.Target) {
		return disk, fmt.Errorf("%w: a disk has the target %q", ErrRefused, disk.Target)
	}
	if kind := element.SelectAttrValue("type", ""); kind != "file" && kind != "block" {
		return disk, fmt.Errorf("%w: disk %s: type %q: only disks that are volumes or files of the VM can be used", ErrRefused, disk.Target, kind)
	}
	seen := map[string]bool{}
	for _, part := range element.ChildElements() {
		if part.Space != "" || !diskParts[part.Tag] {
			return disk, fmt.Errorf("%w: disk %s: element %s is not allowed%s", ErrRefused, disk.Target, part.FullTag(), why[part.FullTag()])
		}
		if seen[part.Tag] {
			return disk, fmt.Errorf("%w: disk %s: two elements %s", ErrRefused, disk.Target, part.Tag)
		}
		seen[part.Tag] = true
		if part.Tag == "encryption" && !isLUKS(part) {
			return disk, fmt.Errorf("%w: disk %s: only LUKS with a passphrase that the node's libvirt has (LUKS_SECRET) is an encryption", ErrRefused, disk.Target)
		}
	}
	return disk, d.readSource(element, &disk)
}

// isLUKS: the document has the name of a passphrase alone, which opens nothing but this disk.
func isLUKS(encryption *etree.Element) bool {
	secrets := encryption.ChildElements()
	return encryption.SelectAttrValue("format", "") == "luks" && len(secrets) == 1 && secrets[0].Tag == "secret" &&
		secrets[0].SelectAttrValue("type", "") == "passphrase"
}

// readSource finds out what the disk is, and makes it what it has to be.
func (d *Domain) readSource(element *etree.Element, disk *Disk) error {
	source := element.SelectElement("source")
	if source == nil || len(source.Attr) == 0 {
		if disk.Device == "cdrom" || disk.Device == "floppy" {
			return nil // an empty drive
		}
		return fmt.Errorf("%w: disk %s has no source", ErrRefused, disk.Target)
	}
	if len(source.Attr) != 1 || len(source.ChildElements()) > 0 || source.Attr[0].Space != "" || !slices.Contains([]string{"file", "dev"}, source.Attr[0].Key) {
		return fmt.Errorf("%w: disk %s: its source has more than a path", ErrRefused, disk.Target)
	}
	text := source.Attr[0].Value
	id, ok := d.owner.disk(text)
	if !ok {
		return fmt.Errorf("%w: disk %s: %q is neither a volume of VM %d nor a disk in %s", ErrRefused, disk.Target, text, d.owner.VM, d.owner.Home)
	}
	disk.ID = id
	if device, found := d.owner.Volumes[id]; found {
		disk.Path, disk.Volume = device, true
		if d.asItIs && text != device {
			return fmt.Errorf("%w: disk %s: %q leads to its volume %s by way of a link", ErrRefused, disk.Target, text, device)
		}
		return d.useVolume(element, source, disk)
	}
	name := fmt.Sprintf("disk.%d", id)
	if !d.owner.Files[name] {
		return fmt.Errorf("%w: disk %s: VM %d has neither a volume nor a file for %s: deploy it again", ErrRefused, disk.Target, d.owner.VM, name)
	}
	disk.Path = path.Join(d.owner.Home, name)
	element.CreateAttr("type", "file")
	source.Attr = nil
	source.CreateAttr("file", disk.Path)
	return d.useFile(element, disk)
}

// useVolume makes the disk a raw block device, whatever its first bytes are.
func (d *Domain) useVolume(element, source *etree.Element, disk *Disk) error {
	if disk.Device == "lun" {
		return fmt.Errorf("%w: disk %s: device lun would let the guest send SCSI commands to the SAN", ErrRefused, disk.Target)
	}
	if format := formatOf(element); d.asItIs && format != "raw" {
		return fmt.Errorf("%w: disk %s: a volume of the format %s could name other files of the node", ErrRefused, disk.Target, format)
	}
	element.CreateAttr("type", "block")
	source.Attr = nil
	source.CreateAttr("dev", disk.Path)
	driver := rawDriver(element)
	driver.CreateAttr("cache", chooseCacheMode(driver))
	return nil
}

// chooseCacheMode returns the cache mode of a volume: the requested mode, or none by default. With io=native, libvirt
// accepts only the modes that bypass the page cache.
//
// The nodes do not share their page caches. QEMU 4.0 and later drop the cache during a live migration, and libvirt
// refuses to migrate a cached disk with an older QEMU.
func chooseCacheMode(driver *etree.Element) string {
	mode := driver.SelectAttrValue("cache", "")
	cached := slices.Contains([]string{"writeback", "writethrough", "unsafe"}, mode)
	if mode == "directsync" || cached && driver.SelectAttrValue("io", "") != "native" {
		return mode
	}
	return "none"
}

// useFile: a file in the home is a CD or a floppy disk, or raw. A format that can name other
// files would be read by the emulator. Up to 3.8 oned gives CDs the format of disks.
func (d *Domain) useFile(element *etree.Element, disk *Disk) error {
	if format := formatOf(element); format != "raw" && (d.asItIs || disk.Device != "cdrom") {
		return fmt.Errorf("%w: disk %s: a file of the format %s is not allowed, only raw", ErrRefused, disk.Target, format)
	}
	rawDriver(element)
	return nil
}

func rawDriver(disk *etree.Element) *etree.Element {
	driver := disk.SelectElement("driver")
	if driver == nil {
		driver = xmldoc.Add(disk, "driver", "name", "qemu")
	}
	driver.CreateAttr("type", "raw")
	return driver
}

// formatOf is that of a disk, which libvirt takes for raw where none is said.
func formatOf(disk *etree.Element) string {
	if driver := disk.SelectElement("driver"); driver != nil {
		return driver.SelectAttrValue("type", "raw")
	}
	return "raw"
}

// nameFirmware says where the firmware's memory is, which OpenNebula calls by the VM's name. libvirt makes it
// by copying, so it is of the firmware's own format, whatever FIRMWARE_FORMAT says. A comma in its name was an
// option of the emulator to libvirt before 4.6.
func nameFirmware(root *etree.Element) {
	code := path.Ext(textOf(root, "os/loader"))
	for _, nvram := range root.FindElements("os/nvram") {
		home, name := path.Split(strings.TrimSpace(nvram.Text()))
		name, found := strings.CutSuffix(name, ".fd")
		if !found {
			continue
		}
		nvram.RemoveAttr("format")
		end := ".fd"
		if code == ".qcow2" {
			nvram.CreateAttr("format", "qcow2")
			end = code
		}
		nvram.SetText(home + strings.ReplaceAll(name, ",", "_") + end)
	}
}

// checkFirmware: the guest writes its nvram. In another format than before, what it wrote could
// name files of the node for the emulator to read; so the file's name, which stays, says which.
func checkFirmware(root *etree.Element) error {
	for _, nvram := range root.FindElements("os/nvram") {
		format := "raw"
		if path.Ext(strings.TrimSpace(nvram.Text())) == ".qcow2" {
			format = "qcow2"
		}
		if said := nvram.SelectAttrValue("format", "raw"); said != format {
			return fmt.Errorf("%w: nvram %q is of the format %s, and not %s", ErrRefused, nvram.Text(), format, said)
		}
	}
	return nil
}
