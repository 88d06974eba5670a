//go:build embedded

package embedded

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/lvm"
	"one-clvm/test/fakeoned"
	"one-clvm/test/testbed"
)

func isCached(v lvm.Volume) bool { return agent.IsCached(lvm.DefaultPrefix, v) }

// cached are the cached images of a group.
func (s *site) cached(group string) []lvm.Volume {
	s.Helper()
	return slices.DeleteFunc(s.volumesOf(group), func(v lvm.Volume) bool { return !isCached(v) })
}

// uncached are the volumes of a group once a person has had its cached images removed.
func (s *site) uncached(group string) []lvm.Volume {
	s.Helper()
	volumes := s.volumesOf(group)
	if !slices.ContainsFunc(volumes, isCached) {
		return volumes
	}
	s.root(program, "reap", group, "--cached")
	return s.volumesOf(group)
}

// ofSeveral has oned list another VM in an image's record, until the end of the test.
func (s *site) ofSeveral(image fakeoned.Image) {
	document := s.oned.Document(fakeoned.Images, image.ID)
	s.Cleanup(func() { s.oned.Put(fakeoned.Images, image.ID, document) })
	image.VMs = []int{vmID, vmID + 1}
	s.oned.Put(fakeoned.Images, image.ID, image.Document())
}

// The disks of an image of several VMs take one login, and are made also where that cannot be.
func TestCachedImageTakesOneLogin(t *testing.T) {
	s := start(t, testbed.Options{})
	image := s.image(18, map[string]string{"MODE": "RAW", "SIZE": "16M"})
	s.sparseDisk(image.Source, 16<<20)
	s.ofSeveral(image)
	sessions := testbed.Home + "/sessions"
	s.replaced(testbed.Home+"/.ssh/rc", `echo "$SSH_CONNECTION" >>`+sessions+"\n")
	var log string
	loginsAfter := func(disk int) int {
		s.vm(fakeoned.CloneDisk(disk, image, 0))
		log = s.clone(image, disk).Stderr
		s.root("cmp", image.Source, device(disk))
		return len(slices.Compact(slices.Sorted(strings.Lines(string(must(t, os.ReadFile, sessions))))))
	}
	killMaster := func() {
		masters := processes(isMaster)
		require.Len(t, masters, 1)
		s.killAll(masters)
		s.ended(masters[0].pid, time.Now().Add(patience))
	}
	first := loginsAfter(0)
	assert.Equal(t, first, loginsAfter(1))

	killMaster() // its socket stays
	assert.Equal(t, first+1, loginsAfter(2))
	assert.Equal(t, first+1, loginsAfter(3))
	killMaster()

	s.settings(nil, map[string]string{"STATE_DIR": testbed.Home + "/" + strings.Repeat("long", 25)}) // for a socket
	own := loginsAfter(4)
	assert.Greater(t, own, first+1)
	s.settings(nil, map[string]string{"STATE_DIR": "/usr/one-clvm"}) // which oneadmin cannot make
	assert.Greater(t, loginsAfter(5), own)
	assert.Regexp(t, "other disks: ssh has no place for its socket: .*/usr/one-clvm.*; set STATE_DIR", log)
	s.deleteHome()
	assert.Empty(t, s.uncached(testbed.Group))
}

// cacheScenes are about the cached image of a file: it is made for the second disk of the file, or for the first of
// several VMs; the next is copied from it, and it makes room for another disk.
func cacheScenes(i sceneImages) []scene {
	clone := func(ds, disk int) []string {
		return verb("clone", "frontend:"+i.raw.Source, diskIn("node1", ds, disk), ofImage)
	}
	deployed := func(s *site, ds, count int) {
		s.Helper()
		s.vm(fakeoned.CloneDisk(0, i.raw, 0), fakeoned.CloneDisk(1, i.raw, 0), fakeoned.CloneDisk(2, i.raw, 0), fakeoned.VolatileDisk(3, "ext4", 32))
		for disk := range count {
			s.ok("clone", clone(ds, disk)[1:]...)
		}
	}
	isThere := func(disk int) func(*site) {
		return func(s *site) {
			s.complete(disk, lvm.Exclusive)
			s.root("cmp", i.raw.Source, device(disk))
			images := s.cached(testbed.Group)
			require.Len(s, images, 1)
			assert.Equal(s, lvm.Off, images[0].Mode)
			assert.False(s, images[0].Tags.Has(lvm.TagBuilding))
			assert.Equal(s, string(must(s.T, os.ReadFile, i.raw.Source)), s.copyOf(images[0].Name))
		}
	}
	half := map[string]string{"CACHE_SPACE": "50"}
	brief := map[string]string{"SSH_OPTIONS": "-o ControlPersist=1"} // the end of the shared connection is waited for
	return []scene{
		{name: "CLONE that leaves a cached image", before: func(s *site) { deployed(s, fakeoned.SystemDS, 1) }, argv: clone(fakeoned.SystemDS, 1), after: isThere(1)},
		{name: "CLONE for the first of several VMs", cxmrc: brief, shares: true, before: func(s *site) {
			s.ofSeveral(i.raw)
			deployed(s, fakeoned.SystemDS, 0)
		}, argv: clone(fakeoned.SystemDS, 0), after: isThere(0)},
		{name: "CLONE of a cached image", before: func(s *site) { deployed(s, fakeoned.SystemDS, 2) }, argv: clone(fakeoned.SystemDS, 2), after: isThere(2)},
		{name: "MKIMAGE in the place of a cached image", cxmrc: half, ds: smallGroupDS, before: func(s *site) {
			s.renewSmallGroup()
			deployed(s, smallGroupDS, 2)
			require.Len(s, s.cached(smallGroup), 1)
		}, argv: verb("mkimage", 32, "raw", diskIn("node1", smallGroupDS, 3), vmID, smallGroupDS), after: func(s *site) {
			assert.Empty(s, s.cached(smallGroup))
			assert.Len(s, s.volumesOf(smallGroup), 3)
		}},
		{name: "MONITOR after the image of a cached one was deleted", before: func(s *site) {
			deployed(s, fakeoned.SystemDS, 2)
			document := s.oned.Document(fakeoned.Images, i.raw.ID)
			s.oned.Remove(fakeoned.Images, i.raw.ID)
			s.Cleanup(func() { s.oned.Put(fakeoned.Images, i.raw.ID, document) })
		}, argv: verb("monitor", fakeoned.SystemDS), stdin: func(s *site) string {
			return encoded("<DS_DRIVER_ACTION_DATA>" + s.oned.Document(fakeoned.Datastores, fakeoned.SystemDS) + "</DS_DRIVER_ACTION_DATA>")
		}, after: func(s *site) { // what one that died has left in quarantine, MONITOR speaks of
			assert.Empty(s, s.cached(testbed.Group))
			s.root(program, "reap", testbed.Group)
		}},
	}
}
