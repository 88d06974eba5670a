package tm

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/lvm"
	"one-clvm/opennebula"
)

const (
	cancelByRecover = `run "onevm recover --failure 0"`
	cancelInHistory = `run "onedb change-history --id 0 --seq 1 /HISTORY/DS_ID 101" and "onevm recover --retry 0"`
	retryOnly       = `run "onevm recover --retry 0"; do not use --failure`
)

// migrateToSecond returns a bench whose VM is on its way to datastore 102, in the given state.
func migrateToSecond(t *testing.T, state opennebula.LCMState, action int) *bench {
	b := twoDatastores(t)
	b.oned.vm.LCMState = state
	b.oned.vm.History = append(b.oned.vm.History[:1], opennebula.History{Seq: 1, Hostname: "node2", DatastoreID: 102, Action: action})
	return b
}

func TestRefusedRelocationAdviceFitsTheState(t *testing.T) {
	for _, c := range []struct {
		state  opennebula.LCMState
		action int
		want   string
	}{
		{8, 1, cancelByRecover},  // PROLOG_MIGRATE
		{8, 48, cancelInHistory}, // with --poff
		{8, 49, cancelInHistory}, // with --poff-hard
		{43, 1, cancelByRecover}, // PROLOG_MIGRATE_POWEROFF
		{45, 1, cancelByRecover}, // PROLOG_MIGRATE_SUSPEND
		{60, 1, cancelInHistory}, // PROLOG_MIGRATE_UNKNOWN
		{9, 0, cancelInHistory},  // PROLOG_RESUME
		{31, 0, cancelInHistory}, // PROLOG_UNDEPLOY
	} {
		b := migrateToSecond(t, c.state, c.action)
		b.nodes.volumes["vg-one"] = append(b.nodes.volumes["vg-one"], lvm.Volume{Name: "lv-oneimg-7", Tags: lvm.DiskTags(0, 1, 101).With("image=7")})
		err := b.call(across)
		assert.ErrorContains(t, err, c.want, c.state)
		assert.ErrorContains(t, err, "detach disk 1 before you migrate again", c.state)
	}
}

func TestRelocationOfSnapshotsCanBeCancelled(t *testing.T) {
	b := migrateToSecond(t, 43, 1)
	b.nodes.volumes["vg-one"] = append(b.nodes.volumes["vg-one"], lvm.Volume{Name: "lv-one-0-1_s0", Origin: "lv-one-0-1", Tags: lvm.DiskTags(0, 1, 101).With("snapshot=0")})
	err := b.call(across)
	assert.ErrorContains(t, err, cancelByRecover)
	assert.ErrorContains(t, err, "delete the snapshots of disk 1")
}

// After "onevm recover --failure", a disk that has moved would be missing from the old datastore.
func TestRelocationCannotBeCancelledAfterADiskHasMoved(t *testing.T) {
	b := migrateToSecond(t, 43, 1)
	b.nodes.free = 1
	require.ErrorContains(t, b.call(across), cancelByRecover)

	b.nodes.volumes["vg-two"] = []lvm.Volume{{Name: "lv-one-0-1", Tags: lvm.DiskTags(0, 1, 102)}}
	err := b.call(across)
	require.ErrorIs(t, err, lvm.ErrNoSpace)
	assert.ErrorContains(t, err, "free up space in vg-two, then "+retryOnly)

	b = migrateToSecond(t, 43, 1)
	b.nodes.fail["node2 create"] = agent.ErrStream
	assert.ErrorContains(t, b.call(across), retryOnly)
}
