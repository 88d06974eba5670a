//go:build embedded

package released

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
	"one-clvm/lvm/filevg"
	"one-clvm/test/fakeoned"
)

// contentSamples is the directory, in the samples of a release, with a volume group whose disks
// have known content.
const contentSamples = "content"

// The VMs in that volume group.
const (
	backupVM   = 50 // has backups
	snapshotVM = 51 // has written to its disk after a snapshot
	taggedVM   = 52 // its RESIZE was killed before the volume was extended
	extendedVM = 53 // its RESIZE was killed before the new space was zeroed
	cachingVM  = 54 // its CLONE created the cached image
	cachedVM   = 55 // a later release creates its disk from the cached image
)

// The disks of these VMs have diskSize bytes, in blocks of the size that incremental backups use.
const (
	diskSize  = 4 << 20
	blockSize = 64 << 10
)

// blocks describes the content of a disk: the text that fills each block, by block number. All
// other blocks are zero. The recorded samples depend on the values of this type: do not change them.
type blocks map[int]string

// bytes returns the content as a disk of the given size.
func (b blocks) bytes(size int) []byte {
	disk := make([]byte, size)
	for number, text := range b {
		copy(disk[number*blockSize:][:blockSize], bytes.Repeat([]byte(text), blockSize/len(text)+1))
	}
	return disk
}

// differingBlocks returns the numbers of the blocks in which two disks of equal size differ.
func differingBlocks(a, b []byte) (numbers []int) {
	for at := 0; at < len(a); at += blockSize {
		if end := min(at+blockSize, len(a)); !bytes.Equal(a[at:end], b[at:end]) {
			numbers = append(numbers, at/blockSize)
		}
	}
	return numbers
}

// diskVolume returns the name of the logical volume of a VM's disk.
func diskVolume(vm, disk int) string { return fmt.Sprintf("lv-one-%d-%d", vm, disk) }

// imageVolume returns the name of the logical volume of an image.
func imageVolume(image int) string { return fmt.Sprintf("lv-oneimg-%d", image) }

// withDevice calls use with the device of a logical volume. An inactive volume is active only
// during the call.
func (s *site) withDevice(volume string, use func(device string)) {
	s.Helper()
	vg, err := filevg.Open(groupDirectory())
	require.NoError(s, err)
	v, err := vg.Volume(s.Context(), volume)
	require.NoError(s, err)
	if v.Mode != lvm.Off {
		use(v.Path)
		return
	}
	v, err = vg.Activate(s.Context(), volume, lvm.Exclusive)
	require.NoError(s, err)
	use(v.Path)
	_, err = vg.Activate(s.Context(), volume, lvm.Off)
	require.NoError(s, err)
}

// writeDevice writes content to a device at an offset.
func (s *site) writeDevice(device string, offset int64, content []byte) {
	s.Helper()
	file, err := os.OpenFile(device, os.O_WRONLY, 0)
	require.NoError(s, err)
	_, err = file.WriteAt(content, offset)
	require.NoError(s, err)
	require.NoError(s, file.Sync())
	require.NoError(s, file.Close())
}

// writeVolume writes content to the start of a logical volume, as a guest does.
func (s *site) writeVolume(volume string, content []byte) {
	s.Helper()
	s.withDevice(volume, func(device string) { s.writeDevice(device, 0, content) })
}

// readVolume returns the content of a logical volume.
func (s *site) readVolume(volume string) (content []byte) {
	s.Helper()
	s.withDevice(volume, func(device string) {
		var err error
		content, err = os.ReadFile(device)
		require.NoError(s, err)
	})
	return content
}

// assertVolume checks the size and every byte of a logical volume.
func (s *site) assertVolume(volume string, want []byte) {
	s.Helper()
	got := s.readVolume(volume)
	require.Equal(s, len(want), len(got), "size of %s", volume)
	assert.Empty(s, differingBlocks(want, got), "blocks of %s with wrong content", volume)
}

// overwriteVolume changes every block of a logical volume and returns the previous content.
func (s *site) overwriteVolume(volume string) (previous []byte) {
	s.Helper()
	previous = s.readVolume(volume)
	s.writeVolume(volume, bytes.Repeat([]byte{0xa5}, len(previous)))
	return previous
}

// registerContentVMs adds the VMs of contentSamples, and their image and datastore, to oned.
func (s *site) registerContentVMs() {
	image := fakeoned.Image{
		ID: cachedImage, Name: "cached", Source: fileOf(cachedImage), SizeMiB: diskSize >> 20,
		Template: map[string]string{"MODE": "RAW"}, VMs: []int{cachingVM, cachedVM},
	}
	s.machine.Oned.Put(fakeoned.Images, cachedImage, image.Document())
	for _, vm := range []int{cachingVM, cachedVM} {
		s.machine.Oned.Put(fakeoned.VMs, vm, describeVM(vm, fakeoned.CloneDisk(0, image, 0)))
	}
	for _, vm := range []int{snapshotVM, taggedVM, extendedVM} {
		s.machine.Oned.Put(fakeoned.VMs, vm, describeVM(vm, fakeoned.VolatileDisk(0, "", diskSize>>20)))
	}
	s.registerBackupDatastore()
	s.configureBackup(fullBackup, false)
}

// restoreContent returns a machine after a restart, with the contentSamples of a release.
func restoreContent(t *testing.T, release string) *site {
	t.Helper()
	s := restoreSAN(t, release, filepath.Join(release, contentSamples))
	s.registerContentVMs()
	return s
}

// The disk of snapshotVM when its snapshot was taken, and when the samples were recorded.
var (
	atSnapshot    = blocks{0: "unchanged", 7: "before the snapshot", 63: "trimmed after the snapshot"}
	afterSnapshot = blocks{0: "unchanged", 7: "after the snapshot", 8: "added after the snapshot"}
)

// SNAP_REVERT restores every byte of a snapshot that a release has taken, and keeps the snapshot.
func TestSnapshotsOfReleases(t *testing.T) {
	for _, release := range releases(t) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			s := restoreContent(t, release)
			volume := diskVolume(snapshotVM, 0)
			revert := fmt.Sprintf("tm/snap_revert %s 0 %d 101", diskOf("node1", snapshotVM, 0), snapshotVM)
			s.assertVolume(volume, afterSnapshot.bytes(diskSize))
			s.call(revert)
			s.assertVolume(volume, atSnapshot.bytes(diskSize))
			s.overwriteVolume(volume)
			s.call(revert)
			s.assertVolume(volume, atSnapshot.bytes(diskSize))
		})
	}
}

// beforeResize is the content of the disks of taggedVM and extendedVM.
var beforeResize = blocks{0: "first block of the guest", 63: "last block of the guest"}

// mkimageCall returns the MKIMAGE that creates a disk of diskSize bytes.
func mkimageCall(vm, disk int) string {
	return fmt.Sprintf("tm/mkimage %d raw %s %d 101", diskSize>>20, diskOf("node1", vm, disk), vm)
}

// resizeCall returns the RESIZE that doubles the disk of a VM.
func resizeCall(vm int) string {
	return fmt.Sprintf("tm/resize %s %d %d 101", diskOf("node1", vm, 0), 2*diskSize>>20, vm)
}

// Repeating a RESIZE that was interrupted under a release keeps the guest's data. In the sample of extendedVM the new
// space holds data, and nothing records whose. RESIZE leaves that data alone until the operator has erased it.
func TestInterruptedResizesOfReleases(t *testing.T) {
	for _, release := range releases(t) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			s := restoreContent(t, release)
			before := s.readVolume(diskVolume(extendedVM, 0))
			refused, err := s.machine.Run(s.Context(), s.command(resizeCall(extendedVM)))
			require.NoError(t, err)
			require.NotZero(t, refused.Status)
			require.Contains(t, refused.Stderr, fmt.Sprintf("blkdiscard --zeroout --offset %d ", diskSize))
			s.assertVolume(diskVolume(extendedVM, 0), before)
			s.withDevice(diskVolume(extendedVM, 0), func(device string) {
				s.root("blkdiscard", "--force", "--zeroout", "--offset", fmt.Sprint(diskSize), device)
			})
			for _, vm := range []int{taggedVM, extendedVM} {
				s.call(resizeCall(vm))
				s.assertVolume(diskVolume(vm, 0), beforeResize.bytes(2*diskSize))
				// The RESIZE is complete, so repeating it again must not zero anything.
				s.overwriteVolume(diskVolume(vm, 0))
				written := s.readVolume(diskVolume(vm, 0))
				s.call(resizeCall(vm))
				s.assertVolume(diskVolume(vm, 0), written)
			}
		})
	}
}
