//go:build lab

package lab

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
	"one-clvm/lvm/lvm2"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/lab/labtest"
	"one-clvm/test/lab/profile"
)

// twoDisks maps the second half of the LUN as a separate device, and configures LVM to complete moves through lvmpolld,
// as distributions do. The caller starts lvmpolld.
const twoDisks = `dmsetup create second --table '0 33554432 linear ` + cluster.GroupDevice + ` 33554432'
sed -i 's/use_lvmpolld = 0/use_lvmpolld = 1/' /etc/lvm/lvm.conf
`

// A disk of the SAN is emptied while its volumes are in use, by a program that is killed at each step first. A node dies
// in the middle of a move: the next one ends it.
func TestPVMove(t *testing.T) {
	t.Parallel()
	c := labtest.Start(t, profile.Cluster)
	s := &site{T: t, Cluster: c}
	one, two := c.Nodes[0], c.Nodes[1]
	for _, n := range c.Nodes {
		c.Output(t, n, "sh", "-ec", twoDisks+"lvmpolld")
	}
	c.Output(t, one, "pvresize", "-y", "--setphysicalvolumesize", "16g", cluster.GroupDevice)
	c.Output(t, one, "vgextend", cluster.Group, "/dev/mapper/second")
	here, there := s.group(one), s.group(two)
	const used, snapshot, off, large = "lv-one-42-0", "lv-one-42-0_s0", "lv-oneimg-7", "lv-one-43-0"
	for name, on := range map[string]*lvm2.Group{used: here, off: here, large: there} {
		size := map[string]int64{large: 6 << 30}[name]
		_, err := on.Create(t.Context(), lvm.CreateRequest{Name: name, Size: max(size, 16<<20)})
		require.NoError(t, err)
	}
	_, err := here.Activate(t.Context(), off, lvm.Off)
	require.NoError(t, err)
	const pattern = "yes before | head -c 16777216 > /dev/" + cluster.Group + "/" + used + "\nsync"
	c.Output(t, one, "sh", "-ec", pattern)
	_, err = here.Snapshot(t.Context(), lvm.SnapshotRequest{Name: snapshot, Origin: used})
	require.NoError(t, err)
	c.Output(t, one, "sh", "-c", "sleep 1000 < /dev/"+cluster.Group+"/"+used+" > /dev/null 2>&1 &")
	sum := []string{"sha256sum", "/dev/" + cluster.Group + "/" + used, "/dev/" + cluster.Group + "/" + snapshot}
	before := c.Output(t, one, sum...)

	killed := killer(t, one, "pvmove")
	command := []string{cluster.Program, "pvmove", cluster.Group, cluster.GroupDevice}
	killed("lvm.written", command[2:]...) // the disk gets nothing new from then on
	killed("pvmove.turn", command[2:]...)
	_, err = two.Output(t.Context(), command...)
	require.ErrorContains(t, err, "node1 is moving volumes")
	killed("pvmove.started", command[2:]...)
	said, err := one.Output(t.Context(), command...)
	require.ErrorContains(t, err, "move "+cluster.Group+"/"+large+": volume is locked by another node")
	assert.ErrorContains(t, err, snapshot+": snapshots are not moved")
	assert.Contains(t, said, off+" has moved")
	assert.Equal(t, before, c.Output(t, one, sum...))
	assert.True(t, s.volumes(one)[used].Open)
	assert.Equal(t, lvm.Off, s.volumes(one)[off].Mode)
	require.NoError(t, here.Remove(t.Context(), snapshot))

	c.Output(t, two, "pvmove", "--background", "--name", large, cluster.GroupDevice)
	_, err = there.Activate(t.Context(), large, lvm.Shared)
	require.ErrorIs(t, err, lvm2.ErrNotShareable)
	_, err = one.Output(t.Context(), command...)
	require.ErrorContains(t, err, "locked by another node", "LVM would copy it on both")
	require.NoError(t, two.Kill())
	require.Eventually(t, func() bool {
		_, err := here.Activate(t.Context(), large, lvm.Exclusive)
		return err == nil
	}, recovery, time.Second, "the dead node is fenced")
	assert.Contains(t, c.Output(t, one, command...), "is empty")
	c.Output(t, one, "vgreduce", cluster.Group, cluster.GroupDevice)
}
