//go:build embedded

package embedded

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/test/fakeoned"
	"one-clvm/test/testbed"
)

// Files as people bring them, made by the programs that they have.

// otherFormats are those in which other programs have disks: the words of qemu-img that make them.
var otherFormats = map[string][]string{
	"vmdk": {"vmdk"}, "vmdk of an OVA": {"vmdk", "-o", "subformat=streamOptimized"}, "vdi": {"vdi"}, "vhd": {"vpc", "-o", "force_size"}, "vhdx": {"vhdx"},
}

// bootable is a disk of 8 MiB with something in it.
func bootable(t *testing.T) []byte {
	disk := make([]byte, 8<<20)
	for _, at := range []int{0, 3 << 20, len(disk) - 4096} {
		copy(disk[at:], randomBytes(t, 4096))
	}
	return disk
}

// A disk of another program is the same one on the SAN, as an image that a person makes, and as a file that
// OpenNebula's own driver has kept, whose record says what qemu-img calls it.
func TestDisksOfOtherPrograms(t *testing.T) {
	s := startWithFiles(t, testbed.Options{})
	disk := bootable(t)
	raw := s.deposit("disk.raw", disk)
	for name, words := range otherFormats {
		t.Run(name, func(t *testing.T) {
			s := s.in(t)
			file := filepath.Join(inbox, "Büro, "+name)
			s.root(append([]string{"qemu-img", "convert", "-f", "raw", "-O"}, append(words, raw, file)...)...)
			s.root("chmod", "644", file)
			stat := s.datastore("stat", 0, imageFields{"PATH": file}, nil)
			assert.Equal(t, "8\n", stat.Stdout, stat.Stderr)
			image := s.register("cp", sanImage, imageFields{"PATH": file}, nil)
			assert.True(t, string(disk) == s.copyOf(image.Source), "on the SAN")
			s.unregister(image)

			format, _, _ := strings.Cut(name, " ")
			made := s.mkimage(name, "--from", file, "--format", format)
			have, err := os.ReadFile(made.Source)
			require.NoError(t, err)
			assert.True(t, string(disk) == string(have), "made by a person")
			refused := s.people("mkimage", "--datastore", "100", "--name", name, "--from", file)
			assert.Equal(t, 2, refused.Status)
			assert.Contains(t, refused.Stderr, "specify --format "+format)

			kept := s.image(7, map[string]string{"SIZE": "8M"})
			s.root("install", "-o", "oneadmin", file, kept.Source)
			kept.Format = words[0]
			s.oned.Put(fakeoned.Images, kept.ID, kept.Document())
			s.vm(fakeoned.CloneDisk(0, kept, 8))
			s.clone(kept, 0)
			assert.True(t, string(disk) == s.copyOf(volume(0)), "kept by OpenNebula's driver")
			s.deleteHome()
			s.removeImages()
		})
	}
}

// people runs a command as a person does who is oneadmin.
func (s *site) people(argv ...string) testbed.Result {
	s.Helper()
	result, err := s.machine.RunAsOneadmin(s.Context(), append([]string{program}, argv...)...)
	require.NoError(s, err)
	return result
}

// OpenWrt's images have a description behind the compressed disk, which gunzip leaves out with a warning.
func TestDiskWithSomethingBehind(t *testing.T) {
	s := startWithFiles(t, testbed.Options{})
	disk := bootable(t)
	packed := append(s.packedBy(s.deposit("disk.raw", disk), "gzip", "-c"), `{"metadata_version": "1.1", "compat_version": "1.0"}`...)
	file := s.deposit("openwrt.img.gz", packed)
	cp := s.datastore("cp", sanImage, imageFields{"PATH": file}, nil)
	require.Zero(t, cp.Status, cp.Stderr)
	assert.Contains(t, cp.Stderr, "WARN: ")
	assert.True(t, string(disk) == s.copyOf(imageVolume(sanImage)))
	s.dropImage(sanImage)

	made := s.people("mkimage", "--datastore", "100", "--name", "openwrt", "--from", file, "--quiet")
	require.Zero(t, made.Status, made.Stderr)
	assert.Equal(t, "openwrt: behind the compressed disk there is something else, which is left out\n", made.Stderr)
	files, err := filepath.Glob(testbed.DatastorePath(fakeoned.ImageDS) + "/*")
	require.NoError(t, err)
	require.Len(t, files, 1)
	have, err := os.ReadFile(files[0])
	require.NoError(t, err)
	assert.True(t, string(disk) == string(have))
	s.removeImages()
}

// Archives become a file system with their files, whatever their names are, or are refused with what to do.
func TestArchivesAsPeoplePackThem(t *testing.T) {
	s := startWithFiles(t, testbed.Options{})
	tree := smallTree(t)
	for _, name := range []string{"B\u00fcro", "Bu\u0308ro", "B\xfcro", "\u65e5\u672c"} { // in both forms of Unicode, and from before it
		require.NoError(t, os.WriteFile(filepath.Join(tree, name), []byte(name), 0o644))
	}
	s.root("find", tree, "-exec", "touch", "--date=@1700000000", "{}", "+") // tar keeps whole seconds
	require.NoError(t, os.MkdirAll(inbox, 0o755))
	txz, tgz, absolute := filepath.Join(inbox, "rootfs.tar.xz"), filepath.Join(inbox, "rootfs.tgz"), filepath.Join(inbox, "absolute.tgz")
	s.root("tar", "-C", tree, "-cJf", txz, ".")
	s.root("tar", "-C", tree, "-czf", tgz, ".")
	s.root("tar", "-P", "-czf", absolute, tree)

	made := s.mkimage("root", "--from", txz, "--mode", "tgz", "--size", "64M", "--fstype", "EXT4", "--register")
	image := fakeoned.Image{ID: made.ID, Name: made.Name, Source: made.Source, SizeMiB: 64}
	s.vm(fakeoned.CloneDisk(0, image, 0))
	s.clone(image, 0)
	s.sameTree(tree, 0, "ext4")
	s.deleteHome()
	s.oned.Remove(fakeoned.Images, made.ID)
	s.removeImages()

	refused := s.people("mkimage", "--datastore", "100", "--name", "x", "--from", absolute, "--format", "tar", "--size", "64M")
	assert.Equal(t, 1, refused.Status)
	assert.Contains(t, refused.Stderr, tree+"/")
	s.noImages()
	s.failed(s.datastore("cp", sanImage, imageFields{"PATH": absolute, "TEMPLATE/MODE": "TGZ"}, nil), tree+"/")
	s.failed(s.datastore("cp", sanImage, imageFields{"PATH": tgz}, nil), `MODE="TGZ"`, "FSTYPE", "SIZE")
	s.noImages()
}

// A system datastore of four lines is what VMs with swap need, once setup has seen it: without DISK_TYPE
// QEMU 6 and newer do not start them.
func TestSystemDatastoreOfFourLines(t *testing.T) {
	s := start(t, testbed.Options{})
	id, err := s.oned.CreateDatastore("NAME = \"Büro\"\nTYPE = \"SYSTEM_DS\"\nTM_MAD = \"clvm\"\nVG_NAME = \"vg-one\"\nBRIDGE_LIST = \"node1 node2\"\n")
	require.NoError(t, err)
	t.Cleanup(func() { s.oned.Remove(fakeoned.Datastores, id) })
	golden, err := os.ReadFile("../../opennebula/onedconf/testdata/7.4.golden")
	require.NoError(t, err)
	conf := onedConf(t, golden)
	s.root(program, "setup", "frontend", "--oned-conf", conf, "--yes")
	client, err := opennebula.NewClient(opennebula.Config{Endpoint: s.oned.URL(), Session: fakeoned.Session})
	require.NoError(t, err)
	ds, err := client.Datastore(t.Context(), id)
	require.NoError(t, err)
	assert.Equal(t, []string{"BLOCK", "vg-one"}, []string{ds.Template["DISK_TYPE"], ds.Template["VG_NAME"]})
}

// asWindowsSavesIt is a configuration with a byte-order mark, comments in an old encoding, blanks at the ends of
// lines that end as in DOS, and no end of the last one.
func asWindowsSavesIt(text string) string {
	text = "\ufeff# F\xfcr das B\xfcro\n" + strings.TrimSuffix(text, "\n")
	return strings.ReplaceAll(text, "\n", " \t\r\n")
}

func TestConfigurationOfAnotherEditor(t *testing.T) {
	s := start(t, testbed.Options{})
	s.settings(nil, nil) // at the end they are as they were
	for _, file := range []string{"/etc/one-clvm/agent.conf", filepath.Join(testbed.Home, "remotes/etc/tm/clvm/cxmrc")} {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(file, []byte(asWindowsSavesIt(string(text))), 0o644))
	}
	s.vm(fakeoned.VolatileDisk(0, "ext4", 8))
	s.ok("mkimage", mkimage("node1")...)
	s.complete(0, lvm.Exclusive)
	s.deleteHome()
}

// Whoever types a word of a template in other letters means the same.
func TestLetterCaseOfTemplates(t *testing.T) {
	s := start(t, testbed.Options{})
	tree := smallTree(t)
	require.NoError(t, os.MkdirAll(inbox, 0o755))
	archive := filepath.Join(inbox, "rootfs.tgz")
	s.root("tar", "-C", tree, "-czf", archive, ".")
	for i, spell := range []func(string) string{strings.ToLower, strings.ToUpper, func(word string) string { return strings.ToUpper(word[:1]) + strings.ToLower(word[1:]) }} {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			s := s.in(t)
			s.storeWith(map[string]string{"VG_NAME": testbed.Group, "SAFE_DIRS": inbox, "CLONE": spell("copy"), "WIPE": spell("delete"), "UNPACK": spell("false"), "MODE": spell("raw")})
			_, image := s.allocate(fmt.Sprintf("NAME=%q\nPATH=%q\nMODE=%q\nFS=%q\nSIZE=\"64M\"\nUNPACK=%q\nMKFS_FEATURES=%q\n",
				"Büro "+spell("name"), archive, spell("tgz"), spell("ext4"), spell("yes"), spell("default")), fakeoned.ImageDS)
			require.Equal(t, opennebula.ImageReady, image.State, image.Template["ERROR"])
			assert.Equal(t, imageVolume(image.ID), image.Source, "it was unpacked")
			registered := fakeoned.Image{ID: image.ID, Name: image.Name, Source: image.Source, SizeMiB: image.Size}
			s.vm(fakeoned.CloneDisk(0, registered, 0))
			s.clone(registered, 0)
			s.sameTree(tree, 0, "ext4")
			s.deleteHome()
			s.unregister(registered)
			s.oned.Remove(fakeoned.Images, image.ID)
		})
	}
}
