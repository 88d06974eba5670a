package tm

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/lvm"
	"one-clvm/tarmode"
	"one-clvm/tarmode/archive"
)

// cached is what a clone says of the cached image of its file.
func (b *bench) cached() *agent.Cache {
	b.Helper()
	b.nodes.reqs = nil
	require.NoError(b, b.call("clone frontend:IMAGE node1:"+home+"/disk.0 0 100"))
	return b.nodes.reqs[0].Cache
}

func TestCacheOfAnArchive(t *testing.T) {
	b := newBench(t)
	b.tgz("etc/hostname")
	first := b.cached()
	require.NotNil(t, first)
	assert.Equal(t, 10, first.Share)
	assert.Equal(t, int64(2<<30), first.Size, "the file system fills the disk")
	assert.Equal(t, first, b.cached(), "the same file")

	b.oned.vm.Disks[0].Size = 3 << 10
	assert.NotEqual(t, first.File, b.cached().File, "a larger file system")
	b.oned.vm.Disks[0].Size = 2 << 10
	b.oned.vm.Disks[0].FS = "xfs"
	assert.NotEqual(t, first.File, b.cached().File, "another file system")
	b.oned.vm.Disks[0].FS = ""
	assert.Equal(t, first, b.cached())
	require.NoError(t, os.Chmod(b.image, 0o640))
	assert.NotEqual(t, first.File, b.cached().File, "somebody has had the file in hand")
}

func TestCacheOfADisk(t *testing.T) {
	b := newBench(t)
	require.NoError(t, os.WriteFile(b.image, make([]byte, 5<<20), 0o600))
	b.oned.images[0].Template = map[string]string{"MODE": "RAW"}
	first := b.cached()
	assert.Equal(t, int64(5<<20), first.Size)
	b.oned.vm.Disks[0].Size = 3 << 10
	assert.Equal(t, first, b.cached(), "what a larger disk has more is empty")
}

func TestCacheForOtherVMs(t *testing.T) {
	b := newBench(t)
	b.tgz("etc/hostname")
	b.oned.images[0].VMs = []int{0, 1}
	assert.False(t, b.cached().Others, "their file systems may be of other sizes")
	require.NoError(t, os.WriteFile(b.image, make([]byte, 5<<20), 0o600))
	b.oned.images[0].Template = map[string]string{"MODE": "RAW"}
	assert.True(t, b.cached().Others)
	b.oned.images[0].VMs = []int{0}
	assert.False(t, b.cached().Others)
}

func TestWhatIsNotCached(t *testing.T) {
	for name, set := range map[string]func(*bench){
		"a persistent image": func(b *bench) { b.oned.vm.Disks[0].Save = true },
		"btrfs":              func(b *bench) { b.oned.images[0].FSType = "btrfs" },
		"switched off":       func(b *bench) { b.oned.datastores[101].Template["CACHE_SPACE"] = "0" },
		"file systems with a UUID of their own each": func(b *bench) {
			file, err := os.Create(b.image)
			require.NoError(t, err)
			packed, err := tarmode.NewCompressor(file, tarmode.Gzip, 1)
			require.NoError(t, err)
			require.NoError(t, archive.NewWriter(packed).Close())
			require.NoError(t, packed.Close())
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.tgz("etc/hostname")
			set(b)
			assert.Nil(t, b.cached())
		})
	}
}

// OpenNebula's own datastore drivers tell nobody that an image was deleted.
func TestMonitorForgetsDeletedImages(t *testing.T) {
	b := newBench(t)
	b.Stdin = strings.NewReader("<DS_DRIVER_ACTION_DATA><DATASTORE><ID>101</ID><TYPE>1</TYPE><TEMPLATE><SINGLE_WRITER>YES</SINGLE_WRITER></TEMPLATE></DATASTORE></DS_DRIVER_ACTION_DATA>")
	copyOf := func(image string) lvm.Volume {
		return lvm.Volume{Name: "lv-onecache-0000000" + image, Tags: lvm.NewTags("one", "image="+image)}
	}
	b.nodes.res = agent.Result{Info: &lvm.GroupInfo{}, Volumes: []lvm.Volume{copyOf("0"), copyOf("8")}}
	require.NoError(t, b.call("monitor 101"))
	require.Len(t, b.nodes.reqs, 2)
	assert.Equal(t, agent.OpReap, b.nodes.reqs[1].Op)
	assert.Equal(t, "lv-onecache-00000008", b.nodes.reqs[1].Volume)
	assert.True(t, b.nodes.reqs[1].SingleWriter)
}
