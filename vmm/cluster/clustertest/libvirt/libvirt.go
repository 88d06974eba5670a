// Package libvirt is what all doubles of libvirt have in common: the document of a domain that runs,
// and what becomes of it by the words of virsh.
package libvirt

import (
	"fmt"
	"slices"
	"strings"

	"github.com/beevik/etree"
)

// Domain is one that runs.
type Domain struct{ *etree.Document }

// Read takes a domain's document. What libvirt completes, it has.
func Read(text string) (Domain, error) {
	doc := etree.NewDocument()
	if err := doc.ReadFromString(text); err != nil {
		return Domain{}, err
	}
	if doc.FindElement("domain/devices") == nil {
		return Domain{}, fmt.Errorf("no domain with devices: %s", text)
	}
	return Domain{doc}, nil
}

func (d Domain) String() string {
	text, err := d.WriteToString()
	if err != nil {
		panic(err)
	}
	return text
}

func (d Domain) disk(target string) *etree.Element {
	return d.FindElement("domain/devices/disk/target[@dev='" + target + "']/..")
}

// Disks are the devices or files by target, "" for an empty drive.
func (d Domain) Disks() map[string]string {
	disks := map[string]string{}
	for _, target := range d.FindElements("domain/devices/disk/target") {
		source := target.FindElement("../source")
		disks[target.SelectAttrValue("dev", "")] = ""
		if source != nil {
			disks[target.SelectAttrValue("dev", "")] = source.SelectAttrValue("dev", source.SelectAttrValue("file", ""))
		}
	}
	return disks
}

// NICs are the MAC addresses of the interfaces.
func (d Domain) NICs() (addresses []string) {
	for _, mac := range d.FindElements("domain/devices/interface/mac") {
		addresses = append(addresses, mac.SelectAttrValue("address", ""))
	}
	return addresses
}

// Change is a command of virsh about the domain's devices, with its arguments behind the domain's name, and what it
// reads.
func (d Domain) Change(command string, argv []string, stdin string) error {
	devices := d.FindElement("domain/devices")
	switch command {
	case "attach-device":
		added := etree.NewDocument()
		if err := added.ReadFromString(stdin); err != nil {
			return err
		}
		devices.AddChild(added.Root())
	case "detach-disk", "change-media":
		disk := d.disk(argv[0])
		switch {
		case disk == nil:
			return fmt.Errorf("No disk found whose source path or target is %s", argv[0]) //nolint:staticcheck // libvirt's words
		case command == "detach-disk":
			devices.RemoveChild(disk)
			return nil
		}
		if source := disk.SelectElement("source"); source != nil {
			disk.RemoveChild(source)
		}
		if slices.Contains(argv, "--insert") {
			disk.CreateElement("source").CreateAttr("file", argv[1])
		}
	case "detach-interface":
		nic := d.FindElement("domain/devices/interface/mac[@address='" + argv[2] + "']/..")
		if nic == nil {
			return fmt.Errorf("No interface with MAC address %s was found", argv[2]) //nolint:staticcheck // libvirt's words
		}
		devices.RemoveChild(nic)
	case "reboot", "reset", "setmem", "setvcpus", "blockresize", "domtime":
	default:
		return fmt.Errorf("unknown command: '%s'", strings.TrimSpace(command))
	}
	return nil
}
