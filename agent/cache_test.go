package agent

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"one-clvm/lvm"
	"one-clvm/tarmode"
)

const (
	cachedFile  = "00112233445566778899aabbccddeeff"
	cachedImage = "lv-onecache-" + cachedFile
)

// deploy makes disk 0 of a VM of an image file, and says whether the file was sent.
func (n *node) deploy(vm int) (sent bool) {
	n.Helper()
	sent, err := n.tryDeploy(vm)
	require.NoError(n, err)
	name := lvm.DiskName("lv-one", vm, 0).String()
	assert.Equal(n, "boot", n.content(name)[:4])
	assert.Equal(n, "data", n.content(name)[5<<20+3:][:4])
	assert.Equal(n, lvm.DiskTags(vm, 0, 101).With("op=0123456789ab", "file="+cachedFile), n.group.volumes[name].Tags)
	return sent
}

func (n *node) tryDeploy(vm int) (sent bool, err error) {
	payload := extentsOf(n.T, map[int64]string{0: "boot", 5<<20 + 3: "data"})
	_, err = n.do(n.ofImageFile(vm), Transfer{Send: func(w io.Writer) error {
		sent = true
		_, err := w.Write(payload)
		return err
	}})
	return sent, err
}

func (n *node) ofImageFile(vm int) Request {
	q := n.create(ContentExtents, tarmode.RAW)
	q.VM, q.Home, q.Size = vm, filepath.Join(n.base, "101", lvm.KeyTag("", vm)[1:]), 12<<20
	q.Cache = &Cache{Image: 7, File: cachedFile, Size: 8 << 20, Share: 10}
	return q
}

func TestCachedImage(t *testing.T) {
	n := newNode(t)
	assert.True(t, n.deploy(1))
	assert.NotContains(t, n.group.volumes, cachedImage, "a file of which one VM has a disk is not worth it")
	assert.True(t, n.deploy(2))
	v := n.group.volumes[cachedImage]
	require.NotNil(t, v)
	assert.Equal(t, lvm.NewTags("one", "image=7", "op=0123456789ab", "file="+cachedFile, "data=20:IQ"), v.Tags)
	assert.Equal(t, lvm.Off, v.Mode)
	assert.False(t, n.deploy(3), "it is copied inside the SAN")
	assert.Equal(t, int64(12<<20), n.group.volumes["lv-one-3-0"].Size)
	res, err := n.do(Request{Op: OpMonitor, Operation: "0123456789ab", Group: "vg-one"}, Transfer{})
	require.NoError(t, err)
	assert.Equal(t, n.group.free+8<<20, res.Info.Free, "it counts as free")
	require.Len(t, res.Volumes, 1)
	assert.Equal(t, cachedImage, res.Volumes[0].Name)
}

func TestFirstDiskLeavesCachedImageForOthers(t *testing.T) {
	n := newNode(t)
	q := n.ofImageFile(1)
	q.Cache.Others = true
	_, err := n.do(q, Transfer{Send: func(w io.Writer) error {
		_, err := w.Write(extentsOf(t, map[int64]string{0: "boot", 5<<20 + 3: "data"}))
		return err
	}})
	require.NoError(t, err)
	assert.False(t, n.deploy(2), "the file is sent once")
	assert.Equal(t, n.content("lv-one-2-0"), n.content("lv-one-1-0"))
}

// Many VMs start at once, on many nodes: one of these makes the cached image, and the file is not sent to the others.
func TestCachedImageOfAnotherNodeIsAwaited(t *testing.T) {
	n := newNode(t)
	n.deploy(1)
	n.deploy(2)
	v := n.group.volumes[cachedImage]
	whole := v.Tags
	v.Tags, v.Created = v.Tags.With(lvm.TagBuilding), time.Now()
	const try = "activate exclusive " + cachedImage
	n.group.fail[try], n.group.calls = lvm.ErrLocked, nil
	go assert.Eventually(t, func() bool { // that node is done as soon as this one has tried to take it
		n.group.mu.Lock()
		defer n.group.mu.Unlock()
		tried := slices.Contains(n.group.calls, try)
		if tried {
			v.Tags = whole
			delete(n.group.fail, try)
		}
		return tried
	}, time.Minute, time.Millisecond)
	assert.False(t, n.deploy(3))
}

// Another node has begun to make it since this one looked.
func TestCachedImageIsMadeByTwo(t *testing.T) {
	n := newNode(t)
	n.deploy(1)
	n.deploy(2)
	whole := n.group.volumes[cachedImage]
	delete(n.group.volumes, cachedImage)
	n.group.before = func(op, name string) {
		if op == "create" && name == cachedImage {
			whole.Created = time.Now()
			n.group.volumes[cachedImage] = whole
		}
	}
	assert.False(t, n.deploy(3))
}

func TestCachedImageIsNotBelieved(t *testing.T) {
	for name, spoil := range map[string]func(*lvm.Volume){
		"incomplete":        func(v *lvm.Volume) { v.Tags = v.Tags.With(lvm.TagBuilding) },
		"of something else": func(v *lvm.Volume) { v.Tags = v.Tags.Without("file=" + cachedFile) },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.deploy(1)
			n.deploy(2)
			spoil(n.group.volumes[cachedImage])
			assert.True(t, n.deploy(3))
			assert.False(t, n.deploy(4), "it was made anew")
		})
	}
}

// The kernel takes a process's lock away when that closes the file once more, wherever it does so.
func TestCachedImageIsLockedWhileItIsMade(t *testing.T) {
	n := newNode(t)
	n.deploy(1)
	n.deploy(2)
	half := n.group.volumes[cachedImage]
	half.Tags = half.Tags.With(lvm.TagBuilding)
	other := lvm.CachedName("lv-one", "ffffffff").String() // beside which there is no room for it
	_, err := n.group.Create(t.Context(), lvm.CreateRequest{Name: other, Size: 408 << 20, Tags: lvm.NewTags("one", "image=8")})
	require.NoError(t, err)
	locked := false
	n.group.before = func(op, name string) {
		if op != "tag" || name != cachedImage {
			return
		}
		file, err := os.OpenFile(filepath.Join(n.server.Config.LockDir, lockName(imageLock(n.group, cachedImage))), os.O_RDWR, 0)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, file.Close()) }) // which would take it away, too
		whole := writeLock(0, 0)
		locked = unix.FcntlFlock(file.Fd(), unix.F_OFD_SETLK, &whole) != nil
	}
	assert.True(t, n.deploy(3))
	assert.True(t, locked)
}

// Another disk needed the room between the last byte and the end of the verb.
func TestCachedImageIsEvictedAfterItWasCopied(t *testing.T) {
	n := newNode(t)
	n.deploy(1)
	n.deploy(2)
	n.group.fail["activate off "+cachedImage] = lvm.ErrNotFound
	assert.False(t, n.deploy(3))
}

// What keeps the image from being cached, or copied, does not keep the VM from its disk.
func TestDeployWithoutCachedImage(t *testing.T) {
	for name, c := range map[string]struct {
		when   func(*node)
		cached bool
	}{
		"no space":              {when: func(n *node) { n.group.free = 16 << 20 }},
		"another node makes it": {when: func(n *node) { n.group.fail["create "+cachedImage] = lvm.ErrExists }},
		"another node has removed it": {cached: true, when: func(n *node) {
			n.deploy(2)
			n.group.fail["activate shared "+cachedImage] = lvm.ErrNotFound
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.deploy(1)
			c.when(n)
			assert.True(t, n.deploy(3))
			assert.Equal(t, c.cached, n.group.volumes[cachedImage] != nil)
		})
	}
}

func TestBadFileIsNotCached(t *testing.T) {
	n := newNode(t)
	n.deploy(1)
	unreadable := errors.New("the image file cannot be read")
	_, err := n.do(n.ofImageFile(2), Transfer{Send: func(io.Writer) error { return unreadable }})
	require.ErrorIs(t, err, unreadable)
	assert.Equal(t, []string{"lv-one-1-0"}, n.group.names())
}

// The oldest ones go when a disk finds no space, and only as many as must.
func TestCachedImagesMakeRoom(t *testing.T) {
	n := newNode(t)
	add := func(file string, age time.Duration) string {
		name := lvm.CachedName("lv-one", file).String()
		_, err := n.group.Create(t.Context(), lvm.CreateRequest{Name: name, Size: 64 << 20, Tags: lvm.NewTags("one", "image=8", "file="+file)})
		require.NoError(t, err)
		n.group.volumes[name].Mode, n.group.volumes[name].Created = lvm.Off, time.Unix(0, 0).Add(-age)
		return name
	}
	young, old, read := add("aaaaaaaa", time.Hour), add("bbbbbbbb", 2*time.Hour), add("cccccccc", 3*time.Hour)
	n.group.open[read] = true
	n.group.free = 0
	_, err := n.do(n.create(ContentNone, ""), Transfer{})
	require.NoError(t, err)
	assert.Equal(t, []string{"lv-one-42-0", young, read}, n.group.names(), "not %s", old)

	res, err := n.do(Request{Op: OpReap, Operation: "0123456789ab", Group: "vg-one"}, Transfer{})
	require.NoError(t, err)
	assert.Zero(t, res.Wiped, "they are of use")
	_, err = n.do(Request{Op: OpReap, Operation: "0123456789ab", Group: "vg-one", Cached: true}, Transfer{})
	require.NoError(t, err)
	assert.Equal(t, []string{"lv-one-42-0", read}, n.group.names())
}

// Several disks are made at once in a full group: what one has reaped another may take.
func TestRoomThatOthersTake(t *testing.T) {
	n := newNode(t)
	for _, name := range []string{"lv-onedel-000000000001", "lv-onedel-000000000002", "lv-onedel-000000000003"} {
		_, err := n.group.Create(t.Context(), lvm.CreateRequest{Name: name, Size: 64 << 20, Tags: lvm.NewTags("one", "quarantine")})
		require.NoError(t, err)
	}
	n.group.free = 0
	removed := 0
	n.group.after = func(op, _ string) {
		if op == "remove" {
			if removed++; removed == 1 {
				n.group.free = 0
			}
		}
	}
	_, err := n.do(n.create(ContentNone, ""), Transfer{})
	require.NoError(t, err)
	assert.Equal(t, []string{"lv-one-42-0", "lv-onedel-000000000003"}, n.group.names())
}

func TestCacheOfRequestIsChecked(t *testing.T) {
	for name, spoil := range map[string]func(*Request){
		"file":    func(q *Request) { q.Cache.File = "../x" },
		"image":   func(q *Request) { q.Cache.Image = -1 },
		"size":    func(q *Request) { q.Cache.Size = q.Size + 1 },
		"share":   func(q *Request) { q.Cache.Share = 101 },
		"content": func(q *Request) { q.Content = ContentNone },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			q := n.ofImageFile(1)
			require.NoError(t, q.Validate(&n.server.Config))
			spoil(&q)
			assert.Error(t, q.Validate(&n.server.Config))
		})
	}
}
