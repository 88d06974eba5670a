package adoption

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"one-clvm/admin/audit"
	"one-clvm/agent/facts"
	"one-clvm/disks/steps"
	"one-clvm/internal/diskimage"
	"one-clvm/lvm"
	"one-clvm/opennebula"
)

// Conversion is what a lock manager for a group needs, and what must rest meanwhile.
type Conversion struct {
	Manager string   // that it has
	Needs   []string // on which node, what
	Stops   []string // VMs and volumes that must be off while the group's lock manager changes
}

// ConversionOf judges the change of a group without a lock manager to lvmlockd with dlm, or with
// sanlock where that runs. LVM wants every volume of the group inactive on every node for it.
func ConversionOf(s *audit.State, nodes map[string]*facts.Facts) Conversion {
	c := Conversion{Manager: lvm.NoLockManager}
	if info := s.Nodes[0].Report.Info; info != nil {
		c.Manager = info.LockManager
	}
	if c.Manager != lvm.NoLockManager {
		return c
	}
	for _, n := range s.Nodes {
		name := n.Names[0]
		if f := nodes[name]; f != nil {
			c.Needs = append(c.Needs, needs(name, f)...)
			continue
		}
		c.Needs = append(c.Needs, name+": it did not tell what it has")
	}
	for _, host := range slices.Sorted(maps.Keys(s.Unasked)) {
		c.Needs = append(c.Needs, host+": it could not be asked, and must see no active volume of the group")
	}
	c.Stops = stops(s)
	return c
}

// needs is what one node lacks for lvmlockd.
func needs(name string, f *facts.Facts) []string {
	var all []string
	lack := func(missing bool, what string) {
		if missing {
			all = append(all, name+": "+what)
		}
	}
	lack(!f.Tools["lvmlockctl"], "lvmlockd (package lvm2-lockd)")
	lack(f.LVM == nil || f.LVM.Settings["use_lvmlockd"] != "1", "use_lvmlockd = 1 in lvm.conf, and lvmlockd started")
	if f.Sanlock == nil {
		lack(f.Cluster == nil, "corosync (or sanlock instead of it and of dlm)")
		lack(f.DLM == nil, "dlm_controld (package dlm-controld)")
		lack(f.DLM != nil && len(f.FenceDevices) == 0 && f.Pacemaker == nil, "a fence device in dlm.conf")
	}
	return all
}

// stops are the VMs with disks that are active, and the other active volumes.
func stops(s *audit.State) []string {
	var all []string
	for _, v := range s.Volumes() {
		if len(v.Holders) == 0 {
			continue
		}
		what := "volume " + v.Name
		if name, err := lvm.ParseName(s.Prefix, v.Name); err == nil && name.Kind == lvm.KindDisk {
			what = fmt.Sprintf("VM %d", name.VM)
		}
		what += " on " + v.Holders[0].Names[0]
		if !slices.Contains(all, what) {
			all = append(all, what)
		}
	}
	return all
}

// Saving is what a deployment of an image writes: fs_lvm all of the disk, the suite its data.
type Saving struct {
	Image int
	Disk  int64 // bytes of the disk that is made of it
	Data  int64 // bytes that are allocated in its file
	Disks int   // of VMs in the group that were made of it
}

// Savings measures the images of the VMs' disks in the group, by number. Those that are no files on this
// machine are left out.
func Savings(s *audit.State) []Saving {
	byImage := map[int]*Saving{}
	for _, vm := range s.VMs {
		if last := vm.Last(); last == nil || s.Bases[last.DatastoreID] == "" {
			continue
		}
		for _, disk := range vm.Disks {
			if disk.Volatile() || !strings.HasPrefix(disk.Source, "/") || disk.Size == 0 {
				continue
			}
			found := byImage[disk.ImageID]
			if found == nil {
				data, ok := allocated(disk.Source)
				if !ok {
					continue
				}
				found = &Saving{Image: disk.ImageID, Data: data}
				byImage[disk.ImageID] = found
			}
			found.Disk = max(found.Disk, disk.Size<<20)
			found.Disks++
		}
	}
	var all []Saving
	for _, saving := range byImage {
		saving.Data = min(saving.Data, saving.Disk)
		all = append(all, *saving)
	}
	slices.SortFunc(all, func(a, b Saving) int { return a.Image - b.Image })
	return all
}

// allocated is how many bytes of a file its file system keeps: holes are none.
func allocated(path string) (bytes int64, isFile bool) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return 0, false
	}
	return min(st.Blocks*512, st.Size), true
}

// Mismatch is an image whose file is in another format than its record says.
type Mismatch struct {
	Image           int
	File            string
	Recorded, Found diskimage.Format // "" is raw
	Refused         error            // why the file cannot be converted as it is
}

// Mismatches looks at the image files of OpenNebula's own drivers for LVM that are on this machine. For these
// qemu-img finds the format at each deployment; the suite goes by the record, since a guest may write anything to
// a disk. Before OpenNebula 5.4 an upload stayed as it was, and the upgrade to 6.0 has recorded such files as raw.
func Mismatches(images map[int]opennebula.Image, datastores []opennebula.Datastore) []Mismatch {
	var all []Mismatch
	for _, id := range slices.Sorted(maps.Keys(images)) {
		image := images[id]
		stock := slices.ContainsFunc(datastores, func(ds opennebula.Datastore) bool {
			return ds.ID == image.DatastoreID && slices.Contains(opennebula.StockLVM, ds.TMMAD)
		})
		if mode, err := steps.RecordedMode(&image); !stock || err != nil || mode != "" {
			continue
		}
		m := Mismatch{Image: id, File: image.Source}
		m.Recorded, _ = steps.RecordedFormat(image.Format, image.Template["FORMAT"], image.Template["DRIVER"])
		if m.look() && m.Found != m.Recorded {
			all = append(all, m)
		}
	}
	return all
}

// look finds the format of the file, if that is there.
func (m *Mismatch) look() bool {
	if _, isFile := allocated(m.File); !isFile {
		return false
	}
	file, err := os.Open(m.File)
	if err != nil {
		return false
	}
	defer file.Close() // only read
	head := make([]byte, diskimage.HeadSize)
	n, err := file.ReadAt(head, 0)
	if m.Found = diskimage.Sniff(head[:n]); m.Found != "" {
		_, m.Refused = steps.DiskSize(file, m.Found, file.Name())
	}
	return err == nil || errors.Is(err, io.EOF)
}

// String says what is wrong, and the command that makes the file what is recorded.
func (m Mismatch) String() string {
	recorded, found := cmp.Or(m.Recorded, "raw"), cmp.Or(m.Found, "raw")
	what := fmt.Sprintf("image %d is recorded as %s, and its file %s is %s", m.Image, string(recorded), m.File, string(found))
	if m.Refused != nil {
		return fmt.Sprintf("%s: %v", what, m.Refused)
	}
	file := "'" + strings.ReplaceAll(m.File, "'", `'\''`) + "'"
	return fmt.Sprintf("%s: qemu-img convert -f %s -O %s %s %[4]s.new && mv %[4]s.new %[4]s", what, string(found), string(recorded), file)
}
