//go:build embedded

package released

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/fakeoned"
	"one-clvm/test/testbed"
)

// The VMs that a release has made. The first one is alone in what the agents say.
const (
	vmID      = 42
	parkedVM  = 43 // undeployed
	brokenVM  = 44 // its CLONE was killed
	deletedVM = 45 // its DELETE was killed
	movingVM  = 46 // in a live migration
	cloneVM   = 47 // on a snapshot of an image
	adoptedVM = 48 // of fs_lvm
	newVM     = 49 // that a later release makes
)

// The images: a tar, a disk on the SAN that is persistent, one that a disk is saved to, and one
// on the SAN that has snapshots for copies.
const (
	tarImage    = 7
	sanImage    = 8
	savedImage  = 9
	copiedImage = 10
)

const program = "/usr/libexec/one-clvm/tm-clvm"

// site is a machine as a test sees it.
type site struct {
	*testing.T
	machine *testbed.Machine
}

// start makes a machine that has the records of all images and VMs, and no files of theirs.
func start(t *testing.T, options testbed.Options) *site {
	t.Helper()
	machine, err := testbed.Start(t.Context(), options)
	require.NoError(t, err)
	s := &site{t, machine}
	t.Cleanup(func() {
		result, err := machine.Run(context.Background(), testbed.Command{Argv: []string{program, "vg", "destroy", testbed.Group}, Root: true})
		assert.NoError(t, err)
		assert.Zero(t, result.Status, result.Stderr)
		assert.NoError(t, machine.Stop())
		assert.NoError(t, os.RemoveAll(testbed.Home+"/datastores"))
	})
	require.NoError(t, os.WriteFile(testbed.Home+"/remotes/VERSION", []byte("7.4.0\n"), 0o644))
	images := map[int]fakeoned.Image{
		tarImage:    {Source: fileOf(tarImage), Template: map[string]string{"MODE": "TGZ", "SIZE": "16M", "FSTYPE": "ext4"}},
		sanImage:    {Source: "lv-oneimg-8", SizeMiB: 8},
		copiedImage: {Source: "lv-oneimg-10", SizeMiB: 8},
		savedImage:  {Source: fileOf(savedImage), Template: map[string]string{"MODE": "GZIP"}},
	}
	for id, image := range images {
		image.ID, image.Name, image.SizeMiB = id, fmt.Sprintf("image-%d", id), cmp.Or(image.SizeMiB, 16)
		images[id] = image
		machine.Oned.Put(fakeoned.Images, id, image.Document())
	}
	clone := fakeoned.CloneDisk(0, images[tarImage], 0)
	for id, disks := range map[int][]fakeoned.Disk{
		vmID:     {clone, fakeoned.PersistentDisk(1, images[sanImage]), fakeoned.VolatileDisk(2, "ext4", 8), fakeoned.SwapDisk(3, 4)},
		parkedVM: {clone}, brokenVM: {clone}, deletedVM: {clone}, movingVM: {clone},
		cloneVM:   {fakeoned.CloneDisk(0, images[copiedImage], 0)},
		adoptedVM: {fakeoned.VolatileDisk(0, "", 4)},
		newVM:     {clone, fakeoned.CloneDisk(1, images[copiedImage], 0), fakeoned.CloneDisk(2, images[savedImage], 0)},
	} {
		machine.Oned.Put(fakeoned.VMs, id, describeVM(id, disks...))
	}
	return s
}

// describeVM returns the VM XML of a VM that runs on node1.
func describeVM(id int, disks ...fakeoned.Disk) string {
	return fakeoned.VM{ID: id, Name: fmt.Sprintf("vm-%d", id), Host: "node1", LCMState: 3, Disks: disks}.Document()
}

// fileOf is where an image is that is a file.
func fileOf(id int) string {
	return fmt.Sprintf("%s/%032x", testbed.DatastorePath(fakeoned.ImageDS), id)
}

// makeFiles makes what users have brought: a tar, and a disk.
func (s *site) makeFiles() {
	s.Helper()
	tree := s.TempDir()
	require.NoError(s, os.WriteFile(tree+"/hostname", []byte("guest\n"), 0o644))
	s.root("tar", "-czf", fileOf(tarImage), "-C", tree, ".")
	require.NoError(s, os.MkdirAll(filepath.Dir(userDisk), 0o755))
	require.NoError(s, os.WriteFile(userDisk, userDiskContent(), 0o644))
}

// userDiskContent returns the content of userDisk.
func userDiskContent() []byte {
	disk := make([]byte, 8<<20)
	copy(disk[1<<20:], "disk of a user")
	return disk
}

// userDisk becomes an image on the SAN.
const userDisk = testbed.Scratch + "/inbox/disk.raw"

func homeOf(vm int) string { return fmt.Sprintf("%s/%d", testbed.DatastorePath(fakeoned.SystemDS), vm) }

// life are the calls of oned 7.4 that make VM 42 and all it has, and those that end it.
func life() (made, ended []string) {
	home := homeOf(vmID)
	made = []string{
		"datastore/cp 8",
		"tm/clone frontend:" + fileOf(tarImage) + " node1:" + home + "/disk.0 42 100",
		"tm/ln frontend:lv-oneimg-8 node1:" + home + "/disk.1 42 100",
		"tm/mkimage 8 raw node1:" + home + "/disk.2 42 101",
		"tm/mkswap 4 node1:" + home + "/disk.3 42 101",
		"tm/premigrate node1 node2 " + home + " 42 101",
		"tm/postmigrate node1 node2 " + home + " 42 101",
		"tm/snap_create node1:" + home + "/disk.0 0 42 100",
		"tm/snap_create node1:" + home + "/disk.1 0 42 100",
		"tm/cpds node1:" + home + "/disk.0 " + fileOf(savedImage) + " -1 42 100",
		"tm/monitor 101",
	}
	ended = []string{
		"tm/snap_revert node1:" + home + "/disk.0 0 42 100",
		"tm/snap_delete node1:" + home + "/disk.0 0 42 100",
		"tm/resize node1:" + home + "/disk.0 20 42 100",
		"tm/mv node1:" + home + "/disk.0 frontend:" + home + "/disk.0 42 100",
		"tm/mv frontend:" + home + "/disk.0 node1:" + home + "/disk.0 42 100",
		"tm/mvds node1:" + home + "/disk.1 lv-oneimg-8 42 100",
		"tm/delete node1:" + home + "/disk.0 42 100",
		"tm/delete node1:" + home + " 42 101",
		"datastore/rm 8",
	}
	return made, ended
}

// command is a call with the document that oned gives it.
func (s *site) command(call string) testbed.Command {
	words := strings.Fields(call)
	last, err := strconv.Atoi(words[len(words)-1])
	require.NoError(s, err)
	datastore := fakeoned.ImageDatastore(map[string]string{"VG_NAME": testbed.Group, "SAFE_DIRS": filepath.Dir(userDisk)})
	document := ""
	path := testbed.Verb(strings.TrimPrefix(words[0], "tm/"))
	if verb, is := strings.CutPrefix(words[0], "datastore/"); is {
		path = testbed.DatastoreVerb(verb)
		document = fakeoned.DriverAction(last, map[string]string{"PATH": userDisk, "SIZE": "8"}, datastore)
		if verb == "rm" {
			document = fakeoned.DriverAction(last, map[string]string{"SOURCE": fmt.Sprintf("lv-oneimg-%d", last)}, datastore)
		}
	}
	switch words[0] {
	case "tm/monitor":
		document = "<DS_DRIVER_ACTION_DATA>" + fakeoned.SystemDatastore(map[string]string{"VG_NAME": testbed.Group}) + "</DS_DRIVER_ACTION_DATA>"
	case "tm/premigrate", "tm/postmigrate":
		vm, err := strconv.Atoi(words[4])
		require.NoError(s, err)
		document = s.machine.Oned.Document(fakeoned.VMs, vm)
	case "tm/prebackup", "tm/postbackup": // oned does not encode their input
		return testbed.Command{Argv: append([]string{path}, words[1:]...), Stdin: s.machine.Oned.Document(fakeoned.VMs, backupVM)}
	}
	return testbed.Command{Argv: append([]string{path}, words[1:]...), Stdin: base64.StdEncoding.EncodeToString([]byte(document)) + "\n"}
}

// call makes one, which must succeed.
func (s *site) call(call string) testbed.Result {
	s.Helper()
	result, err := s.machine.Run(s.Context(), s.command(call))
	require.NoError(s, err)
	require.Zero(s, result.Status, "%s: %s", call, result.Stderr)
	return result
}

// reap removes what waits to be wiped, as a person does.
func (s *site) reap() {
	s.Helper()
	result, err := s.machine.RunAsOneadmin(s.Context(), program, "reap", testbed.Group, "--node", "node1")
	require.NoError(s, err)
	require.Zero(s, result.Status, "%s%s", result.Stdout, result.Stderr)
}

// root runs a program as root; the result is what it prints.
func (s *site) root(argv ...string) string {
	s.Helper()
	var stderr strings.Builder
	command := exec.Command(argv[0], argv[1:]...)
	command.Stderr = &stderr
	out, err := command.Output()
	require.NoError(s, err, "%v: %s%s", argv, out, &stderr)
	return string(out)
}

// groupDirectory is the volume group in files.
func groupDirectory() string { return filepath.Join(testbed.GroupsDirectory(), testbed.Group) }

// diskOf is a VM's disk on a host.
func diskOf(host string, vm, disk int) string {
	return fmt.Sprintf("%s:%s/disk.%d", host, homeOf(vm), disk)
}
