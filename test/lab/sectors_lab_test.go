//go:build lab

package lab

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/tarmode"
	"one-clvm/test/debian"
	"one-clvm/test/fakeoned"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/lab/profile"
)

// largeSectors re-creates the VG on a device with 4096-byte logical sectors whose first extents hold old data.
// The offset hides the new PV label from a scan of the underlying LUN.
const largeSectors = `vgremove -y ` + cluster.Group + `
pvremove ` + cluster.GroupDevice + `
modprobe loop
lun=$(losetup --find --show --sector-size 4096 --offset 16m --sizelimit 1g ` + cluster.GroupDevice + `)
yes "` + secret + `" | dd of=$lun bs=1M count=32 iflag=fullblock conv=fsync status=none
vgcreate -y ` + cluster.Group + ` $lun`

// The driver actions work on a LUN with 4096-byte logical sectors, also with data that does not fill its last sector.
func TestLUNWith4096ByteSectors(t *testing.T) {
	t.Parallel()
	s := start(t, profile.Single, nil)
	n := s.Nodes[0]
	s.Output(t, n, "sh", "-ec", largeSectors)
	s.Output(t, n, "sh", "-ec", "echo READ_GUEST_FS=True >> /etc/one-clvm/agent.conf")
	for i, part := range []struct {
		name string
		test func(*worker)
	}{{"zeroing", zeroOnLargeSectors}, {"raw", rawOnLargeSectors}, {"tar", tarOnLargeSectors}} {
		t.Run(part.name, func(t *testing.T) {
			own := *s
			own.T = t
			part.test(&worker{site: &own, id: vmID + i, node: n})
		})
	}
}

// zeroOnLargeSectors creates and extends a disk on extents with old data, with each zeroing method.
func zeroOnLargeSectors(w *worker) {
	link := home(w.id) + "/disk.0"
	for _, method := range []string{"write", "auto"} {
		w.Output(w.T, w.node, "sh", "-ec", "sed -i /^WIPE_METHOD=/d $0; echo WIPE_METHOD="+method+" >> $0", "/etc/one-clvm/agent.conf")
		old, err := w.group(w.node).Create(w.Context(), lvm.CreateRequest{Name: "old", Size: 12 << 20})
		require.NoError(w, err)
		w.fill(w.node, old.Path, secret, 0, old.Size)
		require.NoError(w, w.group(w.node).Remove(w.Context(), old.Name))

		w.vm(w.id, w.node.Name, volatileDisk(w))
		w.ok("mkimage", words("8", "raw", w.at(w.node.Name), w.systemArgs())...)
		require.Equal(w, "4096\n", w.Output(w.T, w.node, "blockdev", "--getss", link))
		w.ok("resize", words(w.at(w.node.Name), "9", w.systemArgs())...)
		w.deviceIs(link, make([]byte, 12<<20))
		w.ok("delete", words(w.at(w.node.Name), w.imageArgs())...)
		gone(w)
	}
}

// rawOnLargeSectors deploys, saves, snapshots, backs up and restores a raw image of an odd size.
func rawOnLargeSectors(w *worker) {
	content := make([]byte, 3<<20+512+7)
	for _, offset := range []int{0, 1<<20 + 512, len(content) - len("data")} {
		copy(content[offset:], "data")
	}
	image := w.imageFile(1, w.write("odd", string(content)), map[string]string{"MODE": "RAW"})
	disk, link := w.at(w.node.Name), home(w.id)+"/disk.0"
	w.vm(w.id, w.node.Name, fakeoned.CloneDisk(0, image, 0))
	w.ok("clone", words("frontend:"+image.Source, disk, w.imageArgs())...)
	w.deviceIs(link, content)

	w.ok("cpds", words(disk, w.newFile(), "-1", w.imageArgs())...)
	saved, err := os.ReadFile(w.newFile())
	require.NoError(w, err)
	assert.True(w, bytes.Equal(content, bytes.TrimRight(saved, "\x00")), "the saved image differs")

	w.ok("snap_create", words(disk, "0", w.imageArgs())...)
	w.fill(w.node, link, "changed", 1<<20+100, 7000)
	w.ok("snap_revert", words(disk, "0", w.imageArgs())...)
	w.deviceIs(link, content)
	w.ok("snap_delete", words(disk, "0", w.imageArgs())...)

	w.hold() // the backup reads a temporary snapshot
	argv := backupArgs("prebackup_live")(w)
	r := w.verb(strings.NewReader(w.plainDocument()), argv[0], argv[1:]...)
	require.Zero(w, r.status, r.stderr)
	var backup bytes.Buffer
	_, err = w.node.Run(w.Context(), run.Cmd{Path: "cat", Args: []string{home(w.id) + "/backup/disk.0.0"}, Stdout: &backup})
	require.NoError(w, err)
	w.write("image", backup.String()) // backupImage serves this file
	w.ok("postbackup_live", argv[1:]...)
	w.release()
	w.fill(w.node, link, "changed", 2<<20+100, 7000)
	w.backupImage()
	w.ok("restore", w.node.Name+":"+home(w.id), strconv.Itoa(w.id), strconv.Itoa(1200+w.id), "-1", "0")
	w.deviceIs(link, content)
}

// tarOnLargeSectors deploys an archive onto a disk of an odd size and saves the disk as an archive again.
func tarOnLargeSectors(w *worker) {
	tree := filepath.Dir(w.write("tree/file", strings.Repeat("odd", 4099)))
	archive := filepath.Join(w.directory, "archive")
	_, err := debian.Pack(w.Context(), tree, archive, tarmode.TGZ)
	require.NoError(w, err)
	disk := w.at(w.node.Name)
	saved := fakeoned.Image{ID: 3, Name: "saved", Source: archive + ".saved", SizeMiB: 16, Template: map[string]string{"MODE": "TGZ"}}
	w.oned.Put(fakeoned.Images, saved.ID, saved.Document())
	for fs, size := range map[string]string{"ext4": "32769s", "xfs": "655361s"} {
		image := w.imageFile(2, archive, map[string]string{"MODE": "TGZ", "SIZE": size, "FSTYPE": fs})
		w.vm(w.id, w.node.Name, fakeoned.CloneDisk(0, image, 0))
		w.ok("clone", words("frontend:"+archive, disk, w.imageArgs())...)
		w.ok("cpds", words(disk, saved.Source, "-1", w.imageArgs())...)
		unpacked := filepath.Join(w.TempDir(), "unpacked")
		require.NoError(w, debian.Unpack(w.Context(), saved.Source, unpacked))
		file, err := os.ReadFile(filepath.Join(unpacked, "file"))
		require.NoError(w, err)
		assert.Equal(w, strings.Repeat("odd", 4099), string(file), fs)
		require.NoError(w, os.Remove(saved.Source))

		if fs == "ext4" { // A guest sees 512-byte sectors and can create a file system that the node cannot mount.
			w.Output(w.T, w.node, "sh", "-ec", "mkfs.ext4 -q -b 1024 /run/small 4m && dd if=/run/small of=$0 bs=1M conv=fsync", home(w.id)+"/disk.0")
			r := w.verb(nil, "cpds", words(disk, saved.Source, "-1", w.imageArgs())...)
			assert.NotZero(w, r.status)
			assert.Contains(w, r.stderr, "mount")
			assert.NoFileExists(w, saved.Source)
		}
		w.ok("delete", words(disk, w.imageArgs())...)
	}
}
