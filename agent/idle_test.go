package agent

import (
	"bytes"
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
)

// startingGroup is a volume group whose disk 0 is opened by QEMU right after the agent has seen it closed.
type startingGroup struct{ *fileGroup }

func (g startingGroup) Volume(ctx context.Context, name string) (lvm.Volume, error) {
	v, err := g.fileGroup.Volume(ctx, name)
	v.Open = v.Open || name == disk0
	return v, err
}

// A disk that is read without a snapshot is copied in full before the agent can know that the VM has started.
func TestCopyOfAVMThatStartsIsDiscarded(t *testing.T) {
	for _, op := range []Op{OpBackup, OpSave, OpStore} {
		n := running(t)
		n.group.open[disk0] = false
		n.server.OpenGroup = func(string) (lvm.Group, error) { return startingGroup{n.group}, nil }
		q, transfer := n.saveRunning(op), receiveInto(&bytes.Buffer{})
		transfer.Received = func(Start) error {
			assert.Fail(t, "the front-end publishes a torn image")
			return nil
		}
		if op == OpBackup {
			q, transfer = n.backupRequest(0), sendBytes([]byte("<VM/>"))
		}
		_, err := n.do(q, transfer)
		require.ErrorIs(t, err, lvm.ErrInUse, op)
		require.ErrorContains(t, err, "VM 42 started while the volume was being copied", op)
		assert.Equal(t, []string{disk0}, n.group.names(), op)
		assert.NoDirExists(t, filepath.Join(n.base, "101/42/backup"), op)
	}
}
