//go:build oned

package oned

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/beevik/etree"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/lvm/filevg"
	"one-clvm/test/build"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/lab/labtest"
)

// Each backup of a chain brings back what the disk was then: in its place, and as an image in files and on the
// SAN, also after oned has joined the oldest ones.
func TestIncrements(t *testing.T) {
	s := startAlone(t)
	for _, c := range [][2]string{
		{"rsync", "RSYNC_HOST = \"fe\"\nRSYNC_USER = \"oneadmin\"\n"},
		{"restic", "RESTIC_SFTP_SERVER = \"fe\"\nRESTIC_SFTP_USER = \"oneadmin\"\nRESTIC_PASSWORD = \"secret\"\n"},
	} {
		kind, more := c[0], c[1]
		web := &vm{site: s}
		var was [][]byte
		s.step(kind+": a VM that is off", func() {
			s.datastore(kind, "TYPE = \"BACKUP_DS\"\nTM_MAD = \"-\"\nDS_MAD = \""+kind+"\"\n"+more)
			web.id = s.creates("onevm create --hold %s", s.file(kind+"-vm.txt", `NAME   = "`+kind+`"
CPU    = 0.1
MEMORY = 32
DISK   = [ IMAGE = "disk" ]
TPM    = [ MODEL = "tpm-crb" ]
BACKUP_CONFIG = [ MODE = "INCREMENT" ]
`))
			web.deployAndStop()
			require.NoError(s, os.MkdirAll(filepath.Dir(web.tpm()), 0o700))
			require.NoError(s, os.WriteFile(web.tpm(), random(1), 0o600))
		})
		s.step(kind+": six backups", func() { was = web.backUps(kind, 6) })
		s.step(kind+": new images of them", func() {
			web.becomesImage(files, 2, was)
			web.becomesImage("images", 4, was)
		})
		s.step(kind+": each in its place", func() { web.comesBack(was, 0, 1, 2, 3, 4, 5) })
		s.step(kind+": the last three are kept", func() {
			if kind == "rsync" { // whose driver takes the state of a TPM for a disk where it joins increments
				require.NoError(s, os.RemoveAll(filepath.Dir(web.tpm())))
			}
			s.admin("onevm updateconf %d --append %s", web.id, s.file("keep.txt", `BACKUP_CONFIG = [ MODE = "INCREMENT", KEEP_LAST = "3" ]`))
			was = web.backUps(kind, 5)
			web.comesBack(was, 2, 3, 4)
		})
	}
}

// startAlone makes the front-end its own and only host. No VM really runs there: libvirt's client only notes what
// it is told. The disks are in a volume group in files.
func startAlone(t *testing.T) *site {
	t.Helper()
	s := newSite(t, labtest.Cluster{Cluster: new(cluster.Cluster)})
	require.True(t, s.can("make increments of raw disks"))
	s.step("the suite", func() {
		s.installFrontEnd("frontend", "node")
		s.setUpStandaloneNode()
		require.NoError(s, build.Program(s.Context(), "/usr/local/sbin/virsh", "./test/virsh"))
		s.enableDummyMonitoring()
		s.root("ln -sfn %s/remotes /var/tmp/one", s.variable)
		s.root("ln -sf /usr/bin/restic %s/remotes/datastore/restic/restic", s.variable)
	})
	s.step("ssh", s.knowsItself)
	s.step("oned starts", s.startOned)
	s.step("host, datastores, image", func() {
		s.creates("onehost create fe --im dummy --vm rhcs")
		s.createLocalDatastores()
		s.image("disk", s.file("/var/tmp/disk.img", string(random(64<<20))))
	})
	return s
}

// setUpStandaloneNode configures this machine as a node without a cluster manager, and creates a file-backed VG.
func (s *site) setUpStandaloneNode() {
	s.edit(cluster.AgentConf, `#STACK=.*`, "STACK=standalone")
	s.edit(cluster.AgentConf, `#HOME_BASE=.*`, "HOME_BASE="+s.variable+"/datastores")
	s.edit(cluster.AgentConf, `#FILE_VG_DIR=.*`, "FILE_VG_DIR="+inFiles())
	s.root("tm-clvm setup node --vg %s --yes", cluster.Group)
	s.root("tm-clvm vg create %s --size 64G", cluster.Group)
}

// createLocalDatastores creates the image datastores "plain" (files) and "images" (SAN), and the system datastore
// "san", with this machine as their only host.
func (s *site) createLocalDatastores() {
	s.datastore(files, "DS_MAD = \"fs\"\nTM_MAD = \"clvm\"\n")
	s.datastore("images", "DS_MAD = \"clvm\"\nTM_MAD = \"clvm\"\n")
	s.datastore(san, "TYPE = \"SYSTEM_DS\"\nTM_MAD = \"clvm\"\nVG_NAME = \""+cluster.Group+"\"\nBRIDGE_LIST = \"fe\"\n")
	s.root("tm-clvm setup frontend --yes")
}

// inFiles is where the volume groups are. All machines see each other's loop devices: the path is this one's alone.
func inFiles() string { return filepath.Join(os.TempDir(), "vg") }

// knowsItself lets oneadmin in from this machine.
func (s *site) knowsItself() {
	s.isCalled()
	keys := oneadminHome + "/.ssh/"
	s.root("install -d -m 700 %s", keys)
	s.typed(run.Cmd{Path: "ssh-keygen", Args: []string{"-q", "-t", "ed25519", "-N", "", "-f", keys + "id_ed25519"}})
	s.root("cp %sid_ed25519.pub %sauthorized_keys", keys, keys)
	s.root("chown -R oneadmin:oneadmin %s", oneadminHome)
	s.root("ssh-keygen -A")
	key, err := os.ReadFile("/etc/ssh/ssh_host_ed25519_key.pub")
	require.NoError(s, err)
	s.file("/etc/ssh/ssh_known_hosts", frontEnd+","+frontEnd+".example.com "+string(key))
	s.startSSH()
	s.admin("ssh fe true")
}

// datastore makes one, and waits until there is room in it.
func (s *site) datastore(name, template string) {
	s.Helper()
	s.creates("onedatastore create %s", s.file(name+".txt", "NAME = \""+name+"\"\n"+template))
	s.hasRoom(name)
}

// deployAndStop leaves the VM powered off, with its disks.
func (v *vm) deployAndStop() {
	v.Helper()
	v.admin("onevm deploy %d fe %s", v.id, san)
	v.is("RUNNING")
	v.admin("onevm poweroff --hard %d", v.id)
	v.is("POWEROFF")
}

func random(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.Read(data) // never fails
	return data
}

// tpm is the file with the state of the VM's TPM, while it is off.
func (v *vm) tpm() string {
	v.Helper()
	return fmt.Sprintf("%s/datastores/%d/%d/tpm/tpm2-00.permall", v.variable, v.is("POWEROFF").History[0].DatastoreID, v.id)
}

// now is what a VM that is off has, after this was written there: disk 0, and behind it the state of its TPM.
func (v *vm) now(at int64, written []byte) []byte {
	v.Helper()
	group, err := filevg.Open(filepath.Join(inFiles(), cluster.Group))
	require.NoError(v, err)
	name := lvm.DiskName(lvm.DefaultPrefix, v.id, 0).String()
	volume, err := group.Activate(v.Context(), name, lvm.Exclusive)
	require.NoError(v, err)
	disk, err := os.OpenFile(volume.Path, os.O_RDWR, 0)
	require.NoError(v, err)
	_, err = disk.WriteAt(written, at)
	require.NoError(v, err)
	require.NoError(v, disk.Sync())
	content, err := io.ReadAll(disk)
	require.NoError(v, err)
	require.NoError(v, disk.Close())
	_, err = group.Activate(v.Context(), name, lvm.Off)
	require.NoError(v, err)

	state, err := os.ReadFile(v.tpm())
	if errors.Is(err, fs.ErrNotExist) {
		return content
	}
	require.NoError(v, err)
	if written != nil {
		state = written[:100]
		require.NoError(v, os.WriteFile(v.tpm(), state, 0o600))
	}
	return append(content, state...)
}

// backUps makes backups, each after other blocks of the disk have changed, and gives what the VM had at each. All
// but the first are small.
func (v *vm) backUps(datastore string, count int) (was [][]byte) {
	v.Helper()
	for number := range count {
		was = append(was, v.now(int64(number)*10e6, random(1e6)))
		v.admin("onevm backup %d -d %s", v.id, datastore)
		image := v.is("POWEROFF").Chain.Image
		_, sent := v.increments(image)
		v.Logf("backup %d, in image %d: %d MiB", number, image, sent)
		if number == 0 {
			assert.GreaterOrEqual(v, sent, len(was[0])>>20)
		} else {
			assert.LessOrEqual(v, sent, 3)
		}
		v.await("the oldest are joined", time.Minute, func() bool { return v.is("POWEROFF").Backup["ACTIVE_FLATTEN"] != "YES" })
	}
	return was
}

// increments that a backup image has, and the size of the last one, MiB.
func (s *site) increments(image int) (ids []int, last int) {
	s.Helper()
	document := etree.NewDocument()
	require.NoError(s, document.ReadFromString(s.admin("oneimage show --xml %d", image)))
	for _, increment := range document.FindElements("//INCREMENT") {
		var id int
		_, err := fmt.Sscan(increment.SelectElement("ID").Text()+" "+increment.SelectElement("SIZE").Text(), &id, &last)
		require.NoError(s, err)
		ids = append(ids, id)
	}
	return ids, last
}

// comesBack: these backups are kept, and restore the disk in its place.
func (v *vm) comesBack(was [][]byte, kept ...int) {
	v.Helper()
	image := v.is("POWEROFF").Chain.Image
	ids, _ := v.increments(image)
	require.Equal(v, kept, ids)
	for _, number := range kept {
		v.admin("onevm restore %d %d --increment %d", v.id, image, number)
		v.is("POWEROFF")
		assert.True(v, bytes.Equal(was[number], v.now(0, nil)), "backup %d has brought back something else", number)
	}
}

var restoredTemplate = regexp.MustCompile(`(?m)^VM Template: (\d+)\nImages: (\d+)$`)

// becomesImage: a new image of a backup, and a VM of that, have what the disk was.
func (v *vm) becomesImage(datastore string, number int, was [][]byte) {
	v.Helper()
	said := v.admin("oneimage restore %d -d %s --increment %d", v.is("POWEROFF").Chain.Image, datastore, number)
	made := restoredTemplate.FindStringSubmatch(said)
	require.NotNil(v, made, said)
	image, err := strconv.Atoi(made[2])
	require.NoError(v, err)
	v.ready(image)
	of := &vm{site: v.site, id: v.creates("onetemplate instantiate %s --hold", made[1])}
	of.deployAndStop()
	assert.True(v, bytes.HasPrefix(was[number], of.now(0, nil)), "the image of backup %d in %s has something else", number, datastore)
}
