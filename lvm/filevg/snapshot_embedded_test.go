//go:build embedded

package filevg

import (
	"bytes"
	"context"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
)

// writingContext calls write each time an operation checks for cancellation, as the copy does before each chunk.
type writingContext struct {
	context.Context
	write func()
}

func (c writingContext) Err() error {
	c.write()
	return nil
}

func TestSnapshotOfAQuiescedOrigin(t *testing.T) {
	g := newGroup(t, 64*testExtent)
	origin := newVolume(t, g, "lv-one-1-0", 2)
	disk, err := os.OpenFile(origin.Path, os.O_RDWR|os.O_SYNC, 0)
	require.NoError(t, err)
	defer disk.Close()
	data := bytes.Repeat([]byte("data"), 1024)
	write := func() {
		_, err := disk.WriteAt(data, 0)
		require.NoError(t, err)
	}
	write()

	request := lvm.SnapshotRequest{Name: "lv-one-1-0_s0", Origin: origin.Name}
	_, err = g.Snapshot(t.Context(), request)
	require.ErrorIs(t, err, lvm.ErrInUse)

	request.Quiesced = true
	_, err = g.Snapshot(writingContext{t.Context(), write}, request)
	require.ErrorIs(t, err, lvm.ErrInUse)
	require.ErrorContains(t, err, "written during the copy")

	snapshot, err := g.Snapshot(t.Context(), request)
	require.NoError(t, err)
	content, err := os.ReadFile(snapshot.Path)
	require.NoError(t, err)
	assert.True(t, bytes.HasPrefix(content, data))
	require.NoError(t, g.Remove(t.Context(), snapshot.Name), "while the origin is open")
}
