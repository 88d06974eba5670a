package datastore

import (
	"bytes"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/diskimage/diskimagetest"
)

// create runs stat and then cp with the size that stat has printed, as oned does for "oneimage create".
func (b *bench) create(path string) error {
	b.asked = nil
	if err := b.do("stat", image{"PATH": path}, nil); err != nil {
		return err
	}
	return b.do("cp", image{"PATH": path, "SIZE": strings.TrimSpace(b.stdout.String())}, nil)
}

// serve returns a URL that serves content.
func (b *bench) serve(name string, content []byte) string {
	listening := httptest.NewServer(&server{content: content, ranges: true})
	b.Cleanup(listening.Close)
	return listening.URL + "/" + name
}

// assertRefused checks that an error begins with the cause, names the user's file and precedes any request to a node.
func (b *bench) assertRefused(err error, path, cause string) {
	b.Helper()
	require.Error(b, err, path)
	_, message, _ := strings.Cut(err.Error(), ": ")
	assert.Contains(b, message[:min(len(message), 70)], cause)
	assert.Contains(b, message, path)
	assert.NotRegexp(b, `/proc/self|\(temporary\)|prlimit|--decompress`, message)
	assert.Empty(b, b.asked, path)
}

func TestImportNamesTheFileAndTheCause(t *testing.T) {
	b := newBench(t)
	for name, bad := range diskimagetest.WriteBadFiles(t) {
		for _, path := range []string{b.file(name, bad.Content), b.serve(name, bad.Content)} {
			b.assertRefused(b.create(path), path, bad.Cause)
		}
	}
}

func TestImportOfVHDXWithLogAfterTheAdvisedCommand(t *testing.T) {
	b := newBench(t)
	disk := diskimagetest.NewDisk(1 << 20)
	path := b.file("with-log.vhdx", diskimagetest.AddVHDXLog(diskimagetest.Read(t, diskimagetest.Convert(t, disk, "VHDX dynamic"))))
	require.ErrorContains(t, b.create(path), "qemu-img check -r all "+path)
	diskimagetest.Run(t, "", "qemu-img", "check", "-r", "all", path)
	require.NoError(t, b.create(path))
	assert.True(t, bytes.Equal(disk, b.disk))
}

func TestImportOfTruncatedFiles(t *testing.T) {
	disk := diskimagetest.NewDisk(4 << 20)
	for variant, args := range diskimagetest.Variants {
		t.Run(variant, func(t *testing.T) {
			b := newBench(t)
			whole := diskimagetest.Read(t, diskimagetest.Convert(t, disk, variant))
			name := "disk." + strings.Replace(args[0], "vpc", "vhd", 1)
			require.NoError(t, b.create(b.file(name, whole)))
			assert.True(t, bytes.Equal(disk, b.disk))
			cut := whole[:len(bytes.TrimRight(whole, "\x00"))-2000]
			for _, path := range []string{b.file(name, cut), b.file(name+".zst", diskimagetest.Compress(t, "zstd", cut))} {
				err := b.create(path)
				require.ErrorContains(t, err, "is truncated")
				require.ErrorContains(t, err, path)
			}
		})
	}
}

func TestImportOfTruncatedCompressedStreams(t *testing.T) {
	b := newBench(t)
	disk := diskimagetest.NewDisk(3 << 20)
	for _, content := range [][]byte{disk, diskimagetest.Read(t, diskimagetest.Convert(t, disk, "VDI dynamic"))} {
		for _, program := range []string{"gzip", "bzip2", "xz", "zstd"} {
			packed := diskimagetest.Compress(t, program, content)
			for _, length := range []int{len(packed) / 2, len(packed) - 2} {
				path := b.file("disk."+program, packed[:length])
				err := b.do("cp", image{"PATH": path, "SIZE": "3"}, nil)
				b.asked = nil // a raw disk is decompressed while it is sent
				b.assertRefused(err, path, "is truncated")
			}
		}
	}
}

func TestImportOfCompressedFixedVHD(t *testing.T) {
	b := newBench(t)
	want := diskimagetest.NewDisk(4 << 20)
	plain := diskimagetest.Read(t, diskimagetest.Convert(t, want, "VHD fixed"))
	xz := diskimagetest.Compress(t, "xz", plain)
	paths := []string{b.file("fixed.vhd.xz", xz), b.serve("download", xz), b.file("vhd.ova", diskimagetest.Tar(t, diskimagetest.OVF("a.vhd"), diskimagetest.Member{Name: "a.vhd", Content: plain}))}
	for _, program := range []string{"gzip", "bzip2", "zstd"} {
		paths = append(paths, b.file(program, diskimagetest.Compress(t, program, plain)))
	}
	for _, path := range paths {
		require.NoError(t, b.create(path), path)
		assert.True(t, bytes.Equal(want, b.disk), path)
		assert.EqualValues(t, 4<<20, b.asked[0].Size, path)
	}
	require.NoError(t, b.do("cp", image{"PATH": paths[0], "SIZE": "5", "TEMPLATE/FORMAT": "raw"}, nil))
	assert.True(t, bytes.Equal(plain, b.disk), "a disk that is raw by its template keeps its last sector")

	clear(plain[len(want):][:8])
	require.NoError(t, b.create(b.file("raw.xz", diskimagetest.Compress(t, "xz", plain))))
	assert.True(t, bytes.Equal(plain, b.disk), "a raw disk of the same size keeps its last sector")
	assert.EqualValues(t, 5<<20, b.asked[0].Size)
}

func TestImportOfOtherFilesOfAnExport(t *testing.T) {
	b := newBench(t)
	box := b.file("vagrant.box", diskimagetest.WriteVagrantBox(t))
	for _, c := range []struct{ path, cause, advice string }{
		{b.file("empty.ovf", diskimagetest.OVF().Content), "OVF descriptor", "use the disk file"},
		{b.file("web.ovf", diskimagetest.OVF("web-disk1.vmdk").Content), "OVF descriptor", "web-disk1.vmdk"},
		{b.file("web.vmx", []byte(".encoding = \"UTF-8\"\n"+strings.Repeat("a = \"b\"\n", 500)+"scsi0:0.fileName = \"My VM.vmdk\"\n")), "VMware", "My VM.vmdk"},
		{b.file("web.mf", []byte("SHA256(web.ovf)= 00ff\nSHA256(web-disk1.vmdk)= 00ff\n")), "manifest", "web-disk1.vmdk"},
		{b.file("web.vbox", []byte("<?xml version=\"1.0\"?>\n<VirtualBox><HardDisk location=\"web.vdi\"/>")), "VirtualBox", "web.vdi"},
		{box, "Vagrant box", "box.img"},
	} {
		err := b.create(c.path)
		b.assertRefused(err, c.path, c.cause)
		require.ErrorContains(t, err, c.advice)
	}
	require.ErrorContains(t, b.do("cp", image{"PATH": box, "SIZE": "10", "TYPE": "0", "TEMPLATE/MODE": "TGZ"}, nil), "box.img")
}

func TestImportOfOVA(t *testing.T) {
	b := newBench(t)
	type member = diskimagetest.Member
	disk := diskimagetest.NewDisk(3 << 20)
	vmdk := diskimagetest.Read(t, diskimagetest.Convert(t, disk, "VMDK stream-optimized"))
	manifest, iso := member{Name: "web.mf", Content: []byte("SHA1(a.vmdk)= 00\n")}, member{Name: "tools.iso", Content: []byte("CD001")}
	one := diskimagetest.Tar(t, diskimagetest.OVF("a.vmdk"), iso, member{Name: "a.vmdk", Content: vmdk}, manifest)
	for name, ova := range map[string][]byte{
		"plain.ova":           one,
		"compressed.ova":      diskimagetest.Compress(t, "gzip", one),
		"compressed-disk.ova": diskimagetest.Tar(t, diskimagetest.OVF("a.vmdk.gz"), member{Name: "a.vmdk.gz", Content: diskimagetest.Compress(t, "gzip", vmdk)}),
		"raw-disk.ova":        diskimagetest.Tar(t, diskimagetest.OVF("4711"), member{Name: "4711", Content: disk}),
		"no-references.ova":   diskimagetest.Tar(t, diskimagetest.OVF(), manifest, member{Name: "a.vmdk", Content: vmdk}),
	} {
		for _, path := range []string{b.file(name, ova), b.serve(name, ova)} {
			require.NoError(t, b.create(path), path)
			assert.True(t, bytes.Equal(disk, b.disk), path)
			assert.EqualValues(t, len(disk), b.asked[0].Size, path)
		}
	}
	disks := []member{{Name: "a.vmdk", Content: vmdk}, {Name: "b.vmdk", Content: vmdk}}
	for _, descriptor := range []member{diskimagetest.OVF("a.vmdk", "b.vmdk"), diskimagetest.OVF()} {
		path := b.file("two.ova", diskimagetest.Tar(t, slices.Concat([]member{descriptor}, disks)...))
		err := b.create(path)
		b.assertRefused(err, path, "2 disks")
		require.ErrorContains(t, err, "a.vmdk, b.vmdk")
	}
	for _, length := range []int{600, 1536, len(one) / 2} {
		path := b.file("cut.ova", one[:length])
		b.assertRefused(b.create(path), path, "is truncated")
	}
}

// oned takes the size of an image from the marketplace app and does not call stat.
func TestImportOfMarketplaceApp(t *testing.T) {
	b := newBench(t)
	export := func(path, size string) error {
		b.asked = nil
		return b.do("cp", image{"PATH": path, "SIZE": size, "TEMPLATE/FROM_APP": "12"}, nil)
	}
	iso := diskimagetest.NewDisk(350 << 10)
	for _, content := range [][]byte{iso, diskimagetest.Compress(t, "gzip", iso), diskimagetest.Compress(t, "xz", iso)} {
		require.NoError(t, export(b.serve("small.iso", content), "0"))
		assert.EqualValues(t, len(iso), b.asked[0].Size)
		assert.True(t, bytes.Equal(iso, b.disk))
	}
	require.NoError(t, export(b.serve("disk.gz", diskimagetest.Compress(t, "gzip", someDisk())), "1"))
	assert.Equal(t, someDisk(), b.disk, "the app's SIZE is that of the compressed file")

	large := b.file("large", nil)
	diskimagetest.Run(t, "", "qemu-img", "create", "-f", "qcow2", large, "2G")
	url := b.serve("app-2g.qcow2", diskimagetest.Read(t, large))
	err := export(url, "1")
	b.assertRefused(err, url, "SIZE of the marketplace app is too small")
	require.ErrorContains(t, err, "2048")
	url = b.serve("zeros.gz", diskimagetest.Compress(t, "gzip", make([]byte, 70<<20)))
	b.assertRefused(export(url, "1"), url, "SIZE of the marketplace app is too small")
}

func TestImportAndCloneDoNotReadHoles(t *testing.T) {
	b := newBench(t)
	path := b.file("disk.vhd", nil)
	diskimagetest.Run(t, "", "qemu-img", "create", "-f", "vhdx", path, "1G")
	require.NoError(t, os.Chmod(path, 0o666))
	b.discard = true
	assert.Less(t, diskimagetest.CountRead(t, func() { require.NoError(t, b.create(path)) }), int64(2<<20))

	diskimagetest.Run(t, "", "qemu-img", "create", "-f", "vpc", "-o", "subformat=fixed,force_size", path, "1G")
	assert.Less(t, diskimagetest.CountRead(t, func() { require.NoError(t, b.create(path)) }), int64(2<<20))

	source := b.base + "/image-3-a"
	require.NoError(t, os.Rename(path, source))
	read := diskimagetest.CountRead(t, func() { require.NoError(t, b.do("clone", image{"PATH": source}, nil)) })
	assert.Less(t, read, int64(2<<20))
	diskimagetest.Run(t, "", "qemu-img", "compare", "-f", "raw", "-F", "raw", source, strings.TrimSpace(b.stdout.String()))
	info, err := os.Stat(strings.TrimSpace(b.stdout.String()))
	require.NoError(t, err)
	assert.EqualValues(t, 1<<30+512, info.Size())
}
