package agent

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/diskimage"
	"one-clvm/lvm"
	"one-clvm/tarmode"
)

func (n *node) backupRequest(disks ...int) Request {
	q := n.request(OpBackup)
	q.Disk, q.Disks, q.Space = AllDisks, disks, wholeSpace
	return q
}

// backedUp is the disk that is in a file of a backup.
func backedUp(t *testing.T, file io.Reader) (disk []byte) {
	t.Helper()
	size, err := diskimage.ReadInOrder(file, func(off int64, p []byte) error {
		disk = append(append(disk, make([]byte, int(off)-len(disk))...), p...)
		return nil
	})
	require.NoError(t, err)
	return append(disk, make([]byte, int(size)-len(disk))...)
}

// backup is the disk that is in a file of the VM's backup.
func (n *node) backup(name string) []byte {
	n.Helper()
	file, err := os.Open(filepath.Join(n.base, "101/42/backup", name))
	require.NoError(n, err)
	defer file.Close()
	return backedUp(n.T, file)
}

// A disk in use is read from a snapshot, which is gone afterwards. Whatever a guest writes to a disk's beginning, the
// file of its backup is a QCOW2 one, without zeros.
func TestBackup(t *testing.T) {
	n := newNode(t)
	n.group.put(t, disk0, "of the running VM", "one", "vm=42", "disk=0", "ds=101")
	n.group.put(t, "lv-one-42-1", "\x1f\x8b\x08at rest", "one", "vm=42", "disk=1", "ds=101", "parked")
	n.group.put(t, "lv-one-42-2", "not asked for", "one", "vm=42", "disk=2", "ds=101")
	n.group.open[disk0] = true
	n.group.volumes["lv-one-42-1"].Mode = lvm.Off
	n.group.after = func(op, name string) {
		if op == "snapshot" {
			assert.Equal(t, disk0, n.group.volumes[name].Origin)
			require.NoError(t, os.WriteFile(n.group.volumes[disk0].Path, []byte("THE GUEST GOES ON"), 0o600))
			require.NoError(t, os.Truncate(n.group.volumes[disk0].Path, extent))
		}
	}
	res, err := n.do(n.backupRequest(0, 1), sendBytes([]byte("<VM/>")))
	require.NoError(t, err)
	assert.EqualValues(t, 2*clusterSize, res.Content)
	dir := filepath.Join(n.base, "101/42/backup")
	for file, want := range map[string]string{"disk.0.0": "of the running VM", "disk.1.0": "\x1f\x8b\x08at rest"} {
		disk := n.backup(file)
		assert.Len(t, disk, extent)
		assert.Equal(t, want, string(bytes.TrimRight(disk, "\x00")))
		st, err := os.Stat(filepath.Join(dir, file))
		require.NoError(t, err)
		assert.Less(t, st.Size(), int64(extent), "restic counts, and brings back, what is zero")
	}
	document, err := os.ReadFile(filepath.Join(dir, "vm.xml"))
	require.NoError(t, err)
	assert.Equal(t, "<VM/>", string(document))
	assert.NoFileExists(t, filepath.Join(dir, "disk.2.0"))
	assert.Equal(t, []string{disk0, "lv-one-42-1", "lv-one-42-2"}, n.group.names(), "no snapshot left")
	assert.Equal(t, lvm.Off, n.group.volumes["lv-one-42-1"].Mode)
	end := n.request(OpUnbackup)
	end.Disk = AllDisks
	for range 2 {
		_, err = n.do(end, Transfer{})
		require.NoError(t, err)
		assert.NoDirExists(t, dir)
	}
}

func TestBackupThatFailsLeavesNothing(t *testing.T) {
	for _, c := range []struct {
		name string
		edit func(*node)
		want error
	}{
		{"no such disk", func(n *node) { delete(n.group.volumes, "lv-one-42-1") }, lvm.ErrNotFound},
		{"no space for a snapshot", func(n *node) { n.group.fail["snapshot lv-one-42-1"] = lvm.ErrNoSpace }, lvm.ErrNoSpace},
		{"shared", func(n *node) { n.group.volumes["lv-one-42-1"].Mode = lvm.Shared }, lvm.ErrNotExclusive},
	} {
		n := newNode(t)
		for _, name := range []string{disk0, "lv-one-42-1"} {
			n.group.put(t, name, "", "one", "vm=42", "disk="+name[len(name)-1:], "ds=101")
			n.group.open[name] = true
		}
		c.edit(n)
		before := n.group.names()
		_, err := n.do(n.backupRequest(0, 1), sendBytes([]byte("<VM/>")))
		assert.ErrorIs(t, err, c.want, c.name)
		assert.Equal(t, before, n.group.names(), c.name)
		assert.NoDirExists(t, filepath.Join(n.base, "101/42/backup"), c.name)
	}
}

// What a killed backup has left is cleared away by the next one, the end, or DELETE.
func TestBackupAfterACrash(t *testing.T) {
	for _, op := range []Op{OpBackup, OpUnbackup, OpRemove} {
		n := newNode(t)
		n.group.put(t, disk0, "", "one", "vm=42", "disk=0", "ds=101")
		_, err := n.group.Snapshot(t.Context(), lvm.SnapshotRequest{
			Name: "lv-one-42-0_s2147483647", Origin: disk0, Tags: lvm.NewTags("one", "vm=42", "disk=0", "snapshot=2147483647", "backup"),
		})
		require.NoError(t, err)
		dir := filepath.Join(n.base, "101/42/backup")
		require.NoError(t, os.MkdirAll(dir, 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "half"), nil, 0o600))
		q, send := n.request(op), Transfer{}
		q.Disk = AllDisks
		if op == OpBackup {
			q, send = n.backupRequest(0), sendBytes([]byte("<VM/>"))
		}
		_, err = n.do(q, send)
		require.NoError(t, err)
		assert.NotContains(t, n.group.names(), "lv-one-42-0_s2147483647", op)
		assert.NoFileExists(t, filepath.Join(dir, "half"), op)
	}
}

func (n *node) restoreRequest() Request {
	q := n.request(OpRestore)
	q.Content, q.Mode = ContentDisk, tarmode.RAW
	return q
}

// replaced puts what RESTORE has fetched in the disk's place, and then has what the disk was wiped.
func (n *node) replaced() {
	for _, last := range []bool{false, true} {
		q := n.request(OpReplace)
		q.Hold, q.Remove = !last, last
		_, err := n.do(q, Transfer{})
		require.NoError(n, err)
	}
}

func TestRestore(t *testing.T) {
	n := snapshotted(t)
	old := n.group.volumes[disk0].Path
	_, err := n.do(n.restoreRequest(), sendBytes([]byte("from the backup")))
	require.NoError(t, err)
	assert.Equal(t, old, n.link(), "until all is there, nothing changes")
	assert.Len(t, n.group.names(), 3)
	n.replaced()
	assert.Equal(t, []string{disk0}, n.group.names(), "the snapshots go with the old disk")
	assert.Equal(t, "from the backup", n.content(disk0))
	v := n.group.volumes[disk0]
	assert.Equal(t, lvm.NewTags("one", "vm=42", "disk=0", "ds=101", "fs=ext4", "op=0123456789ab"), v.Tags)
	assert.Equal(t, v.Path, n.link())
	_, err = n.do(n.request(OpReplace), Transfer{})
	assert.ErrorContains(t, err, "run RESTORE again")
}

// An image in place stays the volume that oned's record names, also after a crash in the middle.
func TestRestoreOfAnImageInPlace(t *testing.T) {
	for _, killed := range []bool{false, true} {
		n := imaged(t)
		_, err := n.do(n.ofImage(OpLink), Transfer{})
		require.NoError(t, err)
		tags := n.group.volumes[image7].Tags
		if killed {
			n.group.volumes[image7].Tags = tags.With(lvm.TagReplacement)
			_, err = n.do(n.activation(lvm.Exclusive), Transfer{})
			require.ErrorContains(t, err, "restore it again")
		}
		_, err = n.do(n.restoreRequest(), sendBytes([]byte("from the backup")))
		require.NoError(t, err)
		n.replaced()
		assert.Equal(t, []string{image7}, n.group.names())
		assert.Equal(t, "from the backup", n.content(image7))
		assert.Equal(t, tags, n.group.volumes[image7].Tags)
		assert.Equal(t, n.group.volumes[image7].Path, n.link())
	}
}

// The payload is not whole: the disk is as it was.
func TestRestoreThatFailsLeavesTheDisk(t *testing.T) {
	n := snapshotted(t)
	_, err := n.do(n.restoreRequest(), Transfer{Send: func(io.Writer) error { return io.ErrUnexpectedEOF }})
	require.Error(t, err)
	_, err = n.do(n.restoreRequest(), sendBytes(make([]byte, extent+1)))
	require.ErrorIs(t, err, tarmode.ErrTooLarge)
	n.group.open[disk0] = true
	_, err = n.do(n.restoreRequest(), sendBytes(nil))
	require.ErrorIs(t, err, lvm.ErrInUse)
	assert.Equal(t, "aftere", n.content(disk0))
	assert.Equal(t, []string{disk0, snapshot0}, n.group.names())
}

// Without a lock manager only its tag keeps a second node from wiping it at the same time.
func TestReplacementThatIsTakenBackHasItsWiper(t *testing.T) {
	n := newNode(t)
	n.group.put(t, disk0, "old", "one", "vm=42", "disk=0", "ds=101")
	n.group.fail["remove lv-onedel"] = lvm.ErrLocked
	made := make(chan struct{})
	n.group.after = func(op, _ string) {
		if op == "create" {
			close(made)
		}
	}
	_, err := n.do(n.restoreRequest(), Transfer{Send: func(io.Writer) error { <-made; return io.ErrUnexpectedEOF }})
	require.Error(t, err)
	require.Len(t, n.group.names(), 2)
	assert.True(t, n.group.volumes[n.group.names()[1]].Tags.Has("quarantine", wiperTag()))
}

// What keeps the disk keeps it whole: the VM starts with it, and can be restored later.
func TestRestoreOfADiskThatCannotGo(t *testing.T) {
	snapshot := disk0 + "_by-hand"
	for name, c := range map[string]struct {
		hold func(*node)
		want error
	}{
		"a snapshot made by hand": {func(n *node) {
			_, err := n.group.Snapshot(t.Context(), lvm.SnapshotRequest{Name: snapshot, Origin: disk0})
			require.NoError(t, err)
		}, lvm.ErrSnapshots},
		"active elsewhere": {func(n *node) {
			n.group.volumes[disk0].Mode = lvm.Off
			n.group.fail["activate exclusive "+disk0] = lvm.ErrLocked
		}, lvm.ErrLocked},
		"no tag": {func(n *node) {
			n.group.volumes[disk0].Mode = lvm.Off
			n.group.fail["tag lv-onedel"] = lvm.ErrLocked
		}, lvm.ErrLocked},
		"open":          {func(n *node) { n.group.open[disk0] = true }, lvm.ErrInUse},
		"snapshot open": {func(n *node) { n.group.open[snapshot0] = true }, lvm.ErrInUse},
	} {
		n := snapshotted(t)
		_, err := n.do(n.restoreRequest(), sendBytes([]byte("new")))
		require.NoError(t, err, name)
		c.hold(n)
		mode := n.mode(disk0)
		_, err = n.do(n.request(OpReplace), Transfer{})
		require.ErrorIs(t, err, c.want, name)
		assert.Equal(t, mode, n.mode(disk0), name)
		assert.Contains(t, n.group.names(), snapshot0, name)
		clear(n.group.fail)
		_, err = n.do(n.activation(lvm.Exclusive), Transfer{})
		require.NoError(t, err, name)
		clear(n.group.open)
		delete(n.group.volumes, snapshot)
		_, err = n.do(n.request(OpReplace), Transfer{})
		require.NoError(t, err, name)
		assert.Equal(t, "new", n.content(disk0), name)
	}
}

// A killed RESTORE that had decided for the new content is finished by the next one, also
// when the old disk was on its way into quarantine.
func TestRestoreAfterACrash(t *testing.T) {
	for at, quarantined := range map[string]bool{"replace.decided": false, "discard.tagged": true} {
		n := snapshotted(t)
		_, err := n.do(n.restoreRequest(), sendBytes([]byte("first")))
		require.NoError(t, err, at)
		for _, v := range n.group.volumes {
			if v.Tags.Has(lvm.TagReplacement) {
				v.Tags = v.Tags.Without(lvm.TagQuarantine)
			}
		}
		if quarantined { // its snapshots go first
			delete(n.group.volumes, snapshot0)
			n.group.volumes[disk0].Tags = n.group.volumes[disk0].Tags.With(lvm.TagQuarantine)
		}
		activate := n.request(OpActivate)
		activate.Activate = lvm.Exclusive
		_, err = n.do(activate, Transfer{})
		require.ErrorContains(t, err, "restore it again", at)
		_, err = n.do(n.restoreRequest(), sendBytes([]byte("second")))
		require.NoError(t, err, at)
		assert.Equal(t, "first", n.content(disk0), "%s: finished before the next begins", at)
		n.replaced()
		assert.Equal(t, "second", n.content(disk0), at)
		assert.Equal(t, []string{disk0}, n.group.names(), at)
	}
}

func TestRestoreOfAParkedDisk(t *testing.T) {
	n := newNode(t)
	n.group.put(t, disk0, "old", "one", "vm=42", "disk=0", "ds=101", "parked")
	n.group.volumes[disk0].Mode = lvm.Off
	_, err := n.do(n.restoreRequest(), sendBytes([]byte("new")))
	require.NoError(t, err)
	_, err = n.do(n.request(OpReplace), Transfer{})
	require.NoError(t, err)
	assert.Equal(t, lvm.Off, n.group.volumes[disk0].Mode)
	assert.True(t, n.group.volumes[disk0].Tags.Has("parked"))
}

func TestBackupRequestsAreValidated(t *testing.T) {
	n := newNode(t)
	for name, edit := range map[string]func(*Request){
		"no disks":  func(q *Request) { q.Disks = nil },
		"negative":  func(q *Request) { q.Disks = []int{-1} },
		"twice":     func(q *Request) { q.Disks = []int{1, 1} },
		"one disk":  func(q *Request) { q.Disk = 0 },
		"no space":  func(q *Request) { q.Space = 0 },
		"tar":       func(q *Request) { *q = n.restoreRequest(); q.Content = ContentTar },
		"gzip":      func(q *Request) { *q = n.restoreRequest(); q.Mode = tarmode.GZIP },
		"all disks": func(q *Request) { *q = n.restoreRequest(); q.Disk = AllDisks },
	} {
		q := n.backupRequest(0, 1)
		edit(&q)
		assert.Error(t, q.Validate(&n.server.Config), name)
	}
}

// Between its two phases, and while it fills the volume, a RESTORE's replacement is in
// quarantine, but nobody's to wipe: it would be wiped as the disk that it becomes.
func TestReplacementIsNotReaped(t *testing.T) {
	n := newNode(t)
	n.group.put(t, disk0, "old", "one", "vm=42", "disk=0", "ds=101")
	_, err := n.do(n.restoreRequest(), sendBytes([]byte("new")))
	require.NoError(t, err)
	n.group.put(t, "lv-onedel-0011223344bb", "half", "one", "vm=7", "disk=0", "ds=101", "quarantine", "building")

	res, err := n.do(Request{Op: OpReap, Operation: "0123456789ab", Group: "vg-one"}, Transfer{})
	require.NoError(t, err)
	assert.Zero(t, res.Wiped)
	_, err = n.do(Request{Op: OpMonitor, Operation: "0123456789ab", Group: "vg-one"}, Transfer{})
	require.NoError(t, err)
	assert.Empty(t, n.warnings(), "nothing to be reaped")
	n.group.free = 0
	other := n.create(ContentNone, "")
	other.VM, other.Home = 8, filepath.Join(n.base, "101/8")
	_, err = n.do(other, Transfer{})
	require.ErrorIs(t, err, lvm.ErrNoSpace)

	n.replaced()
	assert.Equal(t, "new", n.content(disk0))
	drop := n.request(OpRemove)
	drop.VM, drop.Home = 7, filepath.Join(n.base, "101/7")
	_, err = n.do(drop, Transfer{})
	require.NoError(t, err)
	assert.Equal(t, []string{disk0}, n.group.names(), "the VM's own verbs remove it")
}

// sendExtent sends a disk of one LVM extent that contains text at offset off.
func sendExtent(off int64, text string) Transfer {
	return Transfer{Send: func(w io.Writer) error {
		out := tarmode.NewExtentWriter(w)
		return errors.Join(out.WriteExtent(off, []byte(text)), out.Close(extent))
	}}
}

func TestRestoreFromExtents(t *testing.T) {
	n := snapshotted(t)
	q := n.restoreRequest()
	q.Content = ContentExtents
	res, err := n.do(q, sendExtent(3, "data"))
	require.NoError(t, err)
	assert.EqualValues(t, len("data"), res.Content)
	n.replaced()
	assert.Equal(t, "\x00\x00\x00data", n.content(disk0))
}

// An agent that does not announce RestoresExtents receives the raw disk, which every release accepts.
func TestRestoreWithAnOlderAgent(t *testing.T) {
	n := snapshotted(t)
	q := n.restoreRequest()
	q.Content = ContentExtents
	q, send := adaptToAgent(hello{}, q, sendExtent(3, "data").Send)
	assert.Equal(t, ContentDisk, q.Content)
	_, err := n.do(q, Transfer{Send: send})
	require.NoError(t, err)
	n.replaced()
	assert.Equal(t, "\x00\x00\x00data", n.content(disk0))

	_, send = adaptToAgent(hello{}, q, func(io.Writer) error { return io.ErrNoProgress })
	assert.ErrorIs(t, send(io.Discard), io.ErrNoProgress, "a failed download")
	closed, w := io.Pipe()
	require.NoError(t, closed.CloseWithError(io.ErrShortWrite))
	_, send = adaptToAgent(hello{}, q, sendExtent(3, "data").Send)
	assert.ErrorIs(t, send(w), io.ErrShortWrite, "a lost connection")
}

// During a restart by the cluster, the disks are active before QEMU opens them.
func TestLiveBackupOfADiskThatIsNotOpenYet(t *testing.T) {
	n := running(t)
	n.group.open[disk0] = false
	n.group.after = func(op, _ string) {
		if op == "snapshot" {
			n.group.open[disk0] = true
			n.goesOn()
		}
	}
	q := n.backupRequest(0)
	q.Live = true
	_, err := n.do(q, sendBytes([]byte("<VM/>")))
	require.NoError(t, err)
	assert.Equal(t, "21", ends(n.backup("disk.0.0")))
	assert.Equal(t, "33", n.endsOf(disk0), "the guest has written during the backup")
}

func TestLiveBackupOfAnInactiveDiskIsRefused(t *testing.T) {
	n := newNode(t)
	n.group.put(t, disk0, "", "one", "vm=42", "disk=0", "ds=101")
	n.group.volumes[disk0].Mode = lvm.Off
	q := n.backupRequest(0)
	q.Live = true
	_, err := n.do(q, sendBytes([]byte("<VM/>")))
	require.ErrorContains(t, err, "not running on this node")
	assert.Equal(t, lvm.Off, n.mode(disk0))
}

// The restore of a persistent image reads only those parts of the fetched volume that contain data.
func TestRestoreOfAnImageInPlaceReadsOnlyData(t *testing.T) {
	n := imaged(t)
	_, err := n.do(n.ofImage(OpLink), Transfer{})
	require.NoError(t, err)
	image, err := os.OpenFile(n.group.volumes[image7].Path, os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = image.WriteAt([]byte("written after the backup"), extent/2)
	require.NoError(t, errors.Join(err, image.Close()))
	q := n.restoreRequest()
	q.Content = ContentExtents
	_, err = n.do(q, sendExtent(3, "data"))
	require.NoError(t, err)

	data, err := lvm.ParseDataMap(n.group.volumes[lvm.QuarantineName("lv-one", q.Operation).String()].Tags.Get(lvm.TagData), extent)
	require.NoError(t, err)
	assert.Equal(t, []lvm.Span{{Length: 1 << 20}}, data.Data())
	n.replaced()
	assert.Equal(t, "\x00\x00\x00data", n.content(image7))
	assert.Empty(t, n.group.volumes[image7].Tags.Of(lvm.TagData), "the VM writes to the image")
}
