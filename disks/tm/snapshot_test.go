package tm

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
)

func TestSnapshots(t *testing.T) {
	for _, c := range []struct {
		verb string
		op   agent.Op
	}{
		{"snap_create", agent.OpSnapshot}, {"snap_create_live", agent.OpSnapshot},
		{"snap_delete", agent.OpRemove}, {"snap_revert", agent.OpRevert},
	} {
		b := newBench(t)
		b.oned.datastores[101].Template["SNAPSHOT_SPACE"] = "20"
		b.oned.vm.Snapshots[0] = []opennebula.Snapshot{{ID: 0, Parent: -1}, {ID: 1, Parent: 0}}
		require.NoError(t, b.call(c.verb+" node2:"+home+"/disk.0 1 0 100"), c.verb)
		require.Len(t, b.nodes.reqs, 1, "one connection")
		q := b.nodes.reqs[0]
		assert.Equal(t, c.op, q.Op)
		assert.Contains(t, b.nodes.asked[0], "node2 ")
		assert.Equal(t, 1, *q.Snapshot)
		if c.op == agent.OpSnapshot {
			assert.Equal(t, 20, q.Space)
			assert.Equal(t, 0, *q.Parent)
		}
	}
	b := newBench(t)
	require.NoError(t, b.call("snap_create node1:"+home+"/disk.0 0 0 100"))
	assert.Nil(t, b.nodes.reqs[0].Parent)
	assert.Equal(t, 100, b.nodes.reqs[0].Space, "never invalid")
	b.nodes.fail["node1 snapshot"] = lvm.ErrNoSpace
	err := b.call("snap_create node1:" + home + "/disk.0 0 0 100")
	require.ErrorIs(t, err, lvm.ErrNoSpace)
	assert.ErrorContains(t, err, "VM 0 disk 0")
}

// MVDS writes a persistent disk back to its image file, without its snapshots. oned knows that only
// where PERSISTENT_SNAPSHOTS says so.
func TestNoSnapshotThatOnlyOnedKeeps(t *testing.T) {
	for _, c := range []struct {
		source, word string
		save, ok     bool
	}{
		{"", "", true, false}, {"", "YES", true, false}, {"", "NO", true, true}, {"", "YES", false, true}, {"lv-oneimg-1", "YES", true, true},
	} {
		b := newBench(t)
		disk := &b.oned.vm.Disks[1]
		disk.Save, disk.Attrs["PERSISTENT_SNAPSHOTS"] = c.save, c.word
		if c.source != "" {
			disk.Source = c.source
		}
		err := b.call("snap_create node1:" + home + "/disk.1 0 0 100")
		if c.ok {
			require.NoError(t, err, c)
			continue
		}
		require.ErrorIs(t, err, ErrNotYet, c)
		require.ErrorContains(t, err, "onevm disk-saveas")
		assert.Empty(t, b.nodes.asked)
	}
}

func TestSaveOfASnapshot(t *testing.T) {
	b := newBench(t)
	b.nodes.start = agent.Start{Mode: tarmode.GZIP, Size: 1 << 30}
	require.NoError(t, b.call("cpds node1:"+home+"/disk.0 IMAGE 1 0 100"))
	assert.Equal(t, 1, *b.nodes.reqs[0].Snapshot)
	require.NoError(t, b.call("cpds node1:"+home+"/disk.0 IMAGE -1 0 100"))
	assert.Nil(t, b.nodes.reqs[1].Snapshot)
	require.NoError(t, b.call("cpds node1:"+home+"/disk.0 IMAGE 0 100"), "up to 4.12")
	assert.Nil(t, b.nodes.reqs[2].Snapshot)
}

func TestSnapshotThatOnedCouldNotDeleteIsRefused(t *testing.T) {
	for _, c := range []struct {
		patch   int
		orphans string
		want    error
	}{{2, "NO", ErrNotYet}, {2, "YES", nil}, {3, "NO", nil}} {
		b := newBench(t)
		b.Version = opennebula.Version{Major: 6, Minor: 6, Patch: c.patch}
		b.oned.vm.Disks[0].TMMAD, b.oned.vm.Disks[0].Attrs["ALLOW_ORPHANS"] = "fs_lvm_ssh", c.orphans
		assert.ErrorIs(t, b.call("snap_create node1:"+home+"/disk.0 0 0 100"), c.want, c)
	}
}
