package domain

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/beevik/etree"

	"one-clvm/internal/errtext"
	"one-clvm/internal/xmldoc"
	"one-clvm/opennebula"
	"one-clvm/vmm/cluster"
)

// lines are the serial lines, consoles and channels that end in libvirt or in the emulator.
const lines = "pty unix spicevmc spiceport null vc qemu-vdagent"

// kinds are what devices may be. The others hand a device of the node to the guest (hostdev, its TPM, or a
// network card of the cluster or the SAN), open sockets on it that are not the VM's own, or reach its network as
// one of the node's own programs (passt, too).
var kinds = []struct{ device, attribute, missing, allowed string }{
	{"interface", "type", "user", "bridge network ethernet direct vhostuser"},
	{"interface[@type='direct']/source", "mode", "vepa", "vepa bridge private"},
	{"interface/backend", "type", "default", "default"},
	{"tpm/backend", "type", "", "emulator"},
	{"serial", "type", "pty", lines},
	{"console", "type", "pty", lines},
	{"channel", "type", "pty", lines},
	{"redirdev", "type", "pty", lines},
	{"rng/backend", "model", "", "random builtin"},
}

func checkKinds(root *etree.Element) error {
	for _, k := range kinds {
		for _, element := range root.FindElements("devices/" + k.device) {
			if kind := element.SelectAttrValue(k.attribute, k.missing); !set(k.allowed)[kind] {
				return fmt.Errorf("%w: %s of the %s %q reaches the node; use one of %s", ErrRefused, k.device, k.attribute, kind, k.allowed)
			}
		}
	}
	return nil
}

func checkAddresses(root *etree.Element) error {
	for _, mac := range root.FindElements("devices/interface/mac") {
		if address := strings.ToLower(mac.SelectAttrValue("address", "")); !opennebula.IsMACAddress(address) {
			return fmt.Errorf("%w: %q is not a MAC address", ErrRefused, address)
		}
	}
	return nil
}

// Attach implements Definition. The device is taken as Read would have taken it.
func (d *Domain) Attach(document string) error {
	root, err := readDevice(document, d.owner)
	if err != nil {
		return err
	}
	d.complete(root)
	return d.again(func(domain *etree.Element) error {
		old := find(domain, "", addressOf(root))
		if disk := find(domain, targetOf(root), ""); root.Tag == "disk" && disk != nil && d.owner.same(sourceOf(disk), sourceOf(root)) {
			old = disk
		}
		remove(old)
		domain.SelectElement("devices").AddChild(root.Copy())
		return nil
	})
}

// complete fills in the driver attributes that depend on the domain, as OpenNebula's own scripts do. The value "auto"
// means one queue per vCPU.
func (d *Domain) complete(device *etree.Element) {
	driver := device.SelectElement("driver")
	if driver == nil {
		return
	}
	if strings.EqualFold(driver.SelectAttrValue("queues", ""), "auto") {
		cpus, _ := d.Uses()
		driver.CreateAttr("queues", strconv.Itoa(cpus))
	}
	if device.SelectAttrValue("device", "disk") == "disk" && strings.HasPrefix(targetOf(device), "vd") {
		d.assignIOThread(device, driver)
	}
}

// assignIOThread assigns one of the domain's I/O threads to a virtio disk. Disks that request no thread are
// distributed by DISK_ID.
func (d *Domain) assignIOThread(disk, driver *etree.Element) {
	threads, _ := strconv.Atoi(textOf(d.doc.Root(), "iothreads")) // 0 if the domain has none
	if threads <= 0 {
		driver.RemoveAttr("iothread")
		return
	}
	thread := number(driver, "iothread")
	if thread <= 0 {
		id, _ := d.owner.disk(sourceOf(disk)) // Attach refuses a disk of another VM.
		thread = max(id, 0)%threads + 1
	}
	driver.CreateAttr("iothread", strconv.Itoa(min(thread, threads)))
}

// readDevice is the element of what is attached.
func readDevice(document string, owner Owner) (*etree.Element, error) {
	root, err := xmldoc.Read([]byte(document), "disk", "interface")
	if err != nil {
		return nil, fmt.Errorf("device of VM %d: %w: it is neither a disk nor an interface: %w", owner.VM, ErrRefused, err)
	}
	return root, nil
}

// Detach implements Definition.
func (d *Domain) Detach(target, mac string) error {
	return d.again(func(root *etree.Element) error {
		remove(find(root, target, mac))
		return nil
	})
}

// Resize implements Definition.
func (d *Domain) Resize(cpus int, memoryMiB int64) error {
	return d.again(func(root *etree.Element) error {
		if cpus > 0 {
			vcpu := child(root, "vcpu", "1")
			most, err := strconv.Atoi(strings.TrimSpace(vcpu.Text()))
			if err != nil || cpus > most {
				return fmt.Errorf("%w: %d processors, where the domain has at most %q", ErrRefused, cpus, vcpu.Text())
			}
			vcpu.CreateAttr("current", strconv.Itoa(cpus))
		}
		if memoryMiB > 0 {
			current := child(root, "currentMemory", "")
			current.SetText(strconv.FormatInt(memoryMiB<<10, 10))
			current.CreateAttr("unit", "KiB")
		}
		return nil
	})
}

// Uses implements Definition.
func (d *Domain) Uses() (cpus int, memoryMiB int64) {
	root := d.doc.Root()
	cpus = 1
	if vcpu := root.SelectElement("vcpu"); vcpu != nil {
		cpus, _ = strconv.Atoi(vcpu.SelectAttrValue("current", strings.TrimSpace(vcpu.Text())))
	}
	for _, name := range []string{"currentMemory", "memory"} {
		if e := root.SelectElement(name); e != nil {
			size, _ := strconv.ParseInt(strings.TrimSpace(e.Text()), 10, 64)
			return cpus, size * units[e.SelectAttrValue("unit", "KiB")] >> 10
		}
	}
	return cpus, 0
}

// units of memory that a document may have, in KiB.
var units = map[string]int64{"KiB": 1, "k": 1, "MiB": 1 << 10, "M": 1 << 10, "GiB": 1 << 20, "G": 1 << 20}

func child(parent *etree.Element, name, text string) *etree.Element {
	if e := parent.SelectElement(name); e != nil {
		return e
	}
	e := parent.CreateElement(name)
	e.SetText(text)
	return e
}

// Device implements Definition.
func (d *Domain) Device(target, mac string) cluster.Device {
	device := cluster.Device{Target: target, MAC: mac}
	element := find(d.doc.Root(), target, mac)
	if element != nil {
		text, _ := etree.NewDocumentWithRoot(element.Copy()).WriteToString() // a text takes all
		device.Document = strings.TrimSpace(text) + "\n"
	}
	if mac != "" {
		device.Type = "bridge"
	}
	if mac != "" && element != nil {
		device.Type = element.SelectAttrValue("type", "")
	}
	for _, disk := range d.Disks {
		if disk.Target == target {
			device.Path = disk.Path
		}
	}
	return device
}

// IsEncrypted says whether the volume of that device is a disk which the guest sees decrypted.
func (d *Domain) IsEncrypted(device string) bool {
	return slices.ContainsFunc(d.doc.Root().FindElements("devices/disk[encryption]/source"), func(source *etree.Element) bool {
		return source.SelectAttrValue("dev", "") == device
	})
}

// again changes a copy, checks it, and keeps it.
func (d *Domain) again(change func(root *etree.Element) error) error {
	doc := d.doc.Copy()
	if doc.Root().SelectElement("devices") == nil {
		doc.Root().CreateElement("devices")
	}
	after := &Domain{doc: doc, owner: d.owner}
	err := change(doc.Root())
	if err == nil {
		err = after.check()
	}
	if err != nil {
		return errtext.WithContext(err, "domain of VM %d", d.owner.VM)
	}
	*d = *after
	return nil
}

// find gives the disk with that target, or the interface with that MAC address; nil for none.
func find(root *etree.Element, target, mac string) *etree.Element {
	for _, e := range root.FindElements("devices/*") {
		if target != "" && e.Tag == "disk" && targetOf(e) == target || mac != "" && e.Tag == "interface" && addressOf(e) == mac {
			return e
		}
	}
	return nil
}

func remove(device *etree.Element) {
	if device != nil {
		device.Parent().RemoveChild(device)
	}
}

func targetOf(disk *etree.Element) string { return xmldoc.Attr(disk, "target", "dev") }

func addressOf(nic *etree.Element) string { return strings.ToLower(xmldoc.Attr(nic, "mac", "address")) }

// sourceOf is the device or file of a disk; "" for an empty drive.
func sourceOf(disk *etree.Element) string {
	return cmp.Or(xmldoc.Attr(disk, "source", "file"), xmldoc.Attr(disk, "source", "dev"))
}
