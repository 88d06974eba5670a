package agent

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
	"one-clvm/tarmode"
)

func TestExtend(t *testing.T) {
	n := newNode(t)
	n.group.put(t, "lv-one-42-0", "", "one", "vm=42", "disk=0", "ds=101")
	n.group.after = func(op, name string) {
		if op == "extend" { // what a SAN hands out
			f, err := os.OpenFile(n.group.volumes[name].Path, os.O_RDWR, 0)
			require.NoError(t, err)
			_, err = f.WriteAt([]byte("old bytes"), extent+512)
			require.NoError(t, errors.Join(err, f.Close()))
		}
	}
	q := n.request(OpExtend)
	q.Size = 2 * extent
	_, err := n.do(q, Transfer{})
	require.NoError(t, err)
	v := n.group.volumes["lv-one-42-0"]
	content, err := os.ReadFile(v.Path)
	require.NoError(t, err)
	assert.Len(t, content, 2*extent)
	assert.Empty(t, bytes.Trim(content[extent:], "\x00"))
	assert.Empty(t, v.Tags.Get(lvm.TagUnzeroed))
	_, err = n.do(q, Transfer{})
	assert.NoError(t, err, "the same size is fine")
	q.Size = extent
	res, err := n.do(q, Transfer{})
	require.NoError(t, err, "it has that space, and more")
	assert.EqualValues(t, 2*extent, res.Size)
}

func TestExtendGoesOnAfterACrash(t *testing.T) {
	n := newNode(t)
	n.group.put(t, "lv-one-42-0", "", "one", "vm=42", "disk=0", "ds=101", fmt.Sprintf("unzeroed=%d", extent), lvm.KeyTag(lvm.TagUnlinked, 2*extent))
	v := n.group.volumes["lv-one-42-0"]
	v.Size, v.Mode = 2*extent, lvm.Off
	require.NoError(t, os.WriteFile(v.Path, bytes.Repeat([]byte("x"), 2*extent), 0o600))
	q := n.request(OpExtend)
	q.Size = 2 * extent
	_, err := n.do(q, Transfer{})
	require.NoError(t, err)
	content, err := os.ReadFile(v.Path)
	require.NoError(t, err)
	assert.Empty(t, bytes.Trim(content[extent:], "\x00"))
	assert.Equal(t, byte('x'), content[extent-1])
	assert.Equal(t, lvm.Off, v.Mode)
}

// halfExtended makes a volume one whose RESIZE was cut off: old bytes from an extent on.
func (n *node) halfExtended(name string) {
	v := n.group.volumes[name]
	v.Size, v.Tags = 2*extent, v.Tags.With(fmt.Sprintf("unzeroed=%d", extent), lvm.KeyTag(lvm.TagUnlinked, 2*extent))
	require.NoError(n, os.RemoveAll(filepath.Join(n.base, "101/42/disk.0")))
	require.NoError(n, os.WriteFile(v.Path, bytes.Repeat([]byte("x"), 2*extent), 0o600))
}

// requireZeros: what is behind the first extent of a file reads as zeros.
func requireZeros(t *testing.T, path string) {
	t.Helper()
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Len(t, content, 2*extent)
	assert.Empty(t, bytes.Trim(content[extent:], "\x00"))
	assert.Equal(t, byte('x'), content[extent-1])
}

func TestBackupEndsAnExtension(t *testing.T) {
	for _, tags := range []string{"ds=101", "parked"} {
		n := newNode(t)
		n.group.put(t, disk0, "", "one", "vm=42", "disk=0", tags)
		n.halfExtended(disk0)
		_, err := n.do(n.backupRequest(0), sendBytes([]byte("<VM/>")))
		require.NoError(t, err)
		raw := filepath.Join(t.TempDir(), "raw")
		require.NoError(t, os.WriteFile(raw, n.backup("disk.0.0"), 0o600))
		requireZeros(t, raw)
		assert.Empty(t, n.group.volumes[disk0].Tags.Get(lvm.TagUnzeroed))
	}
}

// What the VM of a disk in use has seen, and written, is not known: nobody reads the disk.
func TestHalfExtendedDiskInUseIsNotRead(t *testing.T) {
	for _, op := range []Op{OpBackup, OpSave, OpStore, OpSnapshot} {
		n := newNode(t)
		n.group.put(t, disk0, "", "one", "vm=42", "disk=0", "ds=101")
		n.halfExtended(disk0)
		n.group.open[disk0] = true
		q := n.request(op)
		switch op {
		case OpBackup:
			q = n.backupRequest(0)
		case OpStore:
			q = n.ofImage(op)
		case OpSnapshot:
			q = n.ofSnapshot(op, 0)
		default:
			q.Mode = tarmode.RAW
		}
		_, err := n.do(q, Transfer{Send: sendBytes([]byte("<VM/>")).Send, Receive: func(Start) (io.Writer, error) { return io.Discard, nil }})
		require.ErrorContains(t, err, "RESIZE it again", op)
		assert.Equal(t, []string{disk0}, n.group.names(), op)
	}
}

// The hypervisor that a VM moves to would show the guest the new space, which a later verb zeroes.
func TestHalfExtendedDiskDoesNotMigrate(t *testing.T) {
	n := newNode(t)
	n.group.put(t, disk0, "", "one", "vm=42", "disk=0", "ds=101")
	n.halfExtended(disk0)
	n.group.open[disk0] = true
	before := *n.group.volumes[disk0]
	_, err := n.do(n.activation(lvm.Shared), Transfer{})
	require.ErrorContains(t, err, "RESIZE it again")
	assert.Equal(t, before, *n.group.volumes[disk0])
}

// A RESIZE that found no space, or died before it took any, keeps no VM where it is.
func TestNotExtendedDiskMigrates(t *testing.T) {
	n := newNode(t)
	n.group.put(t, disk0, "", "one", "vm=42", "disk=0", "ds=101")
	n.group.open[disk0] = true
	q := n.request(OpExtend)
	q.Size = 1 << 50
	_, err := n.do(q, Transfer{})
	require.ErrorIs(t, err, lvm.ErrNoSpace)
	assert.Equal(t, lvm.NewTags("one", "vm=42", "disk=0", "ds=101"), n.group.volumes[disk0].Tags)
	n.group.volumes[disk0].Tags = n.group.volumes[disk0].Tags.With(fmt.Sprintf("unzeroed=%d", extent))
	_, err = n.do(n.activation(lvm.Shared), Transfer{})
	require.NoError(t, err)
	n.group.open[disk0] = false
	n.group.volumes[disk0].Mode = lvm.Exclusive
	_, err = n.do(n.activation(lvm.Exclusive), Transfer{})
	require.NoError(t, err)
	assert.Empty(t, n.group.volumes[disk0].Tags.Get(lvm.TagUnzeroed), "nothing is left to do")
}

// An image that a VM gives back after a RESIZE that was cut off shows the next tenant nothing.
func TestUnlinkEndsAnExtension(t *testing.T) {
	for name, tags := range map[string]lvm.Tags{"running": nil, "parked": lvm.NewTags("parked")} {
		n := imaged(t)
		_, err := n.do(n.ofImage(OpLink), Transfer{})
		require.NoError(t, err, name)
		v := n.group.volumes[image7]
		v.Tags = v.Tags.With(tags...)
		n.halfExtended(image7)
		_, err = n.do(n.ofImage(OpUnlink), Transfer{})
		require.NoError(t, err, name)
		requireZeros(t, v.Path)
		assert.Equal(t, lvm.NewTags("one", "image=7", "fs=xfs"), v.Tags, name)
		assert.Equal(t, lvm.Off, v.Mode, name)
		_, err = n.do(n.as(n.cloneOfImage(), 43, 0), Transfer{})
		require.NoError(t, err, name)
		requireZeros(t, n.group.volumes["lv-one-43-0"].Path)
	}
}

// An image that was given back with old bytes is copied by nobody; LN zeroes them.
func TestHalfExtendedImage(t *testing.T) {
	n := imaged(t)
	n.halfExtended(image7)
	send := n.ofImageAlone(OpSendImage, 0, false)
	send.Snapshot, send.Mode = nil, tarmode.RAW
	for _, q := range []Request{n.cloneOfImage(), n.snapClone(42, 0), send, n.ofImageAlone(OpRevertImage, 0, false)} {
		_, err := n.do(q, Transfer{Receive: func(Start) (io.Writer, error) { return io.Discard, nil }})
		assert.ErrorContains(t, err, "may show old data", q.Op)
	}
	v := n.group.volumes[image7]
	_, err := n.do(n.ofImage(OpLink), Transfer{})
	require.NoError(t, err)
	requireZeros(t, v.Path)
	assert.Equal(t, lvm.NewTags("one", "image=7", "fs=xfs", "vm=42", "disk=0", "ds=101"), v.Tags)
	assert.Equal(t, lvm.Exclusive, v.Mode)
}

// What is stored in a half-extended image is not zeroed later.
func TestStoreIntoHalfExtendedImage(t *testing.T) {
	n := imaged(t)
	n.halfExtended(image7)
	n.group.put(t, disk0, "the disk", "one", "vm=42", "disk=0", "ds=101")
	_, err := n.do(n.ofImage(OpStore), Transfer{})
	require.NoError(t, err)
	assert.Empty(t, n.group.volumes[image7].Tags.Get(lvm.TagUnzeroed))
	assert.Equal(t, "the disk", n.content(image7))
}

// Free space that was wiped after a volume had got its own does not make that clean.
func TestCleanSpaceIsNotThatOfOldVolumes(t *testing.T) {
	n := newNode(t)
	n.group.tags = lvm.NewTags(lvm.TagClean)
	const size, hidden = 16 * extent, 10<<20 + 600<<10 // hardly a sample is there
	dirty := func(name string, from int64, tags ...string) string {
		n.group.put(t, name, "", tags...)
		v := n.group.volumes[name]
		v.Size = size
		require.NoError(t, os.Truncate(v.Path, size))
		f, err := os.OpenFile(v.Path, os.O_WRONLY, 0)
		require.NoError(t, err)
		_, err = f.WriteAt([]byte("another tenant's key"), from+hidden)
		require.NoError(t, errors.Join(err, f.Close()))
		return v.Path
	}
	grown := dirty(disk0, extent, "one", "vm=42", "disk=0", "ds=101", fmt.Sprintf("unzeroed=%d", extent), lvm.KeyTag(lvm.TagUnlinked, size))
	q := n.request(OpExtend)
	q.Size = size
	_, err := n.do(q, Transfer{})
	require.NoError(t, err)
	f, err := os.Open(grown)
	require.NoError(t, err)
	found := make([]byte, 20)
	_, err = f.ReadAt(found, extent+hidden)
	require.NoError(t, errors.Join(err, f.Close()))
	assert.Equal(t, make([]byte, 20), found)
	assert.True(t, n.group.tags.Has(lvm.TagClean), "free space is as it was")
}

// All that was left free was wiped when a volume had just taken its space.
func TestSpaceIsNotCleanBecauseTheRestIs(t *testing.T) {
	n := newNode(t)
	const hidden = 100 << 10 // no sample is there
	n.group.data = func(string) []byte { return append(make([]byte, hidden), "another tenant's key"...) }
	n.group.after = func(op, _ string) {
		if op == "create" {
			n.group.tags = lvm.NewTags(lvm.TagClean)
		}
	}
	_, err := n.do(n.create(ContentNone, ""), Transfer{})
	require.NoError(t, err)
	disk, err := os.ReadFile(n.group.volumes[disk0].Path)
	require.NoError(t, err)
	assert.Equal(t, make([]byte, 20), disk[hidden:][:20])
}

// A start that the cluster ends before all of the new space is zero gets further the next time.
func TestZeroingOfNewSpaceGoesOn(t *testing.T) {
	n := newNode(t)
	n.group.put(t, disk0, "", "one", "vm=42", "disk=0", "ds=101", fmt.Sprintf("unzeroed=%d", extent), fmt.Sprintf("unlinked=%d", int64(5*zeroSlice)))
	v := n.group.volumes[disk0]
	v.Size = 5 * zeroSlice
	require.NoError(t, os.Truncate(v.Path, v.Size))
	device, err := os.OpenFile(v.Path, os.O_RDWR, 0)
	require.NoError(t, err)
	defer device.Close()
	old := []byte("old")
	for at := int64(extent); at < v.Size; at += zeroSlice {
		_, err := device.WriteAt(old, at)
		require.NoError(t, err)
	}
	n.group.after = func(op, _ string) {
		if op == "tag" {
			n.group.fail["tag"] = errors.New("cut off")
		}
	}
	_, err = n.do(n.activation(lvm.Exclusive), Transfer{})
	require.ErrorContains(t, err, "cut off")
	assert.Equal(t, fmt.Sprint(extent+zeroSlice), v.Tags.Get(lvm.TagUnzeroed))
	n.group.fail, n.group.after = map[string]error{}, func(string, string) {}
	_, err = device.WriteAt(old, extent)
	require.NoError(t, err)
	_, err = n.do(n.activation(lvm.Exclusive), Transfer{})
	require.NoError(t, err)
	assert.Empty(t, v.Tags.Get(lvm.TagUnzeroed))
	found := make([]byte, len(old))
	for at := int64(extent); at < v.Size; at += zeroSlice {
		_, err := device.ReadAt(found, at)
		require.NoError(t, err)
		assert.Equal(t, at == extent, bytes.Equal(old, found), "what was zero is not zeroed again, all else is: byte %d", at)
	}
}

// What fails after the space was added, as LVM's activation of the disk, does not make that clean.
func TestExtensionThatFailsLate(t *testing.T) {
	n := newNode(t)
	n.group.put(t, disk0, "", "one", "vm=42", "disk=0", "ds=101")
	n.group.before = func(op, name string) {
		if op == "extend" {
			n.group.volumes[name].Size, n.group.free = 2*extent, -1
		}
	}
	q := n.request(OpExtend)
	q.Size = 2 * extent
	_, err := n.do(q, Transfer{})
	require.Error(t, err)
	assert.Equal(t, fmt.Sprint(extent), n.group.volumes[disk0].Tags.Get(lvm.TagUnzeroed))
}

// LVM rounds up to extents: what it has given once is enough the next time.
func TestExtendToLessThanAnExtentMore(t *testing.T) {
	n := newNode(t)
	n.group.put(t, disk0, "", "one", "vm=42", "disk=0", "ds=101")
	q := n.request(OpExtend)
	for _, size := range []int64{extent + 1<<20, extent + 1<<20, extent + 2<<20, extent} {
		q.Size = size
		res, err := n.do(q, Transfer{})
		require.NoError(t, err)
		assert.EqualValues(t, 2*extent, res.Size)
		assert.Empty(t, n.group.volumes[disk0].Tags.Get(lvm.TagUnzeroed))
	}
}

func TestOthersEndAnExtension(t *testing.T) {
	for _, c := range []struct {
		op   Op
		open bool
		zero bool
	}{{OpActivate, false, true}, {OpSave, false, true}, {OpSnapshot, false, true}, {OpDigest, false, true}, {OpActivate, true, false}} {
		n := newNode(t)
		n.group.put(t, disk0, "", "one", "vm=42", "disk=0", "ds=101", fmt.Sprintf("unzeroed=%d", extent), lvm.KeyTag(lvm.TagUnlinked, 2*extent), "parked")
		v := n.group.volumes[disk0]
		v.Size = 2 * extent
		require.NoError(t, os.WriteFile(v.Path, bytes.Repeat([]byte("x"), 2*extent), 0o600))
		n.group.open[disk0] = c.open
		q := n.request(c.op)
		q.Mode, q.Activate, q.Snapshot, q.Space, q.Size = tarmode.GZIP, lvm.Exclusive, nil, 100, extent
		if c.op == OpSnapshot {
			q.Snapshot = new(int)
		}
		_, err := n.do(q, Transfer{Receive: func(Start) (io.Writer, error) { return io.Discard, nil }})
		require.NoError(t, err, c.op)
		content, err := os.ReadFile(v.Path)
		require.NoError(t, err)
		assert.Equal(t, c.zero, len(bytes.Trim(content[extent:], "\x00")) == 0, c.op)
		assert.Equal(t, c.zero, v.Tags.Get(lvm.TagUnzeroed) == "", c.op)
		assert.Equal(t, byte('x'), content[extent-1])
	}
}

const (
	oldSecret = "another tenant's secret"
	guestData = "what the guest wrote"
)

func writeAt(t *testing.T, path, text string, offset int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte(text), offset)
	require.NoError(t, errors.Join(err, f.Close()))
}

func readDisk(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(content)
}

// interruptResize deploys a disk and fails its RESIZE after LVM has added extents that hold oldSecret.
// It returns the request and the path that a hypervisor opens.
func (n *node) interruptResize() (resize Request, link string) {
	n.group.put(n.T, disk0, "", "one", "vm=42", "disk=0", "ds=101")
	activate := n.activation(lvm.Exclusive)
	activate.Link = true
	_, err := n.do(activate, Transfer{})
	require.NoError(n, err)
	n.group.after = func(op, name string) {
		if op == "extend" {
			writeAt(n.T, n.group.volumes[name].Path, oldSecret, extent+512)
			n.group.fail["info"] = errors.New("interrupted")
		}
	}
	n.group.tags = lvm.NewTags(lvm.TagClean) // makes RESIZE read the VG again before it zeroes
	resize = n.request(OpExtend)
	resize.Size = 2 * extent
	_, err = n.do(resize, Transfer{})
	require.ErrorContains(n, err, "interrupted")
	n.group.fail, n.group.after = map[string]error{}, func(string, string) {}
	require.Contains(n, readDisk(n.T, n.group.volumes[disk0].Path), oldSecret)
	return resize, filepath.Join(n.base, "101/42/disk.0")
}

// The stock kvm driver starts a VM without calling the agent. The hypervisor only opens disk.N.
func TestInterruptedResizeCannotBeStarted(t *testing.T) {
	for name, finish := range map[string]func(n *node, resize Request) Request{
		"RESIZE":      func(_ *node, resize Request) Request { return resize },
		"activation":  func(n *node, _ Request) Request { return n.activation(lvm.Exclusive) },
		"SNAP_CREATE": func(n *node, _ Request) Request { return n.ofSnapshot(OpSnapshot, 0) },
	} {
		n := newNode(t)
		resize, link := n.interruptResize()
		assert.NoFileExists(t, link, name)
		_, err := n.do(finish(n, resize), Transfer{})
		require.NoError(t, err, name)
		assert.False(t, strings.Contains(readDisk(t, link), oldSecret), name)
		assert.Empty(t, n.group.volumes[disk0].Tags.Of(lvm.TagUnzeroed, lvm.TagUnlinked), name)
	}
}

// A VM that kept running has not seen the new space. Its link stays away until RESIZE is repeated.
func TestInterruptedResizeOfRunningVM(t *testing.T) {
	n := newNode(t)
	resize, link := n.interruptResize()
	n.group.open[disk0] = true
	activate := n.activation(lvm.Exclusive)
	activate.Link = true
	_, err := n.do(activate, Transfer{})
	require.NoError(t, err)
	assert.NoFileExists(t, link)
	_, err = n.do(resize, Transfer{})
	require.NoError(t, err)
	assert.False(t, strings.Contains(readDisk(t, link), oldSecret))
}

func TestFailedResizeRestoresLink(t *testing.T) {
	n := newNode(t)
	resize, link := n.interruptResize()
	resize.Size = 1 << 50
	_, err := n.do(resize, Transfer{})
	require.ErrorIs(t, err, lvm.ErrNoSpace)
	assert.False(t, strings.Contains(readDisk(t, link), oldSecret))
	assert.Equal(t, lvm.NewTags("one", "vm=42", "disk=0", "ds=101"), n.group.volumes[disk0].Tags)
}

// A guest can have used the new space if an earlier release began the RESIZE, or if an operator restored the link.
func TestResizeNeverZeroesGuestData(t *testing.T) {
	for name, expose := range map[string]func(v *lvm.Volume, link string){
		"earlier release": func(v *lvm.Volume, _ string) { v.Tags = v.Tags.Without(v.Tags.Of(lvm.TagUnlinked)...) },
		"restored link": func(v *lvm.Volume, link string) {
			require.NoError(t, errors.Join(os.RemoveAll(link), os.Symlink(v.Path, link)))
		},
	} {
		n := newNode(t)
		resize, link := n.interruptResize()
		v := n.group.volumes[disk0]
		expose(v, link)
		writeAt(t, v.Path, strings.Repeat("\x00", len(oldSecret)), extent+512)
		writeAt(t, v.Path, guestData, extent+1<<20+100)
		for _, q := range []Request{resize, n.activation(lvm.Exclusive), n.ofSnapshot(OpSnapshot, 0), n.backupRequest(0)} {
			_, err := n.do(q, sendBytes([]byte("<VM/>")))
			assert.ErrorContains(t, err, "lvchange --deltag unzeroed=4194304 vg-one/lv-one-42-0", "%s: %s", name, q.Op)
			assert.ErrorContains(t, err, "blkdiscard --zeroout --offset 4194304 "+v.Path, "%s: %s", name, q.Op)
			require.True(t, strings.Contains(readDisk(t, v.Path), guestData), "%s: %s", name, q.Op)
		}

		kept := v.Tags
		v.Tags = v.Tags.Without("unzeroed=4194304") // the operator keeps the data
		_, err := n.do(resize, Transfer{})
		require.NoError(t, err, name)
		assert.True(t, strings.Contains(readDisk(t, link), guestData), name)

		v.Tags = kept // the operator zeroes the space
		writeAt(t, v.Path, strings.Repeat("\x00", extent), extent)
		_, err = n.do(resize, Transfer{})
		require.NoError(t, err, name)
		assert.Equal(t, lvm.NewTags("one", "vm=42", "disk=0", "ds=101"), v.Tags, name)
	}
}
