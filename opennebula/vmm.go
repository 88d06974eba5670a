package opennebula

import (
	"bytes"
	"fmt"
	"io"
	"path"
	"strconv"
	"strings"

	"github.com/beevik/etree"

	"one-clvm/internal/lazyregexp"
)

// VMMCall is one call of a VMM driver's script by one_vmm_exec, its arguments typed and
// checked. What a verb does not have is None, zero or empty.
type VMMCall struct {
	Verb string
	VM   int
	Host string // where oned believes the VM to be; last argument of every call

	// DeployID is one-VM: the only one that this driver gives, and that oned invents
	// where it has none.
	DeployID string
	// File is the deployment file of deploy, the checkpoint of save and restore, the disk
	// of attach_disk, detach_disk and reconfigure.
	File HomePath
	To   string // of migrate: where to

	Target  string // of a disk: vda
	Index   int    // of a disk's target
	Disk    int    // of resize_disk
	SizeMiB int64  // of resize_disk

	MAC, Bridge, Model, NetDriver string // of a NIC; Model "" for the default

	// Message is VMM_DRIVER_ACTION_DATA where it came as an argument; see ReadsAction.
	Message *VMMAction
}

// VMMAction is VMM_DRIVER_ACTION_DATA.
type VMMAction struct {
	VM *VM
	vm *etree.Element
}

// ServiceName is the name of a VM for the hypervisor and for a cluster: one-42.
func ServiceName(vm int) string { return "one-" + strconv.Itoa(vm) }

// vmmVerbs: one_vmm_exec appends the last two arguments to every call.
var vmmVerbs = verbTable{
	{"deploy", "DEPLOYMENT_FILE HOST", "Defines and starts the VM; its domain is on standard input."},
	{"shutdown", "DEPLOY_ID HOST", "Asks the guest to shut down and waits until it is off."},
	{"cancel", "DEPLOY_ID HOST", "Switches the VM off at once."},
	{"reboot", "DEPLOY_ID HOST", "Asks the guest to reboot."},
	{"reset", "DEPLOY_ID HOST", "Resets the VM."},
	{"save", "DEPLOY_ID CHECKPOINT HOST", "Saves the VM's memory and switches it off."},
	{"restore", "CHECKPOINT HOST [DEPLOY_ID]", "Goes on where save stopped."},
	{"migrate", "DEPLOY_ID NEW_HOST OLD_HOST", "Moves the running VM to another host."},
	{"migrate_local", "DEPLOY_ID NEW_HOST OLD_HOST", "The same, called on the front-end (-l migrate=migrate_local)."},
	{"poll", "DEPLOY_ID HOST", "Prints the VM's state and figures (up to 5.10)."},
	{"attach_disk", "DEPLOY_ID HOME/disk.N TARGET INDEX [DOCUMENT]", "Attaches a disk."},
	{"detach_disk", "DEPLOY_ID HOME/disk.N TARGET INDEX", "Detaches a disk."},
	{"attach_nic", "DEPLOY_ID MAC BRIDGE MODEL [NET_DRIVER] [NIC]", "Attaches a network interface."},
	{"detach_nic", "DEPLOY_ID MAC", "Detaches a network interface."},
	{"snapshot_create", "DEPLOY_ID SNAPSHOT", "Fails: a snapshot of the whole VM would be inside disks in QCOW2. Those of disks are the transfer manager's."},
	{"snapshot_revert", "DEPLOY_ID SNAPSHOT", "Fails, as snapshot_create does."},
	{"snapshot_delete", "DEPLOY_ID SNAPSHOT", "Fails, as snapshot_create does."},
	{"resize_disk", "DEPLOY_ID DISK MIB DOCUMENT HOST", "Tells the running VM its disk's new size."},
	{"resize", "DEPLOY_ID", "Changes processors and memory of the running VM."},
	{"prereconfigure", "DEPLOY_ID TARGET", "Takes the context CD out."},
	{"reconfigure", "DEPLOY_ID TARGET HOME/disk.N", "Puts the new context CD in."},
	{"exec", "[COMMAND…]", "Fails: commands of onevm exec are not run in guests."},
	{"exec_cancel", "[COMMAND…]", "Fails, as exec does."},
}.followedBy("VM_ID HOST")

// VMMVerbs are the names of all scripts of a VMM driver.
var VMMVerbs = vmmVerbs.names()

// VMMUsage is a script's arguments in one line and what it does in another; "" for an
// unknown one.
func VMMUsage(name string) string { return vmmVerbs.usage(name) }

// ParseVMM reads the arguments that one_vmm_exec gave a script, in the form of any version.
func ParseVMM(name string, argv []string) (VMMCall, error) {
	c := VMMCall{Verb: name, Index: None, Disk: None, File: HomePath{Disk: None}}
	if err := vmmVerbs.parse(name, argv, &c); err != nil {
		return VMMCall{}, err
	}
	return c, nil
}

var (
	diskTarget = lazyregexp.New(`^[a-z]{2,4}[a-z]$`) // vda, xvdb, hdc
	domainUUID = lazyregexp.New(`^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`)
	macAddress = lazyregexp.New(`^[0-9a-f]{2}(:[0-9a-f]{2}){5}$`)
	deviceName = lazyregexp.New(`^[A-Za-z0-9_][A-Za-z0-9_.:-]{0,62}$`) // of a bridge, a NIC's model, its target
)

// IsDiskTarget says whether a text can be the target of a disk.
func IsDiskTarget(text string) bool { return diskTarget.MatchString(text) }

// IsMACAddress says whether a text is a MAC address in small letters.
func IsMACAddress(text string) bool { return macAddress.MatchString(text) }

func (c *VMMCall) read(word, text string) (err error) {
	switch word {
	case "VM_ID":
		c.VM, err = argID("VM", text)
	case "HOST", "OLD_HOST":
		c.Host, err = text, CheckHost(text)
	case "NEW_HOST":
		c.To, err = text, CheckHost(text)
	case "DEPLOY_ID":
		c.DeployID = text
	case "DEPLOYMENT_FILE":
		return c.readFile(text, strings.HasPrefix(path.Base(text), "deployment."), "a deployment file (deployment.N)")
	case "CHECKPOINT":
		return c.readFile(text, path.Base(text) == "checkpoint", "a checkpoint")
	case "HOME/disk.N":
		if c.NoContext() {
			return nil
		}
		return c.readFile(text, strings.HasPrefix(path.Base(text), "disk."), "a disk (disk.N)")
	case "TARGET":
		if c.Target = text; !c.NoContext() {
			err = matches(diskTarget, text, "the target of a disk")
		}
	case "INDEX":
		c.Index, err = argID("target index", text)
	case "DISK":
		c.Disk, err = argID("disk", text)
	case "MIB":
		c.SizeMiB, err = argSize(text)
	case "DOCUMENT":
		if c.Message, err = ReadVMMAction(strings.NewReader(text)); err != nil {
			err = fmt.Errorf("%w: %w", ErrUsage, err)
		}
	case "MAC":
		c.MAC = strings.ToLower(text)
		err = matches(macAddress, c.MAC, "a MAC address")
	case "BRIDGE":
		if c.Bridge = text; text != "" { // as of a NIC with NETWORK_MODE=dummy
			err = matches(deviceName, text, "the name of a bridge")
		}
	case "MODEL":
		c.Model, err = nameOrNone(text)
	case "NET_DRIVER":
		c.NetDriver, err = nameOrNone(text)
	case "NIC":
		c.Target, err = nameOrNone(text)
	}
	return err // the other words are those of verbs that only fail
}

// readFile reads a path in the VM's home.
func (c *VMMCall) readFile(text string, fits bool, what string) (err error) {
	if c.File, err = ParseDiskPath(text); err == nil && !fits {
		err = fmt.Errorf("%w: %q is not %s", ErrUsage, text, what)
	}
	return err
}

// nameOrNone reads the name of a device or driver; a dash is none, and so is nothing.
func nameOrNone(text string) (string, error) {
	if text == "-" || text == "" {
		return "", nil
	}
	return text, matches(deviceName, text, "the name of a device or driver")
}

// check makes sure that all arguments are about the same VM. Where oned has no deploy id (a deploy
// that failed is cancelled) it is empty or a dash. OpenNebula's own driver and probe set the domain's UUID.
func (c *VMMCall) check() error {
	given := c.DeployID
	c.DeployID = ServiceName(c.VM)
	switch {
	case given != "" && given != "-" && given != c.DeployID && !domainUUID.MatchString(given):
		return fmt.Errorf("%w: deploy id %q is not %s or a UUID: the VM was deployed by another driver", ErrUsage, given, c.DeployID)
	case c.File.Base != "" && c.File.VM != c.VM:
		return fmt.Errorf("%w: %s is of VM %d, but the VM's id is given as %d", ErrUsage, c.File, c.File.VM, c.VM)
	case c.Message != nil && c.Message.VM.ID != c.VM:
		return fmt.Errorf("%w: the document is of VM %d, but the VM's id is given as %d", ErrUsage, c.Message.VM.ID, c.VM)
	}
	return nil
}

// ReadsAction says that the call's document is on standard input. Up to 4.14 standard input
// is the stream of the commands that follow: only deploy may read it, for the domain.
func (c VMMCall) ReadsAction(v Version) bool {
	return v.AtLeast(5, 0, 0) && c.Verb != "deploy" && c.Message == nil
}

// NoContext says that the call is about the context CD of a VM that has none: that is asked after
// every change of its network interfaces.
func (c VMMCall) NoContext() bool {
	return c.Target == "" && (c.Verb == "prereconfigure" || c.Verb == "reconfigure")
}

// ReadVMMAction reads VMM_DRIVER_ACTION_DATA, in base64 or as it is.
func ReadVMMAction(r io.Reader) (*VMMAction, error) {
	document, err := ReadDocument(r)
	if err != nil {
		return nil, fmt.Errorf("VMM_DRIVER_ACTION_DATA: %w", err)
	}
	root, err := parseRoot(bytes.NewReader(document), "VMM_DRIVER_ACTION_DATA")
	if err != nil {
		return nil, err
	}
	vm := root.SelectElement("VM")
	if vm == nil {
		return nil, fmt.Errorf("VMM_DRIVER_ACTION_DATA: %w: VM is missing", ErrDocument)
	}
	read, err := readVM(vm)
	if err != nil {
		return nil, err
	}
	return &VMMAction{VM: read, vm: vm}, nil
}
