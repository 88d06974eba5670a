//go:build lab

package lab

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/lab/labtest"
	"one-clvm/test/lab/profile"
)

// heldPolling starts an lvmpolld that completes no move while /run/hold exists. It still aborts moves.
const heldPolling = `cat > /run/poll <<'END'
#!/bin/sh
case "$*" in *abort*) ;; *) while test -e /run/hold; do sleep 1; done;; esac
exec /sbin/lvm "$@"
END
install /run/poll /usr/local/bin/poll
touch /run/hold
lvmpolld -B /usr/local/bin/poll`

const (
	movedOrigin   = "lv-one-42-0"
	movedSnapshot = movedOrigin + "_s1"
)

// movedFamily is an origin and its snapshots. With several snapshots, a failed activation leaves the most devices behind.
var movedFamily = []string{movedOrigin, movedOrigin + "_s0", movedSnapshot, movedOrigin + "_s2"}

// startWithTwoPVs starts a cluster whose VG has two physical volumes. Each node runs the script poller. The first node
// has every family, which is an origin followed by its snapshots, active on the first physical volume.
func startWithTwoPVs(t *testing.T, p profile.Profile, poller string, families ...[]string) *site {
	s := &site{T: t, Cluster: labtest.Start(t, p)}
	for _, n := range s.Nodes {
		s.Output(t, n, "sh", "-ec", twoDisks+poller)
	}
	one := s.Nodes[0]
	s.Output(t, one, "pvresize", "-y", "--setphysicalvolumesize", "16g", cluster.GroupDevice)
	for _, family := range families {
		s.Output(t, one, "lvcreate", "-y", "-aey", "-L", "4m", "-n", family[0], cluster.Group)
		for _, snapshot := range family[1:] {
			s.Output(t, one, "lvcreate", "-s", "-c", "64k", "-L", "8m", "-n", snapshot, cluster.Group+"/"+family[0])
		}
	}
	s.Output(t, one, "vgextend", cluster.Group, "/dev/mapper/second")
	return s
}

// writeRandom overwrites the first MiB of each volume with different data, and returns the volumes' checksums.
func (s *site) writeRandom(n *cluster.Node, volumes ...string) string {
	const script = `for v; do dd if=/dev/urandom of=/dev/$0/$v bs=1M count=1 iflag=fullblock oflag=direct status=none; done`
	s.Output(s.T, n, append([]string{"sh", "-ec", script, cluster.Group}, volumes...)...)
	return s.checksums(n, volumes...)
}

// checksums returns a checksum of each volume, read past the page cache.
func (s *site) checksums(n *cluster.Node, volumes ...string) string {
	const script = `for v; do dd if=/dev/$0/$v bs=1M iflag=direct status=none | cksum; done`
	return s.Output(s.T, n, append([]string{"bash", "-o", "pipefail", "-ec", script, cluster.Group}, volumes...)...)
}

// holdOpen keeps a volume open, as a VM does, until release is called.
func (s *site) holdOpen(n *cluster.Node, volume string) (release func()) {
	const script = `exec 3< /dev/$0/$1; sleep 1000 > /dev/null 2>&1 & echo $!`
	pid := strings.TrimSpace(s.Output(s.T, n, "sh", "-ec", script, cluster.Group, volume))
	return func() { s.Output(s.T, n, "kill", pid) }
}

func (s *site) activate(n *cluster.Node, volume string, mode lvm.Mode) {
	s.Helper()
	_, err := s.group(n).Activate(s.Context(), volume, mode)
	require.NoError(s, err)
}

// evacuate runs "tm-clvm pvmove" for the first physical volume.
func (s *site) evacuate(n *cluster.Node) (string, error) {
	return n.Output(s.Context(), cluster.Program, "pvmove", cluster.Group, cluster.GroupDevice)
}

// stopDuringMove starts to move movedSnapshot with LVM's own pvmove, writes to the whole family, and deactivates the
// origin as a stopping VM does. It returns the family's checksums.
func (s *site) stopDuringMove(n *cluster.Node, options ...string) string {
	s.Output(s.T, n, append([]string{"pvmove", "--background", "--name", movedSnapshot, cluster.GroupDevice}, options...)...)
	sums := s.writeRandom(n, movedFamily...)
	s.activate(n, movedOrigin, lvm.Off)
	require.True(s, s.volumes(n)[movedSnapshot].Moving)
	return sums
}

// requireStarts activates movedOrigin, and checks the family's contents and that the move has ended.
func (s *site) requireStarts(n *cluster.Node, sums string) {
	s.Helper()
	s.activate(n, movedOrigin, lvm.Exclusive)
	require.Equal(s, sums, s.checksums(n, movedFamily...))
	require.NotContains(s, s.Output(s.T, n, "lvs", "--all", cluster.Group), "pvmove")
}

// node1 uses a disk with a snapshot and a CLONE=snapshot disk, and the command runs on node2 first.
func TestPVMoveLeavesSnapshotsOfOtherNodes(t *testing.T) {
	t.Parallel()
	const disk, snapshot, image, clone = "lv-one-42-0", "lv-one-42-0_s0", "lv-oneimg-7", "lv-one-43-0"
	s := startWithTwoPVs(t, profile.Cluster, "lvmpolld", []string{disk, snapshot}, []string{image, clone})
	one, two := s.Nodes[0], s.Nodes[1]
	releaseDisk, releaseClone := s.holdOpen(one, disk), s.holdOpen(one, clone)
	s.writeRandom(one, disk)

	output, err := s.evacuate(two)
	assert.ErrorContains(t, err, snapshot+": snapshots are not moved")
	assert.ErrorContains(t, err, clone+": snapshots are not moved")
	assert.ErrorContains(t, err, disk+": volume is locked by another node")
	assert.ErrorContains(t, err, image+": volume is locked by another node")
	assert.NotContains(t, output, "has moved")
	assert.NotContains(t, s.Output(t, two, "lvs", "--all", "-o", "devices", cluster.Group), "second")

	s.writeRandom(one, disk, clone)
	sums := s.checksums(one, disk, snapshot, image, clone)
	releaseDisk()
	releaseClone()
	for _, origin := range []string{disk, image} {
		s.activate(one, origin, lvm.Off)
		s.activate(two, origin, lvm.Exclusive)
	}
	assert.Equal(t, sums, s.checksums(two, disk, snapshot, image, clone), "the writes after the command survive")
}

// A VM stops while its snapshot is being moved. Each case leaves the origin active on node1, without a move.
func TestVMStartsWhileSnapshotIsMoved(t *testing.T) {
	t.Parallel()
	s := startWithTwoPVs(t, profile.Cluster, heldPolling, movedFamily)
	one, two := s.Nodes[0], s.Nodes[1]

	t.Log("it starts on the other node, and the extents of the aborted copy are not considered clean")
	sums := s.stopDuringMove(one)
	s.Output(t, one, "vgchange", "--addtag", lvm.TagClean, cluster.Group)
	s.requireStarts(two, sums)
	assert.NotContains(t, s.Output(t, two, "vgs", "-o", "tags", cluster.Group), lvm.TagClean)
	s.activate(two, movedOrigin, lvm.Off)
	s.requireStarts(one, sums)

	t.Log("it starts on the same node, after pvmove --atomic and a failed lvchange")
	sums = s.stopDuringMove(one, "--atomic")
	_, err := one.Output(t.Context(), "lvchange", "-aey", cluster.Group+"/"+movedOrigin)
	require.ErrorContains(t, err, "Input/output error")
	s.requireStarts(one, sums)

	t.Log("deactivation releases the lock that a failed lvchange has kept")
	sums = s.stopDuringMove(one)
	_, err = two.Output(t.Context(), "lvchange", "-aey", cluster.Group+"/"+movedOrigin)
	require.ErrorContains(t, err, "Input/output error")
	_, err = s.group(one).Activate(t.Context(), movedOrigin, lvm.Exclusive)
	require.ErrorIs(t, err, lvm.ErrLocked)
	s.activate(two, movedOrigin, lvm.Off)
	assert.NotContains(t, s.Output(t, two, "dmsetup", "ls"), lvm.MapperName(cluster.Group)+"-lv")

	t.Log("a node that cannot run pvmove reports why, and leaves the volume to other nodes")
	s.Output(t, two, "sed", "-i", "s/use_lvmpolld = 1/use_lvmpolld = 0/", "/etc/lvm/lvm.conf")
	_, err = s.group(two).Activate(t.Context(), movedOrigin, lvm.Exclusive)
	require.ErrorContains(t, err, "start lvmpolld on this node")
	s.requireStarts(one, sums)

	t.Log("the snapshot can be removed, as when a CLONE=snapshot VM is terminated")
	s.stopDuringMove(one)
	require.NoError(t, s.group(one).Remove(t.Context(), movedSnapshot))
	assert.Equal(t, lvm.Off, s.volumes(one)[movedOrigin].Mode)
}

func TestVMStartsWhileSnapshotIsMovedWithoutLockManager(t *testing.T) {
	t.Parallel()
	s := startWithTwoPVs(t, profile.Single, heldPolling, movedFamily)
	s.requireStarts(s.Nodes[0], s.stopDuringMove(s.Nodes[0]))
}

func TestVMStartsWhileSnapshotIsMovedUnderSanlock(t *testing.T) {
	t.Parallel()
	s := startWithTwoPVs(t, profile.Sanlock, heldPolling, movedFamily)
	s.requireStarts(s.Nodes[1], s.stopDuringMove(s.Nodes[0]))
}

// The command finds a snapshot's move that an earlier release or an administrator has started.
func TestPVMoveAbortsSnapshotMove(t *testing.T) {
	t.Parallel()
	s := startWithTwoPVs(t, profile.Cluster, heldPolling, movedFamily)
	one, two := s.Nodes[0], s.Nodes[1]

	t.Log("node2 moves the snapshot while the VM on node1 writes to the old extents")
	release := s.holdOpen(one, movedOrigin)
	s.Output(t, two, "pvmove", "--background", "--name", movedSnapshot, cluster.GroupDevice)
	sums := s.writeRandom(one, movedFamily...)
	_, err := s.evacuate(two)
	require.ErrorContains(t, err, "locked by another node")
	assert.NotContains(t, s.Output(t, two, "dmsetup", "ls"), "pvmove", "node2 has stopped copying")
	s.Output(t, one, "pvchange", "--allocatable", "n", "/dev/mapper/second") // so that the origin cannot move yet
	_, err = s.evacuate(one)
	require.ErrorContains(t, err, movedSnapshot+": snapshots are not moved")
	require.False(t, s.volumes(one)[movedSnapshot].Moving)
	release()
	s.activate(one, movedOrigin, lvm.Off)
	s.requireStarts(two, sums)

	t.Log("the VM has stopped, and the command runs on the other node")
	s.Output(t, two, "pvchange", "--allocatable", "y", "/dev/mapper/second")
	sums = s.stopDuringMove(two)
	s.Output(t, one, "rm", "/run/hold")
	output, err := s.evacuate(one)
	require.ErrorContains(t, err, movedSnapshot+": snapshots are not moved")
	assert.Contains(t, output, movedOrigin+" has moved")
	assert.Equal(t, lvm.Off, s.volumes(one)[movedOrigin].Mode)
	s.requireStarts(two, sums)
}

// The process is killed after each step. Each attempt starts from what the previous attempt has left.
func TestAbortOfSnapshotMoveSurvivesKills(t *testing.T) {
	t.Parallel()
	s := startWithTwoPVs(t, profile.Cluster, heldPolling, movedFamily)
	one, two := s.Nodes[0], s.Nodes[1]
	killed := killer(t, two, "pvmove")
	for _, points := range [][]string{
		{"snapmove.locked", "snapmove.dirty", "snapmove.mirrored", "snapmove.cleared", "snapmove.mirrored"},
		{"snapmove.active"},
		{"snapmove.aborted"},
	} {
		sums := s.stopDuringMove(one)
		for _, point := range points {
			killed(point, cluster.Group, cluster.GroupDevice)
		}
		s.requireStarts(two, sums)
		s.activate(two, movedOrigin, lvm.Off)
		s.requireStarts(one, sums)
	}
}
