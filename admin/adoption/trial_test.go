package adoption

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent/facts"
	"one-clvm/internal/diskimage"
	"one-clvm/internal/membership"
	"one-clvm/lvm"
	"one-clvm/lvm/lvm2"
	"one-clvm/opennebula"
)

func TestConversion(t *testing.T) {
	s := laidOut()
	s.Unasked["node3"] = "no route"
	ready := &facts.Facts{
		Tools: map[string]bool{"lvmlockctl": true}, LVM: &lvm2.Inspection{Settings: map[string]string{"use_lvmlockd": "1"}},
		Cluster: &membership.Cluster{}, DLM: &membership.DLM{}, FenceDevices: []string{"f"},
	}
	c := ConversionOf(s, map[string]*facts.Facts{"node1": ready})
	assert.Equal(t, lvm.NoLockManager, c.Manager)
	assert.Equal(t, []string{"node2: it did not tell what it has", "node3: it could not be asked, and must see no active volume of the group"}, c.Needs)
	assert.Equal(t, []string{"volume gfs2 on node2", "VM 42 on node1"}, c.Stops)

	bare := &facts.Facts{Tools: map[string]bool{}}
	c = ConversionOf(s, map[string]*facts.Facts{"node1": bare, "node2": ready})
	assert.Len(t, c.Needs, 5)
	bare.Sanlock = &facts.Sanlock{}
	c = ConversionOf(s, map[string]*facts.Facts{"node1": bare, "node2": ready})
	assert.Len(t, c.Needs, 3)

	s.Nodes[0].Report.Info = &lvm.GroupInfo{LockManager: "dlm"}
	assert.Equal(t, Conversion{Manager: "dlm"}, ConversionOf(s, nil))
}

func TestSavings(t *testing.T) {
	s := laidOut()
	source := filepath.Join(t.TempDir(), "image")
	require.NoError(t, os.WriteFile(source, make([]byte, 1<<20), 0o600))
	require.NoError(t, os.Truncate(source, 8<<20)) // the rest is a hole
	for id, vm := range s.VMs {
		vm.Disks[0].Source = source
		s.VMs[id] = vm
	}
	all := Savings(s)
	require.Len(t, all, 1)
	assert.Equal(t, Saving{Image: 7, Disk: 8 << 20, Data: all[0].Data, Disks: 2}, all[0])
	assert.Less(t, all[0].Data, int64(2<<20))
	require.NoError(t, os.Remove(source))
	assert.Empty(t, Savings(s))
}

// fs_lvm has qemu-img find out what a file is, and the suite goes by the record: where the two differ, no VM would
// find a boot sector after the change.
func TestMismatches(t *testing.T) {
	write := func(name string, head ...byte) string {
		path := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(path, append(head, make([]byte, 1024-len(head))...), 0o600))
		return path
	}
	qcow2 := make([]byte, 72)
	copy(qcow2, diskimage.QCOW2Magic+"\x00\x00\x00\x02")
	qcow2[23] = 16 // clusters of 64 KiB
	qcow2[30] = 1  // size of the disk
	backed := slices.Clone(qcow2)
	backed[19] = 9 // length of the backing file's name
	datastores := []opennebula.Datastore{{ID: 1, TMMAD: "fs_lvm"}, {ID: 2, TMMAD: "clvm"}}
	for name, c := range map[string]struct {
		image opennebula.Image
		want  string // "" nothing
	}{
		"recorded as raw by the upgrade": {opennebula.Image{DatastoreID: 1, Format: "raw", Source: write("a", qcow2...)},
			"image 7 is recorded as raw, and its file FILE is qcow2: qemu-img convert -f qcow2 -O raw 'FILE' 'FILE'.new && mv 'FILE'.new 'FILE'"},
		"not recorded":             {opennebula.Image{DatastoreID: 1, Source: write("b's", qcow2...)}, "-f qcow2 -O raw "},
		"with a backing file":      {opennebula.Image{DatastoreID: 1, Source: write("c", backed...)}, "backing file"},
		"converted, and not noted": {opennebula.Image{DatastoreID: 1, Template: map[string]string{"DRIVER": "qcow2"}, Source: write("d")}, "-f raw -O qcow2 "},
		"recorded as it is":        {opennebula.Image{DatastoreID: 1, Format: "qcow2", Source: write("e", qcow2...)}, ""},
		"raw":                      {opennebula.Image{DatastoreID: 1, Format: "raw", Source: write("f")}, ""},
		"the suite's already":      {opennebula.Image{DatastoreID: 2, Format: "raw", Source: write("g", qcow2...)}, ""},
		"not on this machine":      {opennebula.Image{DatastoreID: 1, Format: "raw", Source: "/nonexistent"}, ""},
	} {
		all := Mismatches(map[int]opennebula.Image{7: c.image}, datastores)
		if c.want == "" {
			assert.Empty(t, all, name)
			continue
		}
		require.Len(t, all, 1, name)
		assert.Contains(t, strings.ReplaceAll(all[0].String(), c.image.Source, "FILE"), c.want, name)
	}
}
