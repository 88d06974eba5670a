//go:build oned

package oned

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/test/guest"
	"one-clvm/test/lab/cluster"
)

// vm is one in which the guest counts on disk 0.
type vm struct {
	*site
	id   int
	vg   string         // the VG of the disks; "" is the lab's VG
	last guest.Counters // when it was looked at
	// virtio: after a live migration, the BIOS reports successful writes to a virtio disk as failed.
	virtio bool
}

// stateTime bounds what oned takes for a step of a VM: emulation in emulation, on a busy machine.
const stateTime = 10 * time.Minute

// is waits until oned has the VM in a state. An error in its log ends the test, and so does a step
// that failed.
func (v *vm) is(state string) *opennebula.VM {
	v.Helper()
	var now *opennebula.VM
	name := func() string {
		if now.State == opennebula.StateActive {
			return now.LCMState.String()
		}
		return now.State.String()
	}
	v.await(fmt.Sprintf("VM %d is %s", v.id, state), stateTime, func() bool {
		var err error
		now, err = v.oned.VM(v.Context(), v.id)
		require.NoError(v, err)
		v.noError()
		if now.State == opennebula.StateActive && now.LCMState.Failed() {
			require.FailNow(v, name(), v.storedError(v.id))
		}
		return name() == state
	})
	return now
}

// noError looks into the VM's log.
func (v *vm) noError() {
	v.Helper()
	path, _ := v.logs(v.id)
	log, err := os.ReadFile(path)
	if !errors.Is(err, fs.ErrNotExist) {
		require.NoError(v, err)
	}
	require.NotContains(v, string(log), "[E]")
}

// runsOn waits until oned has the VM running on a node, and the guest has written there since it was
// looked at, and booted so often in all.
func (v *vm) runsOn(n *cluster.Node, boots int) {
	v.Helper()
	v.await(fmt.Sprintf("VM %d is on %s", v.id, n.Name), stateTime, func() bool {
		now := v.is("RUNNING")
		return now.History[len(now.History)-1].Hostname == n.Name
	})
	var now guest.Counters
	v.await("the guest writes", stateTime, func() bool {
		now = v.counters(n)
		return now.Writes > v.last.Writes+1 && now.Boots >= boots
	})
	assert.Equal(v, boots, now.Boots, "boots of the guest")
	if !v.virtio {
		assert.Zero(v, now.Errors, "writes of the guest that failed")
	}
	v.last = now
}

// begins: the guest has booted once more.
func (v *vm) begins(n *cluster.Node) { v.Helper(); v.runsOn(n, v.last.Boots+1) }

// goesOn: the guest has not booted anew.
func (v *vm) goesOn(n *cluster.Node) { v.Helper(); v.runsOn(n, v.last.Boots) }

// counters of the guest; none where its disk is not active yet: oned before 5.12 names the new host
// before it says that the VM moves.
func (v *vm) counters(n *cluster.Node) guest.Counters {
	v.Helper()
	sector, err := v.tryRead(n, 0, guest.SectorSize, guest.SectorSize)
	if err != nil {
		v.Log(err)
	}
	return guest.Read(sector)
}

// read reads a part of a disk, on a node where it is active.
func (v *vm) read(n *cluster.Node, disk, at, size int) []byte {
	v.Helper()
	content, err := v.tryRead(n, disk, at, size)
	require.NoError(v, err)
	return content
}

// tryRead reads past the page cache, as the guest writes.
func (v *vm) tryRead(n *cluster.Node, disk, at, size int) ([]byte, error) {
	r, err := n.Run(v.Context(), run.Cmd{Path: "dd", Args: []string{
		"if=" + v.device(disk), "bs=512", "iflag=direct", "status=none", fmt.Sprintf("skip=%d", at/guest.SectorSize), fmt.Sprintf("count=%d", size/guest.SectorSize),
	}})
	return r.Stdout, err
}

func (v *vm) device(disk int) string {
	return "/dev/" + cmp.Or(v.vg, cluster.Group) + "/" + lvm.DiskName(lvm.DefaultPrefix, v.id, disk).String()
}

// holds: a disk begins with this.
func (v *vm) holds(n *cluster.Node, disk int, content []byte) {
	v.Helper()
	assert.True(v, bytes.Equal(content, v.read(n, disk, 0, len(content))), "disk %d has another content", disk)
}

// write overwrites the beginning of a disk behind the VM's back.
func (v *vm) write(n *cluster.Node, disk int, content []byte) {
	v.Helper()
	_, err := n.Run(v.Context(), run.Cmd{Path: "dd", Args: []string{"of=" + v.device(disk), "bs=1M", "oflag=direct", "status=none"}, Stdin: bytes.NewReader(content)})
	require.NoError(v, err)
}

// size of a disk in bytes.
func (v *vm) size(n *cluster.Node, disk int) (bytes int) {
	v.Helper()
	_, err := fmt.Sscan(v.Output(v.T, n, "blockdev", "--getsize64", v.device(disk)), &bytes)
	require.NoError(v, err)
	return bytes
}

// hasDisks waits until oned, and the running domain, have so many disks besides the context.
func (v *vm) hasDisks(n *cluster.Node, count int) {
	v.Helper()
	assert.Len(v, v.is("RUNNING").Disks, count)
	listed := v.virsh(n, "domblklist")
	assert.Equal(v, count, strings.Count(listed, "/dev/"+cluster.Group+"/"), listed)
	v.goesOn(n)
}

// hasCards waits until oned, and the running domain, have so many network cards.
func (v *vm) hasCards(n *cluster.Node, count int) {
	v.Helper()
	assert.Len(v, v.is("RUNNING").NICs, count)
	listed := v.virsh(n, "domiflist")
	assert.Equal(v, count, strings.Count(listed, " "+bridge+" "), listed)
	v.goesOn(n)
}

func (v *vm) virsh(n *cluster.Node, command string) string {
	v.Helper()
	return v.Output(v.T, n, "virsh", "-c", "qemu:///system", command, fmt.Sprintf("one-%d", v.id))
}

// ends: nothing of the VM is left anywhere.
func (v *vm) ends() {
	v.Helper()
	v.is("DONE")
	for _, n := range v.Nodes {
		volumes := strings.Fields(v.Output(v.T, n, "lvs", "--noheadings", "-o", "lv_name", cluster.Group))
		assert.False(v, slices.ContainsFunc(volumes, func(name string) bool {
			return strings.HasPrefix(name, fmt.Sprintf("lv-one-%d-", v.id))
		}), "%s: %v", n.Name, volumes)
		assert.Equal(v, "\n", v.Output(v.T, n, "virsh", "-c", "qemu:///system", "list", "--all", "--name"))
		assert.NotContains(v, v.Output(v.T, n, "cibadmin", "-Q"), fmt.Sprintf(`"one-%d"`, v.id))
		assert.Equal(v, "", v.Output(v.T, n, "find", cluster.Home, "-mindepth", "1", "-maxdepth", "1", "-name", fmt.Sprint(v.id)))
	}
}
