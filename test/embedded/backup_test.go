//go:build embedded

package embedded

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/test/fakeoned"
	"one-clvm/test/testbed"
)

// backedUp is a disk as a backup server keeps it.
var backedUp = filepath.Join(testbed.Scratch, "backed-up")

// backupImage makes a backup image with these disks known to oned and to a fake backup datastore.
func (s *site) backupImage(id int, disks map[int]string) {
	s.Helper()
	s.image(id, nil)
	require.NoError(s, testbed.FakeBackupDatastore(disks))
}

// backedUp: the home has what oned's backup drivers fetch, for oneadmin to read.
func (s *site) backedUp(disk int) {
	s.Helper()
	file := fmt.Sprintf("%s/backup/disk.%d.0", home, disk)
	s.root("qemu-img", "compare", "-f", "raw", "-F", "qcow2", device(disk), file)
	assert.Equal(s, "oneadmin", strings.TrimSpace(s.root("stat", "-c", "%U", file)))
	document, err := os.ReadFile(home + "/backup/vm.xml")
	require.NoError(s, err)
	assert.True(s, string(opennebula.EncodeDocument([]byte(strings.TrimSpace(s.oned.Document(fakeoned.VMs, vmID))))) == string(document), "in base64, for oned to restore it")
}

func TestBackup(t *testing.T) {
	s := start(t, testbed.Options{})
	s.volatile()
	s.scribble(0, 1)
	document := s.oned.Document(fakeoned.VMs, vmID)
	for verb, argv := range map[string][]string{
		"prebackup":      append([]string{"node1:" + home, "0", "one-42"}, ofSystem...), // 6.6
		"prebackup_live": append([]string{"node1:" + home, "0", "one-42", "-"}, ofSystem...),
	} {
		for range 2 {
			s.okOn(document, verb, argv...)
			s.backedUp(0)
			entries, err := os.ReadDir(home + "/backup")
			require.NoError(t, err)
			assert.Len(t, entries, 2)
		}
		assert.Less(t, testbed.FileSize(home+"/backup/disk.0.0"), int64(1<<20), "empty space takes none, of which restic, too, knows")
		for range 2 {
			s.okOn(document, strings.Replace(verb, "pre", "post", 1), argv...)
			assert.False(t, exists(home+"/backup"))
		}
	}
	argv := append([]string{"node1:" + home, "0:7", "one-42", "-"}, ofSystem...)
	s.failed(s.verbOn(document, "prebackup", argv...), "no disk 7")
	held, err := os.Open(device(0))
	require.NoError(t, err)
	argv[1] = "0"
	s.failed(s.verbOn(document, "prebackup_live", argv...), volume(0), "in use")
	assert.False(t, exists(home+"/backup"))
	require.NoError(t, held.Close())
	s.complete(0, lvm.Exclusive)
	s.deleteDisk(0)
}

// ofBackup are the arguments of PREBACKUP and POSTBACKUP for disk 0.
var ofBackup = append([]string{"node1:" + home, "0", "one-42", "-"}, ofSystem...)

// withChain is the VM's document where backup image 30 has so many increments of it.
func (s *site) withChain(increments int) string {
	s.Helper()
	image := 30
	if increments == 0 {
		image = opennebula.None
	}
	before, after, found := strings.Cut(s.oned.Document(fakeoned.VMs, vmID), "<TEMPLATE>")
	require.True(s, found)
	return fmt.Sprintf("%s<BACKUPS><BACKUP_CONFIG><MODE>INCREMENT</MODE><LAST_INCREMENT_ID>%d</LAST_INCREMENT_ID><INCREMENTAL_BACKUP_ID>%d</INCREMENTAL_BACKUP_ID></BACKUP_CONFIG><BACKUP_IDS/></BACKUPS><TEMPLATE>%s",
		before, increments-1, image, after)
}

// keep has the backup server keep an increment, laid over those that it has, as OpenNebula's datastores do.
func (s *site) keep(increment int) (kept string) {
	s.Helper()
	name := func(number int) string { return fmt.Sprintf("%s.%d", backedUp, number) }
	s.root("cp", fmt.Sprintf("%s/backup/disk.0.%d", home, increment), name(increment))
	if increment > 0 {
		s.root("qemu-img", "rebase", "-u", "-F", "qcow2", "-b", name(increment-1), name(increment))
	}
	return name(increment)
}

// Each of a chain of increments brings back what the disk was then.
func TestIncrements(t *testing.T) {
	s := start(t, testbed.Options{})
	s.volatile()
	var contents []string
	for number := range 4 {
		s.root("dd", "if=/dev/urandom", "of="+device(0), "bs=64k", "count=1", "status=none", "conv=notrunc", fmt.Sprintf("seek=%d", 8+number)) // where there was nothing
		contents = append(contents, s.scribble(0, byte(number)))
		s.okOn(s.withChain(number), "prebackup_live", ofBackup...)
		s.keep(number)
		s.okOn(s.withChain(number), "postbackup_live", ofBackup...)
	}
	for number, content := range contents {
		s.root("qemu-img", "convert", "-O", "qcow2", fmt.Sprintf("%s.%d", backedUp, number), backedUp) // as the downloader does
		s.root("chown", "oneadmin:", backedUp)
		s.backupImage(30, map[int]string{0: backedUp})
		s.ok("restore", "node1:"+home, fmt.Sprint(vmID), "30", fmt.Sprint(number), "0")
		s.root("cmp", content, device(0))
	}
	s.okOn(s.withChain(4), "prebackup", ofBackup...)
	s.root("qemu-img", "compare", s.keep(4), device(0))

	// As KEEP_LAST="1" leaves them: the first file has all, and what was new at its end.
	s.scribble(0, 9)
	s.root("qemu-img", "commit", "-f", "qcow2", "-b", backedUp+".0", backedUp+".3")
	s.root("chown", "oneadmin:", backedUp+".0")
	s.backupImage(30, map[int]string{0: backedUp + ".0"})
	s.ok("restore", "node1:"+home, fmt.Sprint(vmID), "30", "3", "0")
	s.root("cmp", contents[3], device(0))
	s.deleteHome()
}

// A guest that is frozen thaws when the agent lets go of it, whatever ends that.
func TestFrozenGuest(t *testing.T) {
	s := start(t, testbed.Options{VMM: true})
	const domain = "/run/virsh/one-42.xml"
	require.NoError(t, os.MkdirAll(filepath.Dir(domain), 0o700))
	for how, mark := range map[string]string{"agent": "frozen=", "suspend": "paused="} {
		require.NoError(t, os.WriteFile(domain, []byte("<domain><name>one-42</name></domain>"), 0o600))
		hold, letGo, err := os.Pipe()
		require.NoError(t, err)
		reports, theirs, err := os.Pipe()
		require.NoError(t, err)
		ended := make(chan error, 1)
		go func() {
			_, err := run.Exec{}.Run(s.Context(), run.Cmd{Path: program, Args: []string{"frozen", how, "qemu:///system", "one-42"}, Stdin: hold, Files: []*os.File{theirs}})
			ended <- errors.Join(err, theirs.Close())
		}()
		said, err := bufio.NewReader(reports).ReadString('\n')
		require.NoError(t, err)
		assert.Equal(t, "frozen\n", said)
		text, err := os.ReadFile(domain)
		require.NoError(t, err)
		assert.Contains(t, string(text), mark)
		require.NoError(t, letGo.Close())
		require.NoError(t, <-ended)
		text, err = os.ReadFile(domain)
		require.NoError(t, err)
		assert.NotContains(t, string(text), mark)
	}
}

func TestRestore(t *testing.T) {
	s := start(t, testbed.Options{})
	s.volatile()
	s.vm(fakeoned.VolatileDisk(0, "", 8), fakeoned.VolatileDisk(3, "", 8))
	old := s.scribble(0, 1)
	uuid := s.volume(0).UUID
	require.NoError(t, os.WriteFile(backedUp, randomBytes(t, 5<<20), 0o644))
	s.backupImage(30, map[int]string{0: backedUp, 3: "/nonexistent"})
	restore := func(disk string) []string { return []string{"node1:" + home, fmt.Sprint(vmID), "30", "-1", disk} }
	s.fails([]string{"no disk 9"}, "restore", restore("9")...)
	s.fails([]string{"/nonexistent"}, "restore", restore("3")...)
	s.fails([]string{"/nonexistent"}, "restore", restore("-1")...)
	assert.Equal(t, []string{volume(0)}, s.names())
	s.root("cmp", old, device(0))
	assert.Equal(t, uuid, s.complete(0, lvm.Exclusive).UUID, "the second disk failed, so the first stays")
	s.ok("snap_create", ofSnapshot("node1", 0, 0)...)
	s.ok("restore", restore("0")...)
	s.root("cmp", "-n", fmt.Sprint(5<<20), backedUp, device(0))
	s.zeros(0, 5<<20)
	assert.NotEqual(t, uuid, s.complete(0, lvm.Exclusive).UUID)
	assert.Equal(t, int64(8<<20), s.volume(0).Size)
	assert.Equal(t, []string{volume(0)}, s.names(), "oned drops its records of the snapshots, too")

	require.NoError(t, os.WriteFile(backedUp, randomBytes(t, 9<<20), 0o644))
	s.fails([]string{"more than"}, "restore", restore("0")...)
	s.complete(0, lvm.Exclusive)
	assert.Equal(t, []string{volume(0)}, s.names())
	s.deleteDisk(0)
}

// A backup that fs_lvm has made is a QCOW2 file. A guest's disk may look like one, with a backing
// file even: it comes back as it was.
func TestRestoreOfQCOW2(t *testing.T) {
	s := start(t, testbed.Options{})
	s.volatile()
	s.backupImage(30, map[int]string{0: backedUp})
	restore := []string{"node1:" + home, fmt.Sprint(vmID), "30", "-1", "0"}
	old := s.scribble(0, 1)
	s.root("qemu-img", "convert", "-f", "raw", "-O", "qcow2", old, backedUp)
	s.root("chown", "oneadmin:", backedUp)
	s.scribble(0, 2)
	s.ok("restore", restore...)
	s.root("cmp", old, device(0))

	s.root("qemu-img", "create", "-q", "-f", "qcow2", "-b", old, "-F", "raw", backedUp+".nested")
	s.root("dd", "if="+backedUp+".nested", "of="+device(0), "conv=notrunc", "status=none")
	s.root("cp", device(0), old)
	s.okOn(s.oned.Document(fakeoned.VMs, vmID), "prebackup", append([]string{"node1:" + home, "0", "one-42", "-"}, ofSystem...)...)
	s.root("cp", home+"/backup/disk.0.0", backedUp)
	s.scribble(0, 3)
	s.ok("restore", restore...)
	s.root("cmp", old, device(0))
	s.deleteHome()
}

// replacement is what a RESTORE that was killed has left in quarantine.
func (s *site) replacement(disk int) {
	s.Helper()
	tags := lvm.DiskTags(vmID, disk, fakeoned.SystemDS).With(lvm.TagQuarantine, "replacement")
	_, err := s.group().Create(s.Context(), lvm.CreateRequest{Name: "lv-onedel-0011223344aa", Size: 64 << 20, Tags: tags})
	require.NoError(s, err)
}

// A VM that starts and stops again during the backup leaves no open device behind, only its writes.
func TestBackupOfADiskThatIsWrittenInBetween(t *testing.T) {
	s := withFailpoints(t, start)
	s.volatile()
	document := func(s *site) string { return s.oned.Document(fakeoned.VMs, vmID) }
	backup := s.stopAt(scene{argv: verb("prebackup", ofBackup), stdin: document}, instant{name: "backup.copied"})
	disk, err := os.OpenFile(device(0), os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = disk.WriteAt([]byte("written by the guest"), 0)
	require.NoError(t, errors.Join(err, disk.Sync(), disk.Close()))

	s.goOn()
	s.failed(backup.Wait(), "VM 42 started while the volume was being copied")
	assert.False(t, exists(home+"/backup"))
	s.deleteHome()
}

// Under an earlier release, OpenNebula has trimmed a block from the base of the chain. The backup is refused while
// the datastore has RSYNC_SPARSIFY. Without the setting, the next increment restores the trimmed block.
func TestChainThatWasSparsified(t *testing.T) {
	s := withFailpoints(t, start)
	s.volatile()
	s.root("dd", "if=/dev/urandom", "of="+device(0), "bs=64k", "count=4", "status=none", "conv=notrunc,fsync")
	prebackup := func(increment int, sparsify string) testbed.Command {
		s.oned.Put(fakeoned.Datastores, 110, "<DATASTORE><ID>110</ID><DS_MAD>rsync</DS_MAD><TYPE>3</TYPE><TEMPLATE><RSYNC_SPARSIFY>"+sparsify+"</RSYNC_SPARSIFY></TEMPLATE></DATASTORE>")
		document := strings.Replace(s.withChain(increment), "<MODE>", "<KEEP_LAST>1</KEEP_LAST><LAST_DATASTORE_ID>110</LAST_DATASTORE_ID><MODE>", 1)
		return testbed.Command{Argv: append([]string{testbed.Verb("prebackup")}, ofBackup...), Stdin: document}
	}
	backUp := func(increment int, sparsify string) testbed.Result {
		return must(t, s.machine.Start, prebackup(increment, sparsify)).Wait()
	}
	require.Zero(t, backUp(0, "NO").Status)
	s.root("qemu-io", "-f", "qcow2", "-c", "discard 64k 64k", s.keep(0)) // as virt-sparsify does to a deleted file

	s.killAt("digests.removed", 0, prebackup(1, "YES"))
	s.failed(backUp(1, "YES"), "RSYNC_SPARSIFY", "onedatastore update 110")
	assert.False(t, exists(home+"/backup"))
	require.Zero(t, backUp(1, "NO").Status)
	s.root("qemu-img", "compare", s.keep(1), device(0))
	s.deleteHome()
}
