//go:build embedded

package released

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// backupExchanges is the sample with the exchanges of runBackupCalls.
const backupExchanges = contentSamples + "/exchanges.txt"

// shortBackups are the raw files that runBackupCalls restores, by disk. The files are much shorter than
// the disks, which keeps the recorded exchanges small.
var shortBackups = [backupDisks]string{"raw backup of disk 0", "raw backup of disk 1"}

// shortBackupTPM is the TPM state that runBackupCalls restores.
const shortBackupTPM = "TPM of the raw backup"

// runBackupCalls passes to run the calls that create backupVM, back it up in each way that the release
// supports, and restore it. Before each call it prepares oned and the backup datastore.
func (s *site) runBackupCalls(release string, run func(call string)) {
	s.Helper()
	s.registerContentVMs()
	for disk := range backupDisks {
		run(mkimageCall(backupVM, disk))
	}
	backUp := func(b backup, hasTPM bool) {
		s.configureBackup(b, hasTPM)
		run(backupCall("prebackup"))
		run(backupCall("postbackup"))
	}
	backUp(fullBackup, false)
	require.NoError(s, os.MkdirAll(fullBackup.directory(), 0o755))
	for disk, content := range shortBackups {
		require.NoError(s, os.WriteFile(fullBackup.diskFile(disk), []byte(content), 0o644))
	}
	if !isFirst(release) {
		backUp(fullBackup, true)
		backUp(increment(0), true)
		tree := s.TempDir()
		require.NoError(s, os.Mkdir(tree+"/tpm", 0o700))
		require.NoError(s, os.WriteFile(tree+"/tpm/"+filepath.Base(tpmState), []byte(shortBackupTPM), 0o600))
		s.root("tar", "-czf", fullBackup.tpmFile(), "-C", tree, "tpm")
	}
	s.serveBackup(fullBackup)
	run(restoreCall(fullBackup))
}

// assertShortBackupsRestored checks the state of backupVM after the exchanges of runBackupCalls.
func (s *site) assertShortBackupsRestored(release string) {
	s.Helper()
	for disk, content := range shortBackups {
		want := make([]byte, diskSize)
		copy(want, content)
		s.assertVolume(diskVolume(backupVM, disk), want)
	}
	if !isFirst(release) {
		assert.Equal(s, shortBackupTPM, s.root("cat", tpmState))
	}
}

// assertShortBackupsSent checks that the front-end has sent shortBackups as raw disks, with the operations
// that every released agent has for RESTORE. Trailing zeros do not change the restored disk.
func (s *site) assertShortBackupsSent(exchanges []exchange) {
	s.Helper()
	var disks []string
	for _, e := range exchanges {
		if op := e.op(); op != "restore" && op != "restoretpm" {
			continue
		}
		var disk strings.Builder
		for _, f := range e.asked {
			if f.kind == data {
				disk.WriteString(f.payload)
			}
		}
		disks = append(disks, strings.TrimRight(disk.String(), "\x00"))
	}
	assert.Equal(s, shortBackups[:], disks)
}
