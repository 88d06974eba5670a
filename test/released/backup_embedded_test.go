//go:build embedded

package released

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/fakeoned"
	"one-clvm/test/testbed"
)

// backupDisks is the number of disks of backupVM.
const backupDisks = 2

// vmState is what a backup of backupVM contains.
type vmState struct {
	disks [backupDisks]blocks
	tpm   string
}

// likeQCOW2 is a disk whose guest has written the magic number of QCOW2 to its first bytes. The first
// release stores such a disk in a QCOW2 file, and any other disk in a raw file.
var likeQCOW2 = blocks{0: "QFI\xfb", 33: "second disk"}

// recordedStates are the states of backupVM in the recorded backups. Between increments 0 and 1 the
// guest has rewritten a block, trimmed a block and added a block.
var recordedStates = map[backup]vmState{
	fullBackup:   {[...]blocks{{0: "boot", 5: "full backup", 63: "end"}, likeQCOW2}, "TPM at the full backup"},
	increment(0): {[...]blocks{{0: "boot", 5: "increment 0", 9: "added in 0", 63: "end"}, likeQCOW2}, "TPM at increment 0"},
	increment(1): {[...]blocks{{0: "boot", 5: "increment 1", 20: "added in 1", 63: "end"}, likeQCOW2}, "TPM at increment 1"},
}

// recordedBackups returns the backups in the samples of a release, the oldest first.
func recordedBackups(release string) []backup {
	if isFirst(release) {
		return []backup{fullBackup}
	}
	return []backup{fullBackup, increment(0), increment(1)}
}

// tpmState is the file with the TPM state of backupVM.
var tpmState = homeOf(backupVM) + "/tpm/tpm2-00.permall"

// writeTPM sets the TPM state of backupVM.
func (s *site) writeTPM(state string) {
	s.Helper()
	require.NoError(s, os.MkdirAll(filepath.Dir(tpmState), 0o700))
	require.NoError(s, os.WriteFile(tpmState, []byte(state), 0o600))
}

// assertRestores overwrites the disks and the TPM state of backupVM, restores b, and checks that the
// VM has the state want.
func (s *site) assertRestores(b backup, want vmState, hasTPM bool) {
	s.Helper()
	for disk := range backupDisks {
		s.overwriteVolume(diskVolume(backupVM, disk))
	}
	const overwritten = "TPM before the restore"
	s.writeTPM(overwritten)
	s.serveBackup(b)
	s.call(restoreCall(b))
	for disk, content := range want.disks {
		s.assertVolume(diskVolume(backupVM, disk), content.bytes(diskSize))
	}
	if !hasTPM {
		want.tpm = overwritten
	}
	assert.Equal(s, want.tpm, s.root("cat", tpmState))
}

// assertCreatesImages creates an image on the SAN from each disk in b, as "oneimage restore" does,
// and checks the content of the images.
func (s *site) assertCreatesImages(b backup, want vmState) {
	s.Helper()
	s.serveBackup(b)
	for disk, content := range want.disks {
		image := 1000 + 100*b.image + 10*b.increment + disk
		fields := map[string]string{"PATH": b.url(b.diskFile(disk)), "SIZE": fmt.Sprint(diskSize >> 20)}
		action := fakeoned.DriverAction(image, fields, fakeoned.ImageDatastore(nil))
		s.machine.Oned.Put(fakeoned.Images, image, fakeoned.Image{ID: image, Name: "restored", SizeMiB: diskSize >> 20}.Document())
		result, err := s.machine.Run(s.Context(), testbed.Command{
			Argv: []string{testbed.DatastoreVerb("cp"), fmt.Sprint(image)}, Stdin: base64.StdEncoding.EncodeToString([]byte(action)),
		})
		require.NoError(s, err)
		require.Zero(s, result.Status, result.Stderr)
		s.assertVolume(imageVolume(image), content.bytes(diskSize))
	}
}

// Every backup that a release has made restores every byte, into the VM and into new images.
func TestBackupsOfReleases(t *testing.T) {
	for _, release := range releases(t) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			s := restoreContent(t, release)
			for _, b := range recordedBackups(release) {
				s.assertRestores(b, recordedStates[b], !isFirst(release))
				s.assertCreatesImages(b, recordedStates[b])
			}
		})
	}
}

// storedBlocks returns the numbers of the blocks that an increment contains, as data or as zeros.
// The increment must not have a backing file yet.
func (s *site) storedBlocks(file string) (numbers []int) {
	s.Helper()
	var extents []struct {
		Start, Length int
		Present       bool
	}
	require.NoError(s, json.NewDecoder(strings.NewReader(s.root("qemu-img", "map", "--output=json", "-f", "qcow2", file))).Decode(&extents))
	for _, e := range extents {
		for at := e.Start; e.Present && at < e.Start+e.Length; at += blockSize {
			numbers = append(numbers, at/blockSize)
		}
	}
	return numbers
}

// A chain that a release has begun continues from the digests of that release: the next increment
// contains only the changed blocks, and the whole chain restores every byte.
func TestDigestsOfReleases(t *testing.T) {
	// The TPM state is the one that the release has left in the VM directory.
	now := vmState{[...]blocks{{0: "boot", 5: "increment 1", 40: "added today", 63: "rewritten today"}, likeQCOW2}, recordedStates[increment(1)].tpm}
	cases := map[string]struct {
		next    backup
		changed []int // blocks of disk 0
	}{
		"after the last increment": {increment(2), []int{20, 40, 63}},
		// The digests of increment 0 differ from later ones: they do not name their backup image.
		"after a failed increment": {increment(1), []int{5, 9, 40, 63}},
	}
	for _, release := range releasesAfterFirst(t) {
		for name, c := range cases {
			t.Run(filepath.Base(release)+"/"+name, func(t *testing.T) {
				s := restoreContent(t, release)
				s.writeVolume(diskVolume(backupVM, 0), now.disks[0].bytes(diskSize))
				s.registerBackupImage(increment(c.next.increment - 1))
				s.takeBackup(c.next, true)
				assert.Equal(t, c.changed, s.storedBlocks(c.next.diskFile(0)))
				assert.Empty(t, s.storedBlocks(c.next.diskFile(1)))
				s.assertRestores(c.next, now, true)
			})
		}
	}
}
