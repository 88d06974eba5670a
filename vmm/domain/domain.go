// Package domain reads the libvirt document of a VM, refuses whatever in it reaches beyond
// the VM's own (files of the host, other VMs' volumes, programs, options of the emulator),
// and names the VM's volumes by their devices.
//
// The document comes from oned, but users write parts of it (RAW, disks, names), and the
// copy that a cluster starts VMs from lies where oneadmin can write. Root starts the
// result: so it is checked each time it is read, by a list of what is allowed.
package domain

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/beevik/etree"

	"one-clvm/internal/errtext"
	"one-clvm/internal/xmldoc"
	"one-clvm/opennebula"
	"one-clvm/vmm/cluster"
)

// ErrRefused means: the document is none of a VM of OpenNebula, or has something that this
// driver does not let a VM have. Test with errors.Is.
var ErrRefused = errors.New("domain refused")

const (
	maxDocument = 4 << 20             // bytes
	maxDepth    = 2 * xmldoc.MaxDepth // there is room for a device that was attached
)

// Owner says whose domain a document must be, and what the VM has.
type Owner struct {
	VM   int
	Home string // directory in the system datastore
	// Volumes are the devices of the VM's disks on the SAN, by DISK_ID.
	Volumes map[int]string
	// Files are the entries of the home, by name; true for a regular file. Nothing else
	// there may be a disk: a link could lead to any file of the node.
	Files map[string]bool
}

// Disk is a disk of a domain.
type Disk struct {
	ID     int // DISK_ID, or None for an empty drive
	Target string
	Device string // disk, cdrom, floppy, lun
	Path   string // device or file; empty for an empty drive
	Volume bool   // on the SAN
}

// Definition is what a VM is started from, checked: libvirt's document, or a file for Xen.
type Definition interface {
	// Attach adds a disk or a network interface, of which it is given libvirt's document. One that is
	// there already takes its place: the same verb may come twice.
	Attach(document string) error
	// Detach removes the disk with that target, or the interface with that MAC address; one that is not
	// there is fine.
	Detach(target, mac string) error
	// Device is that disk or interface. Without a document there is none.
	Device(target, mac string) cluster.Device
	// Resize changes what of its processors and of its memory the VM starts with; 0 leaves it. What it
	// may grow to stays.
	Resize(cpus int, memoryMiB int64) error
	// Uses is what the VM has of its node when it starts; 0 unknown.
	Uses() (cpus int, memoryMiB int64)
	// Bytes is what may be handed to the hypervisor.
	Bytes() ([]byte, error)
}

// Domain is a document that was checked.
type Domain struct {
	Name  string
	UUID  string
	Disks []Disk

	doc       *etree.Document
	owner     Owner
	completed bool // by libvirt: it may have what that adds
	asItIs    bool // libvirt starts it so: nothing in it may be put right
}

// Read checks a document and puts the devices of the owner's volumes into it. ErrRefused.
func Read(r io.Reader, owner Owner) (*Domain, error) { return read(r, Domain{owner: owner}) }

// CheckCompleted checks a document as libvirt hands it to its hook: completed by libvirt, from a
// file that others may have written, and started as it stands. What libvirt adds is taken away,
// and the rest has to be what Read lets pass without putting it right. ErrRefused.
func CheckCompleted(r io.Reader, owner Owner) error {
	_, err := read(r, Domain{owner: owner, completed: true, asItIs: true})
	return err
}

// ReadSaved is Read of what libvirt has saved with a VM's memory: only with the UUID and the devices'
// addresses that are in it, the memory fits. ErrRefused.
func ReadSaved(r io.Reader, owner Owner) (*Domain, error) {
	return read(r, Domain{owner: owner, completed: true})
}

func read(r io.Reader, d Domain) (*Domain, error) {
	var err error
	if d.doc, err = parse(r); err == nil && d.completed {
		err = dropCompletion(d.doc.Root())
	}
	if err == nil {
		err = d.check()
	}
	if err != nil {
		return nil, errtext.WithContext(err, "domain of VM %d", d.owner.VM)
	}
	return &d, nil
}

func parse(r io.Reader) (*etree.Document, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxDocument+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxDocument {
		return nil, fmt.Errorf("%w: it is larger than %d MiB", ErrRefused, maxDocument>>20)
	}
	if !bytes.HasPrefix(bytes.TrimSpace(data), []byte("<")) {
		return nil, fmt.Errorf("%w: it is no XML: if oned writes files for Xen, this node has to run VMs by xl or xm (HYPERVISOR)", ErrRefused)
	}
	doc := etree.NewDocument()
	doc.ReadSettings = etree.ReadSettings{MaxDepth: maxDepth}
	if err := doc.ReadFromBytes(data); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	for _, token := range doc.Child {
		if _, ok := token.(*etree.Directive); ok {
			return nil, fmt.Errorf("%w: it has a document type", ErrRefused)
		}
	}
	if root := doc.Root(); root == nil || root.Tag != "domain" || root.Space != "" {
		return nil, fmt.Errorf("%w: its root is not domain", ErrRefused)
	}
	return doc, nil
}

func (d *Domain) check() error {
	root := d.doc.Root()
	if kind := root.SelectAttrValue("type", ""); kind != "kvm" && kind != "qemu" {
		return fmt.Errorf("%w: type %q, not kvm or qemu", ErrRefused, kind)
	}
	names := root.SelectElements("name")
	want := opennebula.ServiceName(d.owner.VM)
	if len(names) != 1 || names[0].Text() != want {
		return fmt.Errorf("%w: its name is not %s", ErrRefused, want)
	}
	d.Name, d.UUID = want, textOf(root, "uuid")
	if !d.asItIs {
		d.follow(root)
	}
	if !d.completed {
		nameFirmware(root)
	}
	for _, check := range []func(*etree.Element) error{checkElements, d.readDisks, checkKinds, checkAddresses, checkFirmware, d.checkBootFiles, d.checkPaths} {
		if err := check(root); err != nil {
			return err
		}
	}
	if !d.completed {
		spreadDrives(root)
	}
	return nil
}

// checkElements holds the document's first two floors to what oned writes there.
func checkElements(root *etree.Element) error {
	for _, child := range root.ChildElements() {
		if child.Space != "" || !allowed[child.Tag] {
			return fmt.Errorf("%w: element %s is not allowed%s", ErrRefused, child.FullTag(), why[child.FullTag()])
		}
		if child.Tag != "devices" {
			continue
		}
		for _, device := range child.ChildElements() {
			if device.Space != "" || !devices[device.Tag] {
				return fmt.Errorf("%w: device %s is not allowed%s", ErrRefused, device.FullTag(), why[device.FullTag()])
			}
		}
	}
	return nil
}

func (d *Domain) readDisks(root *etree.Element) error {
	for _, element := range root.FindElements("devices/disk") {
		disk, err := d.readDisk(element)
		if err != nil {
			return err
		}
		for _, other := range d.Disks {
			if disk.Path != "" && disk.Path == other.Path {
				return fmt.Errorf("%w: disks %s and %s are both %s", ErrRefused, other.Target, disk.Target, disk.Path)
			}
			if disk.Target == other.Target {
				return fmt.Errorf("%w: two disks are %s", ErrRefused, disk.Target)
			}
		}
		d.Disks = append(d.Disks, disk)
	}
	return nil
}

// follow puts the places where the VM's files and volumes are now for those where they were when the
// document was written: in another system datastore.
func (d *Domain) follow(root *etree.Element) {
	for _, source := range root.FindElements("devices/disk/source") {
		for i := range source.Attr {
			source.Attr[i].Value = d.owner.place(source.Attr[i].Value)
		}
	}
	for _, name := range []string{"nvram", "kernel", "initrd"} {
		for _, element := range root.FindElements("os/" + name) {
			if text := strings.TrimSpace(element.Text()); text != "" {
				element.SetText(d.owner.place(text))
			}
		}
	}
}

func textOf(parent *etree.Element, name string) string {
	if child := parent.FindElement(name); child != nil {
		return strings.TrimSpace(child.Text())
	}
	return ""
}

// Bytes implements Definition.
func (d *Domain) Bytes() ([]byte, error) {
	var out bytes.Buffer
	_, err := d.doc.WriteTo(&out)
	return out.Bytes(), err
}

// place returns the current path of one of the owner's files or volumes. It returns any other path unchanged.
func (o *Owner) place(text string) string {
	p := strings.ReplaceAll(text, "//", "/") // oned writes /var/lib/one//datastores
	name := path.Base(p)
	if path.Clean(p) != p {
		return text
	}
	for _, device := range o.Volumes { // The devices of a file-backed VG are not below /dev.
		if path.Base(device) == name && strings.Contains(p, "/dev/") {
			return device
		}
	}
	if !strings.HasPrefix(p, "/dev/") && path.Base(path.Dir(p)) == strconv.Itoa(o.VM) {
		return path.Join(o.Home, name)
	}
	return text
}

// same: both paths mean one disk of the owner.
func (o *Owner) same(a, b string) bool {
	first, ok := o.disk(a)
	second, too := o.disk(b)
	return ok && too && first == second
}

// disk finds out which of the owner's disks a path means: HOME/disk.N as oned writes it, or
// the device that this package put there.
func (o *Owner) disk(text string) (id int, ok bool) {
	p := path.Clean(text)
	if !strings.HasPrefix(text, "/") || slices.Contains(strings.Split(text, "/"), "..") {
		return opennebula.None, false
	}
	if number, found := strings.CutPrefix(p, path.Clean(o.Home)+"/disk."); found {
		id, err := strconv.Atoi(number)
		return id, err == nil && id >= 0 && strconv.Itoa(id) == number
	}
	for _, id := range slices.Sorted(maps.Keys(o.Volumes)) {
		if o.Volumes[id] == p {
			return id, true
		}
	}
	return opennebula.None, false
}
