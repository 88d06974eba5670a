package datastore

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/internal/diskimage"
	"one-clvm/internal/diskimage/diskimagetest"
	"one-clvm/internal/run"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
)

func TestCopyOfADisk(t *testing.T) {
	disk := someDisk()
	for name, program := range map[string]string{"raw": "", "gzip": "gzip", "bzip2": "bzip2", "zstd": "zstd", "xz": "xz"} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			content := disk
			if program != "" {
				content = b.packed(program, disk)
			}
			require.NoError(t, b.do("cp", image{"PATH": b.file("disk", content), "SIZE": "3"}, nil))
			assert.Equal(t, "lv-oneimg-7 raw\n", b.stdout.String())
			assert.Equal(t, disk, b.disk)
			require.Len(t, b.asked, 1)
			q := b.asked[0]
			assert.Equal(t, agent.OpMakeImage, q.Op)
			assert.Equal(t, agent.ContentExtents, q.Content)
			assert.Equal(t, &agent.Image{Group: "vg-one", ID: 7}, q.Image)
			assert.EqualValues(t, 3<<20, q.Size)
			for _, yes := range []string{"YES", "yes", "True"} {
				require.NoError(t, b.do("cp", image{"PATH": b.file("disk", content), "SIZE": "3"}, map[string]string{"NO_DECOMPRESS": yes}))
				assert.Equal(t, content, b.disk)
			}
			for _, said := range []image{{"TEMPLATE/MODE": "RAW"}, {"TEMPLATE/MODE": "Raw"}} {
				said["PATH"], said["SIZE"] = b.file("disk", content), "3"
				require.NoError(t, b.do("cp", said, nil))
				assert.Equal(t, content, b.disk, "raw is raw")
			}
		})
	}
}

// A node may refuse an image after it has read some of it; what is sent then is the whole again.
func TestCopyThatIsSentAgain(t *testing.T) {
	for _, program := range []string{"cat", "gzip", "xz"} {
		t.Run(program, func(t *testing.T) {
			b := newBench(t)
			b.unlocked = true
			content := someDisk()
			if program != "cat" {
				content = b.packed(program, content)
			}
			require.NoError(t, b.do("cp", image{"PATH": b.file("disk", content), "SIZE": "3"}, nil))
			assert.Equal(t, someDisk(), b.disk)
		})
	}
	b := newBench(t)
	b.unlocked = true
	tgz := b.tgz()
	require.NoError(t, b.do("cp", image{"PATH": b.file("root.tgz", tgz), "SIZE": "10", "TEMPLATE/MODE": "TGZ"}, map[string]string{"UNPACK": "True"}))
	plain, err := tarmode.Decompress(bytes.NewReader(tgz), tarmode.TGZ)
	require.NoError(t, err)
	want, err := io.ReadAll(plain)
	require.NoError(t, err)
	assert.Equal(t, want, b.disk)
}

// Whoever registers an archive, and does not say that it is one, would get a disk that holds its bytes.
func TestArchivesWithoutAWord(t *testing.T) {
	b := newBench(t)
	ova := diskimagetest.Tar(t, diskimagetest.OVF())
	for name, c := range map[string]struct {
		content []byte
		advice  string
	}{
		"ZIP": {[]byte("PK\x03\x04"), "a ZIP archive"}, "QED, compressed": {b.packed("gzip", []byte("QED\x00")), "qemu-img convert"},
		"tar, compressed": {b.tgz(), `MODE="TGZ"`}, "OVA": {ova, "the OVA contains no disk"}, "OVA, compressed": {b.packed("gzip", ova), "the OVA contains no disk"},
	} {
		err := b.do("cp", image{"PATH": b.file("x", c.content), "SIZE": "10"}, nil)
		assert.True(t, errors.Is(err, ErrRefused) || errors.Is(err, diskimage.ErrRefused), name)
		require.ErrorContains(t, err, c.advice, name)
	}
	assert.Empty(t, b.asked)
	require.NoError(t, b.do("cp", image{"PATH": b.file("x", ova), "SIZE": "10", "TEMPLATE/MODE": "RAW"}, nil))
	assert.Equal(t, ova, b.disk, "raw is raw")
}

// What a new image's file is, it tells itself, unless the record means its bytes; what another image's file is,
// that one's record tells.
func TestFormatOf(t *testing.T) {
	const found = diskimage.QCOW2
	for name, c := range map[string]struct {
		source   string
		template map[string]string
		want     diskimage.Format
	}{
		"nothing": {"", nil, found}, "a compressed disk": {"", map[string]string{"MODE": "GZIP"}, found}, "for libvirt": {"", map[string]string{"DRIVER": "raw"}, found},
		"bytes": {"", map[string]string{"MODE": "raw"}, ""}, "named": {"", map[string]string{"FORMAT": "raw"}, ""},
		"another image": {"/x", nil, found}, "a saved disk": {"/x", map[string]string{"MODE": "GZIP"}, ""}, "a raw one": {"/x", map[string]string{"DRIVER": "raw"}, ""},
	} {
		format, specified := getSpecifiedFormat(&opennebula.Image{Source: c.source, Template: c.template})
		if !specified {
			format = found
		}
		assert.Equal(t, c.want, format, name)
	}
}

// Up to OpenNebula 5.12 libvirt is told of each VM's disk what the image's DRIVER says.
func TestDriverOfANewImage(t *testing.T) {
	b := newBench(t)
	for driver, want := range map[string][]string{"": nil, "RAW": nil, "qcow2": {`DRIVER="raw"`}} {
		b.updates = nil
		require.NoError(t, b.do("cp", image{"PATH": b.file("disk", someDisk()), "SIZE": "3", "TEMPLATE/DRIVER": driver}, nil))
		assert.Equal(t, want, b.updates, driver)
	}
}

func TestSpoolIsBoundedAndSparse(t *testing.T) {
	b := newBench(t)
	c := &call{DriverAction: &opennebula.DriverAction{Image: &opennebula.Image{Size: 1}}, cfg: b.Config}
	most, err := c.most()
	require.NoError(t, err)
	_, err = b.spool(t.Context(), c, io.NewSectionReader(&hole{}, 0, most+1))
	require.ErrorIs(t, err, tarmode.ErrTooLarge)
	file, err := b.spool(t.Context(), c, io.NewSectionReader(&hole{}, 0, most))
	require.NoError(t, err)
	defer file.Close()
	var st syscall.Stat_t
	require.NoError(t, syscall.Fstat(int(file.Fd()), &st))
	assert.Equal(t, most, st.Size)
	assert.Zero(t, st.Blocks)
}

// A raw image never gets less than it needs, and the older versions see no format.
func TestCopyOfALargerDisk(t *testing.T) {
	b := newBench(t)
	b.Version = opennebula.Version{Major: 5, Minor: 12}
	require.NoError(t, b.do("cp", image{"PATH": b.file("disk", someDisk()), "SIZE": "1"}, map[string]string{"BRIDGE_LIST": "node2"}))
	assert.Equal(t, "lv-oneimg-7\n", b.stdout.String())
	assert.EqualValues(t, 3<<20, b.asked[0].Size)
	assert.Equal(t, []string{"node2"}, b.on)

	// up to 7.2 oned throws SIZE away, and knows that of the file
	require.NoError(t, b.do("cp", image{"PATH": b.file("disk", someDisk()), "SIZE": "3", "TEMPLATE/LV_SIZE": "20M"}, nil))
	assert.EqualValues(t, 20<<20, b.asked[1].Size)
}

// A volume is no kernel, and no file of a context.
func TestFilesAreNoVolumes(t *testing.T) {
	b := newBench(t)
	for _, verb := range []string{"stat", "cp"} {
		require.ErrorContains(t, b.do(verb, image{"PATH": b.file("vmlinuz", []byte("MZ")), "SIZE": "1"}, map[string]string{"TYPE": "2"}), "DS_MAD=fs")
	}
	assert.Empty(t, b.asked)
}

func TestPathsAreRestricted(t *testing.T) {
	b := newBench(t)
	good := b.file("good", []byte("data"))
	secret := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(secret, []byte("key"), 0o600))
	require.NoError(t, os.Symlink(secret, filepath.Join(b.safe, "link")))
	require.NoError(t, os.Symlink(filepath.Dir(secret), filepath.Join(b.safe, "dir")))
	require.NoError(t, os.Mkdir(b.safe+"X", 0o700))
	t.Cleanup(func() { _ = os.RemoveAll(b.safe + "X") })
	beside := filepath.Join(b.safe+"X", "file")
	require.NoError(t, os.WriteFile(beside, []byte("x"), 0o600))
	outside := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(good, outside))
	for path, want := range map[string]string{
		good: "", outside: "",
		secret: "restricted", beside: "restricted", b.safe + "/link": "restricted", b.safe + "/dir/secret": "restricted",
		b.safe + "/../" + filepath.Base(filepath.Dir(secret)) + "/secret": "", // another directory, or none
		b.safe: "not a regular file", "/dev/null": "not a regular file", "good": "not an absolute path", "/proc/self/environ": "restricted",
		"file://" + good: "nothing that an image", "ssh://host/x": "nothing that an image", "-": "not an absolute path",
		"rsync://x": "",
	} {
		for _, verb := range []string{"cp", "stat"} {
			err := b.do(verb, image{"PATH": path, "SIZE": "1"}, nil)
			if path == good || path == outside {
				require.NoError(t, err, path)
				continue
			}
			require.Error(t, err, path)
			assert.ErrorContains(t, err, want, path)
		}
	}
	// What is restricted is the administrator's choice, but for what is always.
	require.NoError(t, b.do("stat", image{"PATH": secret}, map[string]string{"RESTRICTED_DIRS": "/etc"}))
	c := &call{DriverAction: &opennebula.DriverAction{Datastore: opennebula.Datastore{Template: map[string]string{"RESTRICTED_DIRS": "/x"}}}}
	_, restricted := c.directories()
	assert.True(t, within("/var/lib/one/.one/one_auth", restricted))
	assert.False(t, within("/srv/disk", restricted))
}

func TestCopyOfAnArchive(t *testing.T) {
	b := newBench(t)
	b.base = filepath.Join(b.base, "100") // which oned does not make
	tgz := b.tgz()
	path := b.file("root.tgz", tgz)
	for _, fstype := range []string{"ntfs", "vfat", "swap"} {
		require.ErrorContains(t, b.do("cp", image{"PATH": path, "TEMPLATE/MODE": "TGZ", "TEMPLATE/FSTYPE": fstype}, nil), fstype, "now, not at each deployment")
	}
	assert.NoDirExists(t, b.base)
	for want, content := range map[string][]byte{"it does not begin like one": someDisk(), "format QCOW2": qcow2Of(1<<30, 0), "ZIP": append([]byte("PK\x03\x04"), make([]byte, 600)...)} {
		other := b.file("other", content)
		require.ErrorContains(t, b.do("cp", image{"PATH": other, "TEMPLATE/FSTYPE": "ext4"}, nil), want)
	}
	require.NoError(t, b.do("cp", image{"PATH": path, "SIZE": "10", "TEMPLATE/FSTYPE": "EXT4"}, nil))
	assert.Empty(t, b.asked)
	source, format, _ := strings.Cut(strings.TrimSpace(b.stdout.String()), " ")
	assert.Equal(t, "raw", format)
	assert.Equal(t, b.base, filepath.Dir(source))
	got, err := os.ReadFile(source)
	require.NoError(t, err)
	assert.Equal(t, tgz, got)

	require.NoError(t, b.do("rm", image{"SOURCE": source}, nil))
	assert.NoFileExists(t, source)
	require.NoError(t, b.do("rm", image{"SOURCE": source}, nil))

	unpack := map[string]string{"UNPACK": "True"}
	require.NoError(t, b.do("cp", image{"PATH": path, "SIZE": "10", "TEMPLATE/MODE": "TGZ", "TEMPLATE/SIZE": "1G", "TEMPLATE/FSTYPE": "xfs"}, unpack))
	q := b.asked[0]
	assert.Equal(t, agent.ContentTar, q.Content)
	assert.Equal(t, "xfs", q.FSType)
	assert.Equal(t, "11111111-2222-3333-4444-555555555555", q.FSUUID)
	assert.EqualValues(t, 1<<30, q.Size)
	assert.Equal(t, "root", q.FSLabel)
	assert.Equal(t, "lv-oneimg-7 raw\n", b.stdout.String())
	for _, label := range []string{"Büro", "two words", "longer-than-xfs"} {
		b.asked = nil
		require.NoError(t, b.do("cp", image{"PATH": b.file("root.tgz", b.labelled(label, "etc")), "SIZE": "10", "TEMPLATE/MODE": "TGZ", "TEMPLATE/FSTYPE": "xfs"}, unpack))
		assert.Empty(t, b.asked[0].FSLabel, "no node takes it")
		assert.Contains(t, b.stderr.String(), "gets no label")
	}
	b.file("root.tgz", tgz)
	b.asked = nil
	require.NoError(t, b.do("cp", image{"PATH": path, "TEMPLATE/MODE": "TGZ", "TEMPLATE/UNPACK": "no"}, unpack))
	assert.Empty(t, b.asked, "the image's word goes before")
	require.Error(t, b.do("cp", image{"PATH": b.file("disk", someDisk()), "TEMPLATE/MODE": "TGZ"}, nil))

	plain, err := run.Exec{}.Run(t.Context(), run.Cmd{Path: "gzip", Args: []string{"-dc"}, Stdin: bytes.NewReader(tgz)})
	require.NoError(t, err)
	txz := b.file("root.tar.xz", b.packed("xz", plain.Stdout))
	require.NoError(t, b.do("cp", image{"PATH": txz, "TEMPLATE/MODE": "TZST"}, nil))
	source, _, _ = strings.Cut(b.stdout.String(), " ")
	kind, err := os.ReadFile(source)
	require.NoError(t, err)
	assert.Equal(t, tarmode.Zstd, tarmode.Sniff(kind), "the nodes do not read xz")
}

func TestCopyOfAVMsDisk(t *testing.T) {
	owned := opennebula.Access{UID: 5, GID: 1, OwnerManage: true, GroupUse: true}
	for name, c := range map[string]struct {
		edit func(*bench)
		path string
		uid  string
		want string // of the error; "host takeover" of the request else
	}{
		"suspended":        {nil, "lvm://42/1", "5", ""},
		"oneadmin may":     {nil, "lvm://42/1", "0", ""},
		"another may not":  {nil, "lvm://42/1", "6", "may not manage VM 42"},
		"running":          {func(b *bench) { b.vm.State = opennebula.StateActive }, "lvm://42/1", "5", "may be writing"},
		"no such disk":     {nil, "lvm://42/9", "5", "no disk 9"},
		"nonsense":         {nil, "lvm://42/../1", "5", "is not lvm://VM/DISK"},
		"no disk":          {nil, "lvm://42", "5", "is not lvm://VM/DISK"},
		"never ran":        {func(b *bench) { b.vm.History = nil }, "lvm://42/1", "5", "no history"},
		"its node is lost": {func(b *bench) { b.hosts[1].State = opennebula.HostError }, "lvm://42/1", "5", "-"},
		"the bridge list":  {func(b *bench) { b.datastores[101].Template["BRIDGE_LIST"] = "node1" }, "lvm://42/1", "5", ""},
		"lost, with a bridge": {func(b *bench) {
			b.hosts[1].State = opennebula.HostError
			b.datastores[101].Template["BRIDGE_LIST"] = "node1"
		}, "lvm://42/1", "5", "-"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.vm = &opennebula.VM{ID: 42, State: opennebula.StateSuspended, Access: owned, Disks: []opennebula.Disk{{ID: 1, Size: 12}},
				History: []opennebula.History{{Seq: 0, Hostname: "node2", DatastoreID: 101}}}
			if c.edit != nil {
				c.edit(b)
			}
			err := b.do("cp", image{"PATH": c.path, "UID": c.uid, "GID": c.uid}, nil)
			if c.want != "" && c.want != "-" {
				require.ErrorContains(t, err, c.want)
				assert.Empty(t, b.asked)
				return
			}
			require.NoError(t, err)
			q := b.asked[0]
			assert.Equal(t, agent.OpStore, q.Op)
			assert.Equal(t, []any{42, 1, 101, "/var/lib/one/datastores/101/42"}, []any{q.VM, q.Disk, q.DS, q.Home})
			assert.Equal(t, "lv-oneimg-7 raw\n", b.stdout.String())
			if c.want == "-" {
				assert.Equal(t, []string{"node1", "node2"}, []string{b.on[0], q.TakeOver})
			} else {
				assert.Equal(t, []string{"node2", ""}, []string{b.on[0], q.TakeOver})
			}
			require.NoError(t, b.do("stat", image{"PATH": c.path}, nil))
			assert.Equal(t, "12\n", b.stdout.String())
		})
	}
}

func TestCopyOfAnImage(t *testing.T) {
	b := newBench(t)
	other := t.TempDir()
	file := filepath.Join(other, "0123")
	tgz := b.tgz()
	require.NoError(t, os.WriteFile(file, tgz, 0o600))
	b.datastores[1] = &opennebula.Datastore{ID: 1, BasePath: other, Template: map[string]string{}}
	b.datastores[102] = &opennebula.Datastore{ID: 102, Template: map[string]string{"VG_NAME": "vg-two"}}
	public := opennebula.Access{UID: 5, GID: 1, OtherUse: true}
	b.images[3] = &opennebula.Image{ID: 3, Size: 20, DatastoreID: 102, Source: "lv-oneimg-3", Access: public}
	b.images[4] = &opennebula.Image{ID: 4, DatastoreID: 1, Source: file, Access: public, FSType: "ext4", Template: map[string]string{"MODE": "TGZ"}}
	b.images[5] = &opennebula.Image{ID: 5, DatastoreID: 1, Source: "/etc/passwd", Access: public}
	b.images[6] = &opennebula.Image{ID: 6, DatastoreID: 102, Source: "lv-oneimg-6", Access: opennebula.Access{UID: 5, GID: 1, OwnerUse: true}}
	mine := func(path string) image { return image{"PATH": path, "UID": "9", "GID": "9"} }
	require.NoError(t, b.do("cp", mine("vol://3"), nil))
	assert.Equal(t, &agent.Image{Group: "vg-two", ID: 3}, b.asked[0].Source)
	require.NoError(t, b.do("stat", image{"PATH": "vol://3"}, nil))
	assert.Equal(t, "20\n", b.stdout.String())
	require.NoError(t, b.do("cp", mine("vol://4"), nil))
	source, _, _ := strings.Cut(b.stdout.String(), " ")
	got, err := os.ReadFile(source)
	require.NoError(t, err)
	assert.Equal(t, tgz, got)
	assert.Equal(t, []string{"MODE=\"TGZ\"\nFSTYPE=\"ext4\""}, b.updates)
	b.images[4].Size, b.images[4].Template["SIZE"] = 8192, "20G"
	require.NoError(t, b.do("stat", image{"PATH": "vol://4"}, nil))
	assert.Equal(t, "20480\n", b.stdout.String(), "which is not in the new image's template")
	assert.ErrorContains(t, b.do("cp", mine("vol://5"), nil), "neither a volume")
	assert.ErrorIs(t, b.do("cp", mine("vol://6"), nil), ErrRefused)
	assert.ErrorIs(t, b.do("cp", mine("vol://7"), nil), opennebula.ErrNoSuchObject)
	assert.ErrorIs(t, b.do("cp", mine("vol://x"), nil), ErrRefused)
}

// oneimage restore names a disk in a backup, which OpenNebula's own program fetches. What it brings is a disk,
// whatever the record calls it.
func TestCopyOfABackup(t *testing.T) {
	b := newBench(t)
	b.Remotes = t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(b.Remotes, "datastore"), 0o755))
	downloader := filepath.Join(b.Remotes, "datastore/downloader.sh")
	require.NoError(t, os.WriteFile(downloader, []byte("#!/bin/sh\ncat "+b.file("disk", someDisk())+"\n"), 0o755))
	b.datastores[110] = &opennebula.Datastore{ID: 110, BasePath: "/backups/110"}
	b.images[9] = &opennebula.Image{ID: 9, Type: opennebula.ImageBackup, DatastoreID: 110, VMs: []int{13}, Source: "6da1c7", Increments: []string{"6da1c7", "06132a"}, Access: opennebula.Access{UID: 5, GID: 5, OwnerUse: true}}
	restore := func(path string, user string) error {
		b.asked = nil
		return b.do("cp", image{"PATH": path, "SIZE": "3", "FORMAT": "qcow2", "UID": user, "GID": user}, nil)
	}
	const rsync, restic = "rsync://110//0:6da1c7,1:06132a/backups//110/13/06132a/disk.0.1", "restic://110/4/0:6da1c7/var/lib/one/datastores/0/13/backup/disk.0.0"
	const upTo66 = "rsync://110/0:6da1c7/backups/110/13/6da1c7/disk.0.0"
	for _, path := range []string{rsync, restic, upTo66} {
		require.NoError(t, restore(path, "5"))
		assert.Equal(t, someDisk(), b.disk)
		require.ErrorIs(t, restore(path, "6"), ErrRefused, "another user's")
	}
	for _, path := range []string{
		"rsync://110//0:6da1c7/backups/110/14/6da1c7/disk.0.0", "rsync://110//0:6da1c7/etc/passwd/disk.0.0", "rsync://110//0:6da1c7/srv/backups/110/13/6da1c7/disk.0.0", "rsync://110//0:6da1c7,1:aaaaaa/backups/110/13/aaaaaa/disk.0.1",
		"rsync://110//0:6da1c7/backups/110/13/6da1c7/../../14/6da1c7/disk.0.0", "rsync://110//0:6da1c7/backups/110/13/6da1c7/disk.0.0';id'", "rsync://110//0:6da1c7/backups/110/13/6da1c7/vm.xml",
		"restic://110//0:6da1c7/var/lib/one/datastores/0/14/backup/disk.0.0", "restic://110//0:6da1c7/var/lib/one/datastores/0/13/backup/$(id)/disk.0.0",
	} {
		require.ErrorIs(t, restore(path, "5"), ErrRefused, path)
		assert.Empty(t, b.asked, path)
	}
	require.NoError(t, os.WriteFile(downloader, []byte("#!/bin/sh\necho cannot reach oned >&2\n"), 0o755))
	require.ErrorContains(t, restore(rsync, "5"), "cannot reach oned")
	assert.Empty(t, b.asked)
}

// In names that come from a Mac, an accent is a character of its own.
func TestPathsInBothFormsOfUnicode(t *testing.T) {
	const composed, apart = "Debian f\u00fcr B\u00fcro.img", "Debian fu\u0308r Bu\u0308ro.img"
	for there, typed := range map[string]string{composed: apart, apart: composed} {
		b := newBench(t)
		path := filepath.Join(filepath.Dir(b.file(there, someDisk())), typed)
		require.NoError(t, b.do("stat", image{"PATH": path}, nil))
		require.NoError(t, b.do("cp", image{"PATH": path, "SIZE": "3"}, nil))
		assert.Equal(t, someDisk(), b.disk)
		require.ErrorIs(t, b.do("stat", image{"PATH": path + "x"}, nil), os.ErrNotExist)
	}
}
