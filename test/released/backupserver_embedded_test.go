//go:build embedded

package released

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/require"

	"one-clvm/test/fakeoned"
	"one-clvm/test/testbed"
)

// backupDS is the backup datastore. This file fakes its rsync driver, and what oned records about
// the backups of backupVM.
const backupDS = 102

// The backup images of backupVM.
const (
	fullImage  = 30
	chainImage = 31
)

// backup identifies a full backup or one increment of backupVM.
type backup struct{ image, increment int }

var fullBackup = backup{image: fullImage}

func increment(number int) backup { return backup{chainImage, number} }

// source returns the name under which the datastore stores the backup.
func (b backup) source() string { return fmt.Sprintf("ba%02d%02d", b.image, b.increment) }

// directory returns the directory with the files of the backup.
func (b backup) directory() string {
	return fmt.Sprintf("%s/%d/%s", testbed.DatastorePath(backupDS), backupVM, b.source())
}

// diskFile returns the file of a disk in the backup.
func (b backup) diskFile(disk int) string {
	return fmt.Sprintf("%s/disk.%d.%d", b.directory(), disk, b.increment)
}

// tpmFile returns the archive with the TPM state in the backup.
func (b backup) tpmFile() string { return b.directory() + "/disk.tpm.0" }

// chain returns the backups that are needed to restore b, the oldest first.
func (b backup) chain() (chain []backup) {
	for number := range b.increment + 1 {
		chain = append(chain, backup{b.image, number})
	}
	return chain
}

// url returns the URL under which the rsync driver lists a file of the backup.
func (b backup) url(file string) string {
	var chain []string
	for _, part := range b.chain() {
		chain = append(chain, fmt.Sprintf("%d:%s", part.increment, part.source()))
	}
	return fmt.Sprintf("rsync://%d//%s%s", backupDS, strings.Join(chain, ","), file)
}

// replaceOnce returns a document of oned with the first occurrence of old replaced.
func (s *site) replaceOnce(document, old, replacement string) string {
	s.Helper()
	require.Contains(s, document, old)
	return strings.Replace(document, old, replacement, 1)
}

// registerBackupDatastore adds backupDS to oned.
func (s *site) registerBackupDatastore() {
	s.machine.Oned.Put(fakeoned.Datastores, backupDS, fakeoned.ImageDatastore(map[string]string{
		"TYPE": "BACKUP_DS", "DS_MAD": "rsync", "TM_MAD": "-", "RSYNC_HOST": "frontend", "RSYNC_USER": "oneadmin",
	}))
	s.machine.Oned.Change(fakeoned.Datastores, backupDS, map[string]string{
		"ID": fmt.Sprint(backupDS), "NAME": "backups", "TYPE": "3", "DS_MAD": "rsync", "TM_MAD": "-", "BASE_PATH": testbed.DatastorePath(backupDS),
	})
}

// configureBackup gives backupVM the VM XML that it has in oned when the backup b starts.
func (s *site) configureBackup(b backup, hasTPM bool) {
	s.Helper()
	mode, chain, last, images := "FULL", -1, -1, ""
	if b.image == chainImage {
		mode, last, images = "INCREMENT", b.increment-1, fmt.Sprintf("<ID>%d</ID>", fullImage)
	}
	if b.increment > 0 {
		chain, images = chainImage, images+fmt.Sprintf("<ID>%d</ID>", chainImage)
	}
	vm := describeVM(backupVM, fakeoned.VolatileDisk(0, "", diskSize>>20), fakeoned.VolatileDisk(1, "", diskSize>>20))
	vm = s.replaceOnce(vm, "<BACKUP_CONFIG/>", fmt.Sprintf("<BACKUP_CONFIG><BACKUP_VOLATILE>YES</BACKUP_VOLATILE><MODE>%s</MODE>"+
		"<INCREMENTAL_BACKUP_ID>%d</INCREMENTAL_BACKUP_ID><LAST_INCREMENT_ID>%d</LAST_INCREMENT_ID>"+
		"<LAST_DATASTORE_ID>%d</LAST_DATASTORE_ID></BACKUP_CONFIG>", mode, chain, last, backupDS))
	vm = s.replaceOnce(vm, "<BACKUP_IDS/>", "<BACKUP_IDS>"+images+"</BACKUP_IDS>")
	if hasTPM {
		vm = s.replaceOnce(vm, "<TEMPLATE>", "<TEMPLATE><TPM><MODEL>tpm-crb</MODEL></TPM>")
	}
	s.machine.Oned.Put(fakeoned.VMs, backupVM, vm)
}

// backupCall returns the PREBACKUP or POSTBACKUP for both disks of backupVM.
func backupCall(action string) string {
	return fmt.Sprintf("tm/%s node1:%s 0:1 one-%d - %[3]d 101", action, homeOf(backupVM), backupVM)
}

// takeBackup backs up backupVM and copies the files from the VM directory to the backup datastore.
func (s *site) takeBackup(b backup, hasTPM bool) {
	s.Helper()
	s.configureBackup(b, hasTPM)
	s.call(backupCall("prebackup"))
	require.NoError(s, os.RemoveAll(b.directory()))
	require.NoError(s, os.MkdirAll(filepath.Dir(b.directory()), 0o755))
	s.root("cp", "-a", homeOf(backupVM)+"/backup", b.directory())
	s.call(backupCall("postbackup"))
}

// registerBackupImage adds the backup image whose last increment is b to oned.
func (s *site) registerBackupImage(b backup) {
	s.Helper()
	image := fakeoned.Image{ID: b.image, Name: "backup", Source: b.chain()[0].source(), SizeMiB: 1, VMs: []int{backupVM}}.Document()
	if b.image == chainImage {
		var increments strings.Builder
		for _, part := range b.chain() {
			fmt.Fprintf(&increments, "<INCREMENT><ID>%d</ID><SOURCE>%s</SOURCE></INCREMENT>", part.increment, part.source())
		}
		image = s.replaceOnce(image, "<BACKUP_INCREMENTS/>", "<BACKUP_INCREMENTS>"+increments.String()+"</BACKUP_INCREMENTS>")
	}
	s.machine.Oned.Put(fakeoned.Images, b.image, image)
	s.machine.Oned.Change(fakeoned.Images, b.image, map[string]string{"TYPE": "6", "DATASTORE_ID": fmt.Sprint(backupDS)})
}

// downloader replaces OpenNebula's downloader.sh. For the URL of a chain, it prints the file that
// joinChain has created.
const downloader = `#!/bin/sh
test "$1 $3" = '--nodecomp -' || exit 1
file=/${2#rsync://*/*/*/}
case $2 in *,*) file=$file.joined;; esac
exec cat "$file"
`

// joinChain merges the increments of a disk up to b, with the qemu-img commands of OpenNebula's
// rsync_downloader.rb.
func (s *site) joinChain(b backup, disk int) {
	s.Helper()
	chain := b.chain()
	for i, part := range chain[1:] {
		s.root("qemu-img", "rebase", "-u", "-F", "qcow2", "-b", chain[i].diskFile(disk), part.diskFile(disk))
	}
	s.root("qemu-img", "convert", "-O", "qcow2", b.diskFile(disk), b.diskFile(disk)+".joined")
}

// serveBackup makes b the backup that the datastore driver lists and the downloader fetches.
func (s *site) serveBackup(b backup) {
	s.Helper()
	s.registerBackupImage(b)
	urls := map[string]string{}
	for disk := range backupDisks {
		urls[fmt.Sprint(disk)] = b.url(b.diskFile(disk))
		if b.increment > 0 {
			s.joinChain(b, disk)
		}
	}
	if testbed.FileSize(b.tpmFile()) > 0 {
		urls["tpm"] = b.url(b.tpmFile())
	}
	list, err := json.Marshal(urls)
	require.NoError(s, err)
	scripts := testbed.Home + "/remotes/datastore"
	require.NoError(s, os.MkdirAll(scripts+"/rsync", 0o755))
	require.NoError(s, os.WriteFile(scripts+"/rsync/ls", fmt.Appendf(nil, "#!/bin/sh\ncat >/dev/null\necho '%s'\n", list), 0o755))
	require.NoError(s, os.WriteFile(scripts+"/downloader.sh", []byte(downloader), 0o755))
}

// restoreCall returns the RESTORE of both disks of backupVM from b.
func restoreCall(b backup) string {
	number := b.increment
	if b == fullBackup {
		number = -1
	}
	return fmt.Sprintf("tm/restore node1:%s %d %d %d -1", homeOf(backupVM), backupVM, b.image, number)
}
