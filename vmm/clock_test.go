package vmm

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/vmm/cluster"
)

// startDetached records a background process of the program.
func (n *node) startDetached(_ context.Context, args ...string) error {
	return n.note("detached: " + strings.Join(args, " "))
}

// detached returns the background processes that were started.
func (n *node) detached() []string {
	return slices.DeleteFunc(slices.Clone(n.calls), func(call string) bool { return !strings.HasPrefix(call, "detached: ") })
}

func TestClockIsSynchronizedAfterResumeAndMigration(t *testing.T) {
	for kvmrc, want := range map[string][]string{
		"export SYNC_TIME=yes\n": {"detached: sync-clock one-42", "detached: sync-clock one-42 node2", "detached: sync-clock one-42"},
		"export SYNC_TIME=no\n":  {},
	} {
		n := newNode(t)
		writeKVMRC(t, n.remotes(), kvmrc)
		n.fail["detached"] = errors.New("the actions succeed nevertheless")
		migrate := n.request(cluster.VerbMigrate)
		migrate.To = "node2"
		for _, q := range []Request{n.request(cluster.VerbStart), n.request(cluster.VerbSave), n.request(cluster.VerbRestore), migrate} {
			require.Empty(t, serve(t, n.agent(), q), q.Verb)
		}
		n.state, n.rootFiles = "running", map[string]string{"var/tmp/one/etc/vmm/kvm/kvmrc": kvmrc}
		status, stderr := n.call(t, "migrate_from", nil)
		require.Equal(t, ocfSuccess, status, stderr)
		assert.Equal(t, want, n.detached(), kvmrc)
	}
}

func TestSyncClock(t *testing.T) {
	const sync = "virsh domtime one-42 --sync"
	n := running(t)
	n.fail[sync] = errors.New("QEMU guest agent is not connected")
	require.ErrorContains(t, n.agent().SyncClock(t.Context(), "one-42", Here), "not connected; the guest must run qemu-guest-agent")
	assert.Equal(t, []string{sync, sync, sync, sync}, n.calls)
	assert.Equal(t, "qemu:///system", n.uri)

	n.calls, n.tick = nil, func() error { clear(n.fail); return nil }
	require.NoError(t, n.agent().SyncClock(t.Context(), "one-42", "node2"))
	assert.Equal(t, []string{sync, sync}, n.calls)
	assert.Equal(t, "qemu+ssh://node2/system", n.uri)

	require.ErrorContains(t, n.agent().SyncClock(t.Context(), "--help", Here), "invalid domain name")
	require.ErrorContains(t, n.agent().SyncClock(t.Context(), "one-42", "a/b"), "invalid host name")
}
