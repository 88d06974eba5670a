package lvm2_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
	"one-clvm/lvm/lvm2"
	"one-clvm/lvm/lvm2/lvmfake"
)

const oldDisk = "/dev/sdb"

// used is a group with a volume that node a has, one that b has, one that both have, and one that is off.
func used(t *testing.T) *cluster {
	c := newCluster(lvmfake.LockDLM)
	ctx := t.Context()
	for name, on := range map[string]*lvm2.Group{"lv-one-1-0": c.a, "lv-one-2-0": c.b, "home": c.a, "lv-oneimg-7": c.a} {
		_, err := on.Create(ctx, lvm.CreateRequest{Name: name, Size: extent})
		require.NoError(t, err)
	}
	for _, on := range []*lvm2.Group{c.a, c.b} {
		_, err := on.Activate(ctx, "home", lvm.Shared)
		require.NoError(t, err)
	}
	_, err := c.a.Activate(ctx, "lv-oneimg-7", lvm.Off)
	require.NoError(t, err)
	_, err = c.a.TagGroup(ctx, lvm.NewTags(lvm.TagClean), nil)
	require.NoError(t, err)
	return c
}

// evacuate runs EvacuatePV on a node and returns the names of the moved volumes.
func evacuate(t *testing.T, g *lvm2.Group, node string) (moved []string, err error) {
	t.Helper()
	err = g.EvacuatePV(t.Context(), oldDisk, node, func(volume string, done, size int64) {
		if done == size {
			moved = append(moved, volume)
		}
	})
	return moved, err
}

// Each node moves what it has, and the first one what is off; what both have is left, with what to do.
func TestEvacuatePV(t *testing.T) {
	c := used(t)
	release := c.hostA.Open(vg, "lv-one-1-0")
	defer release()
	moved, err := evacuate(t, c.a, "a")
	assert.ElementsMatch(t, []string{"lv-one-1-0", "lv-oneimg-7"}, moved)
	require.ErrorIs(t, err, lvm.ErrLocked)
	assert.ErrorContains(t, err, "vg-one/lv-one-2-0")
	assert.ErrorContains(t, err, "vg-one/home")
	assert.ErrorContains(t, err, "unmount it on all nodes")

	moved, err = evacuate(t, c.b, "b")
	assert.Equal(t, []string{"lv-one-2-0"}, moved)
	assert.ErrorContains(t, err, "vg-one/home")
	for _, g := range []*lvm2.Group{c.a, c.b} {
		_, err := g.Activate(t.Context(), "home", lvm.Off)
		require.NoError(t, err)
	}
	moved, err = evacuate(t, c.b, "b")
	require.NoError(t, err)
	assert.Equal(t, []string{"home"}, moved)

	info, volumes, err := c.a.Report(t.Context())
	require.NoError(t, err)
	assert.Empty(t, info.Tags, "the space that was left is not clean, and nobody moves anything")
	modes := map[string]lvm.Mode{}
	for _, v := range volumes {
		modes[v.Name] = v.Mode
	}
	assert.Equal(t, map[string]lvm.Mode{"home": lvm.Off, "lv-one-1-0": lvm.Exclusive, "lv-one-2-0": lvm.Off, "lv-oneimg-7": lvm.Off}, modes, "as they were")
	assert.False(t, c.store.Torn())
}

// A volume is deleted while others move: it has another name, and is still there.
func TestEvacuatePVFollowsNames(t *testing.T) {
	c := used(t)
	var moved []string
	_ = c.a.EvacuatePV(t.Context(), oldDisk, "a", func(volume string, done, size int64) {
		if done < size {
			return
		}
		if moved = append(moved, volume); len(moved) == 1 {
			require.NoError(t, another(c).Rename(t.Context(), "lv-oneimg-7", "lv-onedel-7"))
		}
	})
	assert.Equal(t, []string{"lv-one-1-0", "lv-onedel-7"}, moved)
}

// A VM is powered off while its disk moves, or the last copy of an image ends.
func TestEvacuatePVContinuesAfterVMStops(t *testing.T) {
	c := used(t)
	var moved []string
	off := false
	err := c.a.EvacuatePV(t.Context(), oldDisk, "a", func(volume string, done, size int64) {
		switch {
		case done == size:
			moved = append(moved, volume)
		case volume == "lv-one-1-0" && !off:
			off = true
			typed(t, c.hostA, "lvchange -an "+vg+"/"+volume)
		}
	})
	require.ErrorContains(t, err, "vg-one/home")
	assert.NotContains(t, err.Error(), "lv-one-1-0")
	assert.Contains(t, moved, "lv-one-1-0")
	v, err := c.a.Volume(t.Context(), "lv-one-1-0")
	require.NoError(t, err)
	assert.Equal(t, lvm.Off, v.Mode, "as it was left")
	assert.Contains(t, c.pauses.all, time.Minute, "in which another node may have taken it")
}

// A volume that was off, and does not fit on the other disks, stays nobody's.
func TestEvacuatePVWithoutSpace(t *testing.T) {
	c := used(t)
	c.hostA.Inject(lvmfake.Fault{Program: "pvmove", Calls: -1, Status: 5, Stderr: "  Insufficient free space\n"})
	moved, err := evacuate(t, c.a, "a")
	require.ErrorContains(t, err, "Insufficient free space")
	assert.Empty(t, moved)
	last := ""
	for _, call := range c.hostA.Calls() {
		if strings.Contains(call, "lv-oneimg-7") {
			last = call
		}
	}
	assert.Contains(t, last, "lvchange --config devices{scan_lvs=0 issue_discards=0} -an ", "LVM has locked it first")
}

// LVM would have the second node go on with the first one's move.
func TestOneNodeMoves(t *testing.T) {
	for name, begun := range map[string]func(*cluster){
		"a move that was typed":     func(c *cluster) { typed(t, c.hostA, "pvmove -b -n lv-one-1-0 "+oldDisk) },
		"another node at its start": func(c *cluster) { typed(t, c.hostA, "vgchange --addtag one-clvm-pvmove=a "+vg) },
	} {
		c := used(t)
		begun(c)
		moved, err := evacuate(t, c.b, "b")
		require.ErrorIs(t, err, lvm.ErrLocked, name)
		assert.Empty(t, moved, name)
		assert.False(t, c.store.Torn(), name)
		info, err := c.b.Info(t.Context())
		require.NoError(t, err)
		assert.NotContains(t, info.Tags, "one-clvm-pvmove=b", name)

		_, _ = evacuate(t, c.a, "a") // the first one goes on
		moved, _ = evacuate(t, c.b, "b")
		assert.Equal(t, []string{"lv-one-2-0"}, moved, name)
	}
}

// Two nodes would each copy over what the other one writes.
func TestNoMigrationWhileMoving(t *testing.T) {
	c := used(t)
	typed(t, c.hostA, "pvmove -b -n lv-one-1-0 "+oldDisk)
	_, err := c.a.Activate(t.Context(), "lv-one-1-0", lvm.Shared)
	require.ErrorIs(t, err, lvm2.ErrNotShareable)
	assert.ErrorContains(t, err, "wait until that has ended")
	v, err := c.a.Volume(t.Context(), "lv-one-1-0")
	require.NoError(t, err)
	assert.Equal(t, lvm.Exclusive, v.Mode)
}

func TestEvacuatePVRefuses(t *testing.T) {
	for lockType, disks := range map[string]map[string]string{
		lvmfake.LockDLM:  {"/dev/sdc": "physical volume", "sdb": "specify its path", "--version": "specify its path"},
		lvmfake.LockNone: {oldDisk: "run \"pvmove /dev/sdb\" on one node, but only while no volume of the group is active on another node"},
	} {
		for disk, want := range disks {
			c := newCluster(lockType)
			err := c.a.EvacuatePV(t.Context(), disk, "a", func(string, int64, int64) {})
			require.ErrorContains(t, err, want, disk)
			assert.Empty(t, c.hostA.Writers(), disk)
		}
	}
}

// typed is a command that a person types on a node.
func typed(t *testing.T, on *lvmfake.Host, line string) {
	t.Helper()
	_, err := on.Run(t.Context(), runLine(line))
	require.NoError(t, err)
}

// A snapshot has no lock of its own, so LVM would move it while another node writes to it.
func TestSnapshotsAreNeverMoved(t *testing.T) {
	c := used(t)
	const snapshot = "lv-one-1-0_s0"
	_, err := c.a.Snapshot(t.Context(), lvm.SnapshotRequest{Name: snapshot, Origin: "lv-one-1-0"})
	require.NoError(t, err)
	for node, g := range map[string]*lvm2.Group{"a": c.a, "b": c.b} {
		moved, err := evacuate(t, g, node)
		assert.NotContains(t, moved, snapshot)
		assert.ErrorContains(t, err, snapshot+": snapshots are not moved")
	}
}

// LVM's own pvmove frees extents without wiping them.
func TestCleanTagGoesBeforeLVMsOwnPVMove(t *testing.T) {
	_, err := evacuate(t, newCluster(lvmfake.LockNone).a, "a")
	assert.ErrorContains(t, err, "vgchange --deltag one-clvm-clean vg-one")

	c := newCluster(lvmfake.LockCLVMD)
	_, err = c.a.TagGroup(t.Context(), lvm.NewTags(lvm.TagClean), nil)
	require.NoError(t, err)
	_, err = evacuate(t, c.a, "a")
	require.ErrorContains(t, err, "pvmove "+oldDisk)
	info, err := c.a.Info(t.Context())
	require.NoError(t, err)
	assert.Empty(t, info.Tags)
}
