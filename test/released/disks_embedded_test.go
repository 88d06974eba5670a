//go:build embedded

package released

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/fakeoned"
	"one-clvm/test/testbed"
)

// configure gives the machine the configuration of a release, with all of its settings, and what
// only this machine knows.
func (s *site) configure(release, ssh string) {
	s.Helper()
	for path, c := range map[string]struct{ sample, own string }{
		"/etc/one-clvm/agent.conf":                  {"agent.conf", "FILE_VG_DIR=" + testbed.GroupsDirectory()},
		testbed.Home + "/remotes/etc/tm/clvm/cxmrc": {"cxmrc", "VG_NAME=" + testbed.Group + "\nSSH=" + ssh},
	} {
		text, err := os.ReadFile(filepath.Join(release, c.sample))
		require.NoError(s, err)
		require.NoError(s, os.WriteFile(path, append(text, c.own+"\n"...), 0o644))
	}
}

// machineInPath is what a link to a volume has of the machine that it was made on.
var machineInPath = regexp.MustCompile(`^/var/lib/one-clvm/[^/]+/vg/`)

// restoreSAN returns a machine after a restart. It has the configuration of a release, and the
// volume group and the datastores that keepSAN has packed into the directory samples.
func restoreSAN(t *testing.T, release, samples string) *site {
	t.Helper()
	s := start(t, testbed.Options{GroupSize: "-"})
	s.configure(release, "ssh")
	require.NoError(t, os.MkdirAll(groupDirectory(), 0o755))
	datastores := testbed.Home + "/datastores"
	s.root("tar", "-xzf", samples+"/san.tar.gz", "-C", groupDirectory())
	s.root("tar", "-xzf", samples+"/datastores.tar.gz", "-C", datastores)
	require.NoError(t, filepath.WalkDir(datastores, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type() != fs.ModeSymlink {
			return err
		}
		target, err := os.Readlink(path)
		require.NoError(t, err)
		s.root("ln", "-sfn", machineInPath.ReplaceAllString(target, testbed.GroupsDirectory()+"/"), path)
		s.root("chown", "-h", "oneadmin:", path)
		return nil
	}))
	return s
}

// restored is a machine after a restart, with the SAN, the homes and the images of a release.
func restored(t *testing.T, release string) *site {
	t.Helper()
	s := restoreSAN(t, release, release)
	saved, err := os.ReadFile(release + "/image-9.xml")
	require.NoError(t, err)
	s.machine.Oned.Put(fakeoned.Images, savedImage, string(saved))
	return s
}

// A SAN, its VMs and its images outlive an upgrade: all that a release has left, in whatever state,
// today's programs show, use and remove.
func TestDisksOfReleases(t *testing.T) {
	for _, release := range releases(t) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			s := restored(t, release)
			s.shown()
			s.installPrograms(testbed.VMM.Path(), testbed.Hook.Path(), testbed.HookCommands.Path())
			s.endAlike(release)
			s.isKnown(release)
			s.reap()
			s.imagesAreUsed()
			s.othersAreUsed()
			s.revertAndEnd()
			s.call(fmt.Sprintf("datastore/rm %d", copiedImage))
			assert.Equal(t, "[]\n", s.root(program, "volumes", "--json"))
		})
	}
}

// revertAndEnd overwrites the two disks of VM 42 that have a snapshot, checks that SNAP_REVERT restores
// their content, and runs the remaining calls of the VM's life.
func (s *site) revertAndEnd() {
	s.Helper()
	s.overwriteVolume(imageVolume(sanImage))
	s.call(fmt.Sprintf("tm/snap_revert %s 0 %d 100", diskOf("node1", vmID, 1), vmID))
	s.assertVolume(imageVolume(sanImage), userDiskContent())

	// The release has not written to disk 0 since it took the snapshot.
	want := s.overwriteVolume(diskVolume(vmID, 0))
	_, ended := life()
	require.Contains(s, ended[0], "snap_revert")
	s.call(ended[0])
	s.assertVolume(diskVolume(vmID, 0), want)
	for _, call := range ended[1:] {
		s.call(call)
	}
}

// shown: each volume is in the state that it was left in.
func (s *site) shown() {
	s.Helper()
	list := s.root(program, "volumes")
	for volume, state := range map[string]string{
		"lv-one-42-0": "off", "lv-one-43-0": "parked", "lv-one-44-0": "building", "lv-one-46-0": "migrating", "lv-one-42-0_s0": "snapshot", "lv-oneimg-8_s0": "snapshot",
		"lv-onedel-[0-9a-f]+ +45": "quarantine",
	} {
		assert.Regexp(s, volume+" .* "+state+" ", list)
	}
}

// imagesAreUsed: new VMs are made of a release's images.
func (s *site) imagesAreUsed() {
	s.Helper()
	for disk, source := range []string{fileOf(tarImage), fmt.Sprintf("lv-oneimg-%d", copiedImage), fileOf(savedImage)} {
		s.call(fmt.Sprintf("tm/clone frontend:%s %s %d 100", source, diskOf("node1", newVM, disk), newVM))
	}
	s.hasGuest(newVM, 0)
	s.hasGuest(newVM, 2)
	s.assertVolume(diskVolume(newVM, 1), userDiskContent())
	s.ends(newVM)
}

// hasGuest: the files of the tar are on that disk.
func (s *site) hasGuest(vm, disk int) {
	s.Helper()
	directory, unmount, err := testbed.Mount(fmt.Sprintf("%s/disk.%d", homeOf(vm), disk), "ext4", false)
	require.NoError(s, err)
	name, err := os.ReadFile(directory + "/hostname")
	assert.NoError(s, err)
	assert.Equal(s, "guest\n", string(name))
	require.NoError(s, unmount())
}

// ends is what oned does at a VM's end.
func (s *site) ends(vm int) {
	s.Helper()
	s.call(fmt.Sprintf("tm/delete node1:%s %d 101", homeOf(vm), vm))
	assert.NoDirExists(s, homeOf(vm))
}

// othersAreUsed: an undeployed VM is resumed, a deploy that was cut off done again, a migration
// ended; then they are deleted.
func (s *site) othersAreUsed() {
	s.Helper()
	s.call(fmt.Sprintf("tm/mv %s %s %d 100", diskOf("frontend", parkedVM, 0), diskOf("node1", parkedVM, 0), parkedVM))
	s.hasGuest(parkedVM, 0)
	s.call(fmt.Sprintf("tm/clone frontend:%s %s %d 100", fileOf(tarImage), diskOf("node1", brokenVM, 0), brokenVM))
	s.hasGuest(brokenVM, 0)
	s.call(fmt.Sprintf("tm/postmigrate node1 node2 %s %d 101", homeOf(movingVM), movingVM))
	s.hasGuest(movingVM, 0)
	s.call(fmt.Sprintf("tm/resize %s 8 %d 101", diskOf("node1", adoptedVM, 0), adoptedVM))
	for _, vm := range []int{parkedVM, brokenVM, deletedVM, movingVM, cloneVM, adoptedVM} {
		s.ends(vm)
	}
}
