//go:build lab

package lvm2_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
	"one-clvm/lvm/lvm2"
	lab "one-clvm/test/lab/cluster"
	"one-clvm/test/lab/labtest"
	"one-clvm/test/lab/profile"
)

// A restarted lvmlockd gets the locks of the lvmlockd that was killed.
func TestLVMLockdDies(t *testing.T) {
	t.Parallel()
	for _, p := range []profile.Profile{profile.Cluster, profile.Sanlock} {
		t.Run(p.Name, func(t *testing.T) {
			t.Parallel()
			c, one, two := onNodes(t, p)
			s := &lockdCrash{T: t, Cluster: c, node: c.Nodes[0], one: one, two: two}
			labtest.Part(&s.T, "active LVs keep their locks", s.keepLVLocks)
			labtest.Part(&s.T, "during a report", func() { s.interruptCommand(c.HoldSharedLocks(s.T, s.node)) })
			labtest.Part(&s.T, "during a change", func() { s.interruptCommand(c.HoldLocks(s.T, s.node)) })
			labtest.Part(&s.T, "restart without adoption", s.restartWithoutAdoption)
		})
	}
}

// lockdCrash is the state of TestLVMLockdDies. lvmlockd crashes on node, whose view of the VG is one.
type lockdCrash struct {
	*testing.T
	labtest.Cluster
	node     *lab.Node
	one, two *lvm2.Group
}

func (s *lockdCrash) inspect() lvm2.Inspection {
	i, err := lvm2.Inspect(s.Context(), s.node, []string{lab.Group})
	require.NoError(s, err)
	return i
}

func (s *lockdCrash) activate(vg *lvm2.Group, name string, mode lvm.Mode) lvm.Volume {
	s.Helper()
	v, err := vg.Activate(s.Context(), name, mode)
	require.NoError(s, err)
	return v
}

func (s *lockdCrash) restartAndRecover() {
	s.Helper()
	s.RestartLVMLockd(s.T, s.node, "--adopt", "1")
	recovered, err := lvm2.RecoverLocks(s.Context(), s.node)
	require.NoError(s, err)
	assert.Equal(s, []string{lab.Group}, recovered)
}

func (s *lockdCrash) keepLVLocks() {
	const migrating = "lv-one-43-0"
	s.Output(s.T, s.node, "lvcreate", "--yes", "-an", "--size", "4m", "--name", migrating, lab.Group)
	shared, exclusive := s.activate(s.one, migrating, lvm.Shared), s.activate(s.one, disk, lvm.Exclusive)
	s.restartAndRecover()
	i := s.inspect()
	assert.Equal(s, lvm.Exclusive, i.Locks[exclusive.UUID])
	assert.Equal(s, lvm.Shared, i.Locks[shared.UUID])
	assert.False(s, i.Forgets)
	assert.Empty(s, i.Orphans)
	for _, name := range []string{disk, migrating} {
		_, err := s.two.Activate(s.Context(), name, lvm.Exclusive)
		require.ErrorIs(s, err, lvm.ErrLocked)
	}
	s.activate(s.one, migrating, lvm.Off)
	s.activate(s.two, migrating, lvm.Exclusive)
}

// interruptCommand kills lvmlockd while a command holds the VG lock and the global lock. Both would block every node.
func (s *lockdCrash) interruptCommand(killCommand func()) {
	s.KillLVMLockd(s.T, s.node)
	killCommand()
	s.restartAndRecover()
	s.Output(s.T, s.Nodes[1], "pvchange", "--all", "--deltag", "none") // takes both locks exclusively
}

func (s *lockdCrash) restartWithoutAdoption() {
	v := s.activate(s.one, disk, lvm.Exclusive)
	s.RestartLVMLockd(s.T, s.node)
	i := s.inspect()
	assert.True(s, i.Forgets)
	assert.Empty(s, i.Locks)
	assert.Equal(s, map[string]lvm.Mode{v.UUID: lvm.Exclusive}, i.Orphans)
	_, err := s.node.Output(s.Context(), "vgchange", "--lockstart", lab.Group)
	s.Logf("vgchange --lockstart: %v", err)
	assert.Empty(s, s.inspect().Lockspaces, "vgchange does not rejoin an existing lockspace")

	s.Output(s.T, s.node, "dmsetup", "remove", "/dev/"+lab.Group+"/"+disk) // The VM has stopped in the meantime.
	_, err = lvm2.RecoverLocks(s.Context(), s.node)
	if i.Version < "2.03.25" {
		require.ErrorContains(s, err, "lvmlockd has not adopted the locks "+v.UUID)
		return
	}
	require.NoError(s, err)
	s.activate(s.two, disk, lvm.Exclusive)
}
