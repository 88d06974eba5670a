package opennebula

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/beevik/etree"
)

// VM is what drivers need of one.vm.info, `onevm show -x`, or the document that
// oned's driver processes hand over. The latter has only the last history record.
type VM struct {
	ID       int
	Name     string
	UserName string // owner
	State    State
	LCMState LCMState // counts while State is StateActive

	DeployID string // one-ID or the domain's UUID; empty before the first start

	Registered time.Time // zero where the document does not tell

	Disks   []Disk
	NICs    []NIC
	History []History
	// HasNetwork reports whether OpenNebula runs a network driver for the VM, for a NIC or for a PCI device.
	HasNetwork bool
	// Snapshots of disks, by DISK_ID; since 4.14.
	Snapshots map[int][]Snapshot
	// Backup is how it is backed up (BACKUPS/BACKUP_CONFIG): MODE, FS_FREEZE, …; since 6.6.
	Backup map[string]string
	Chain  Chain
	Access Access
	// Attributes are the simple ones of TEMPLATE.
	Attributes map[string]string
	Features   map[string]string // TEMPLATE/FEATURES
}

// Chain is that of the VM's incremental backups. What is missing is None.
type Chain struct {
	Image     int // that has it, in a backup datastore
	Increment int // the last one
	Newest    int // of all of the VM's backup images
	KeepLast  int // number of increments above which oned has the oldest ones merged; 0 or None is no limit
	Datastore int // that the current or last backup goes to
}

// History is a stay of the VM on a host.
type History struct {
	Seq         int
	Hostname    string // any text: see CheckHost before it goes into a command
	ClusterID   int    // None where the version does not tell
	DatastoreID int    // system datastore; None where the version does not tell
	VMMAD       string
	TMMAD       string    // TM of the system datastore
	Since       time.Time // since when oned has it there, or running there (STIME, RSTIME: seconds); zero where the document does not tell
	Action      int       // number of the last action on this record, 0 if there was none
}

// IsPowerOffMigration reports whether the record was created by "onevm migrate" with --poff or --poff-hard
// (POFF_MIGRATE_ACTION and POFF_HARD_MIGRATE_ACTION, since OpenNebula 5.8).
func (h *History) IsPowerOffMigration() bool { return h.Action == 48 || h.Action == 49 }

// Snapshot of a disk.
type Snapshot struct {
	ID     int
	Parent int // None for the base
}

// ParseVM reads a VM document.
func ParseVM(r io.Reader) (*VM, error) {
	return parseOne(r, "VM", readVM)
}

func readVM(root *etree.Element) (*VM, error) {
	f := &fields{element: root, object: "VM"}
	vm := &VM{
		ID:        f.id("ID"),
		Name:      f.text("NAME"),
		UserName:  f.text("UNAME"),
		DeployID:  f.text("DEPLOY_ID"),
		Snapshots: map[int][]Snapshot{},
	}
	f.object = fmt.Sprintf("VM %d", vm.ID)
	vm.State = State(f.number(None, "STATE"))
	vm.LCMState = LCMState(f.number(None, "LCM_STATE"))
	vm.Attributes = attributes(root.SelectElement("TEMPLATE"))
	vm.Registered = f.time("STIME")
	vm.Features = attributes(root.FindElement("TEMPLATE/FEATURES"))
	vm.NICs = readNICs(root)
	vm.HasNetwork = len(vm.NICs) > 0 || root.FindElement("TEMPLATE/PCI/VN_MAD") != nil
	vm.Access = readAccess(f)
	for _, read := range []func(*etree.Element) error{vm.readDisks, vm.readHistory, vm.readSnapshots, vm.readBackups} {
		if f.err == nil {
			f.err = read(root)
		}
	}
	if f.err != nil {
		return nil, f.err
	}
	return vm, nil
}

func (vm *VM) readBackups(root *etree.Element) error {
	vm.Chain = Chain{None, None, None, None, None}
	backups, config := root.SelectElement("BACKUPS"), root.FindElement("BACKUPS/BACKUP_CONFIG")
	if config == nil {
		return nil
	}
	f := &fields{element: config, object: fmt.Sprintf("backups of VM %d", vm.ID)}
	vm.Backup = attributes(config)
	vm.Chain.Image, vm.Chain.Increment = f.number(None, "INCREMENTAL_BACKUP_ID"), f.number(None, "LAST_INCREMENT_ID")
	vm.Chain.KeepLast, vm.Chain.Datastore = f.number(None, "KEEP_LAST"), f.number(None, "LAST_DATASTORE_ID")
	f.element = backups
	for _, id := range f.ids("BACKUP_IDS") {
		vm.Chain.Newest = max(vm.Chain.Newest, id)
	}
	return f.err
}

func (vm *VM) readDisks(root *etree.Element) error {
	seen := map[int]bool{}
	for _, element := range root.FindElements("TEMPLATE/DISK") {
		disk, err := readDisk(element, vm.ID)
		if err != nil {
			return err
		}
		if seen[disk.ID] {
			return fmt.Errorf("VM %d: %w: two disks have DISK_ID %d", vm.ID, ErrDocument, disk.ID)
		}
		seen[disk.ID] = true
		vm.Disks = append(vm.Disks, disk)
	}
	return nil
}

func (vm *VM) readHistory(root *etree.Element) error {
	for _, element := range root.FindElements("HISTORY_RECORDS/HISTORY") {
		f := &fields{element: element, object: fmt.Sprintf("VM %d HISTORY", vm.ID)}
		vm.History = append(vm.History, History{
			Seq:         f.id("SEQ"),
			Hostname:    f.text("HOSTNAME"),
			ClusterID:   f.number(None, "CID"),
			DatastoreID: f.number(None, "DS_ID"),
			VMMAD:       f.text("VM_MAD", "VMMMAD"),
			TMMAD:       f.text("TM_MAD", "TMMAD"),
			Since:       later(f.time("STIME"), f.time("RSTIME")),
			Action:      f.number(0, "ACTION"),
		})
		if f.err != nil {
			return f.err
		}
	}
	return nil
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (vm *VM) readSnapshots(root *etree.Element) error {
	for _, list := range root.SelectElements("SNAPSHOTS") {
		f := &fields{element: list, object: fmt.Sprintf("VM %d SNAPSHOTS", vm.ID)}
		disk := f.id("DISK_ID")
		for _, element := range list.SelectElements("SNAPSHOT") {
			s := &fields{element: element, object: fmt.Sprintf("VM %d DISK %d SNAPSHOT", vm.ID, disk), err: f.err}
			vm.Snapshots[disk] = append(vm.Snapshots[disk], Snapshot{ID: s.id("ID"), Parent: s.number(None, "PARENT")})
			f.err = s.err
		}
		if f.err != nil {
			return f.err
		}
	}
	return nil
}

// Disk finds a disk by its DISK_ID. The contextualization CD is not among the disks.
func (vm *VM) Disk(id int) (*Disk, error) {
	for i := range vm.Disks {
		if vm.Disks[i].ID == id {
			return &vm.Disks[i], nil
		}
	}
	return nil, fmt.Errorf("VM %d has no disk %d", vm.ID, id)
}

// WasOn says whether a host of that name had the VM at any time, or has it.
func (vm *VM) WasOn(host string) bool {
	return slices.ContainsFunc(vm.History, func(h History) bool { return h.Hostname == host })
}

// Last is the last history record: where the VM is, was last, or, during a
// migration, goes. nil for a VM that was never deployed.
func (vm *VM) Last() *History {
	var last *History
	for i := range vm.History {
		if last == nil || vm.History[i].Seq > last.Seq {
			last = &vm.History[i]
		}
	}
	return last
}

// Previous is the history record before the last: during a migration, where the VM comes from.
// nil for none.
func (vm *VM) Previous() *History {
	for i := range vm.History {
		if vm.History[i].Seq == vm.Last().Seq-1 {
			return &vm.History[i]
		}
	}
	return nil
}
