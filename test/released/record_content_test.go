//go:build embedded && record

package released

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestRecordContent records a volume group whose disks have known content, with their snapshots,
// backups, digests and cached images.
func TestRecordContent(t *testing.T) {
	s, _ := record(t)
	s.configure(sample(""), "ssh")
	s.registerContentVMs()
	s.recordSnapshot()
	s.recordBackups()
	if !isFirst(release) {
		s.recordCachedImage()
	}
	s.recordInterruptedResizes()
	s.keepSAN(sample(contentSamples))
}

// TestRecordBackupExchanges records the requests and results of backups and of a restore.
func TestRecordBackupExchanges(t *testing.T) {
	s, _ := record(t)
	var exchanges []exchange
	s.runBackupCalls(release, func(call string) { exchanges = append(exchanges, s.listenTo([]string{call})...) })
	require.NoError(t, os.MkdirAll(sample(contentSamples), 0o755))
	require.NoError(t, writeExchanges(sample(backupExchanges), exchanges))
}

// writeDisk writes content through the link in the VM directory. Unlike writeVolume, it does not let
// today's code open the volume group that is being recorded.
func (s *site) writeDisk(vm, disk int, offset int64, content []byte) {
	s.Helper()
	s.writeDevice(fmt.Sprintf("%s/disk.%d", homeOf(vm), disk), offset, content)
}

func (s *site) recordSnapshot() {
	s.Helper()
	s.call(mkimageCall(snapshotVM, 0))
	s.writeDisk(snapshotVM, 0, 0, atSnapshot.bytes(diskSize))
	s.call(fmt.Sprintf("tm/snap_create %s 0 %d 101", diskOf("node1", snapshotVM, 0), snapshotVM))
	s.writeDisk(snapshotVM, 0, 0, afterSnapshot.bytes(diskSize))
}

func (s *site) recordBackups() {
	s.Helper()
	hasTPM := !isFirst(release)
	for disk := range backupDisks {
		s.call(mkimageCall(backupVM, disk))
	}
	for _, b := range recordedBackups(release) {
		for disk, content := range recordedStates[b].disks {
			s.writeDisk(backupVM, disk, 0, content.bytes(diskSize))
		}
		if hasTPM {
			s.writeTPM(recordedStates[b].tpm)
		}
		s.takeBackup(b, hasTPM)
		s.registerBackupImage(b)
	}
}

func (s *site) recordCachedImage() {
	s.Helper()
	tree := s.TempDir()
	require.NoError(s, os.WriteFile(tree+"/image", cachedContent.bytes(diskSize), 0o644))
	s.root("mkfs.ext4", "-q", "-b", "4096", "-N", "16", "-O", "^has_journal,^resize_inode", "-d", tree, imageFileSystem, "6M")
	s.cloneCachedImage(cachingVM)
}

func (s *site) recordInterruptedResizes() {
	s.Helper()
	for _, c := range []struct {
		vm        int
		failpoint string
	}{{taggedVM, "extend.tagged"}, {extendedVM, "extend.extended"}} {
		s.call(mkimageCall(c.vm, 0))
		s.writeDisk(c.vm, 0, 0, beforeResize.bytes(diskSize))
		s.killAt(c.failpoint, s.command(resizeCall(c.vm)))
	}
	s.writeDisk(extendedVM, 0, diskSize, bytes.Repeat([]byte("another tenant. "), diskSize/16))
}
