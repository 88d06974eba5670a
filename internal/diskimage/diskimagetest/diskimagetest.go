// Package diskimagetest creates image files for tests with the real qemu-img and tar.
package diskimagetest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"one-clvm/internal/run"
)

// Variants maps each variant of an image format to the arguments that follow "qemu-img convert -O".
var Variants = map[string][]string{
	"QCOW2":                  {"qcow2"},
	"QCOW2 version 2":        {"qcow2", "-o", "compat=0.10"},
	"QCOW2 zlib":             {"qcow2", "-c"},
	"QCOW2 zstd":             {"qcow2", "-c", "-o", "compression_type=zstd"},
	"QCOW2 small clusters":   {"qcow2", "-c", "-o", "cluster_size=512"},
	"QCOW2 large clusters":   {"qcow2", "-c", "-o", "cluster_size=2M"},
	"QCOW2 extended_l2":      {"qcow2", "-o", "extended_l2=on"},
	"QCOW2 extended_l2 zstd": {"qcow2", "-c", "-o", "extended_l2=on,compression_type=zstd"},
	"QCOW2 preallocated":     {"qcow2", "-o", "preallocation=metadata"},
	"VMDK sparse":            {"vmdk"},
	"VMDK zeroed grains":     {"vmdk", "-o", "zeroed_grain=on"},
	"VMDK stream-optimized":  {"vmdk", "-o", "subformat=streamOptimized"},
	"VDI dynamic":            {"vdi"},
	"VDI fixed":              {"vdi", "-o", "static=on"},
	"VHD dynamic":            {"vpc", "-o", "force_size"},
	"VHD fixed":              {"vpc", "-o", "force_size,subformat=fixed"},
	"VHDX dynamic":           {"vhdx", "-o", "block_size=1M"},
	"VHDX fixed":             {"vhdx", "-o", "block_size=1M,subformat=fixed"},
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Run runs a program in dir and returns its standard output.
func Run(t testing.TB, dir string, argv ...string) []byte {
	t.Helper()
	result, err := run.Exec{}.Run(t.Context(), run.Cmd{Path: argv[0], Args: argv[1:], Dir: dir})
	check(t, err)
	return result.Stdout
}

// Read returns the content of a file.
func Read(t testing.TB, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	check(t, err)
	return content
}

// NewDisk returns a raw disk with compressible data at its start, in its middle and at its end.
func NewDisk(size int) []byte {
	disk := make([]byte, size)
	random := rand.New(rand.NewPCG(1, 2))
	for _, part := range [][]byte{disk[:70000], disk[size/2+123:][:9000], disk[size-5000:]} {
		for i := range part {
			part[i] = byte('a' + random.IntN(16))
		}
	}
	return disk
}

// Convert writes a raw disk to an image file of one of the Variants and returns the file's path.
func Convert(t testing.TB, disk []byte, variant string) string {
	t.Helper()
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "raw"), disk, 0o600))
	Run(t, dir, slices.Concat([]string{"qemu-img", "convert", "-f", "raw", "-O"}, Variants[variant], []string{"raw", "image"})...)
	return filepath.Join(dir, "image")
}

// Compress returns content as the program gzip, bzip2, xz or zstd compresses it.
func Compress(t testing.TB, program string, content []byte) []byte {
	t.Helper()
	result, err := run.Exec{}.Run(t.Context(), run.Cmd{Path: program, Args: []string{"-c", "-1"}, Stdin: bytes.NewReader(content)})
	check(t, err)
	return result.Stdout
}

// Member is a file in an archive.
type Member struct {
	Name    string
	Content []byte
}

// Tar returns an uncompressed archive of the members, in their order.
func Tar(t testing.TB, members ...Member) []byte {
	t.Helper()
	dir, argv := t.TempDir(), []string{"tar", "--format=ustar", "-cf", "-"}
	for _, m := range members {
		check(t, os.WriteFile(filepath.Join(dir, m.Name), m.Content, 0o600))
		argv = append(argv, m.Name)
	}
	return Run(t, dir, argv...)
}

// OVF returns the descriptor web.ovf of an appliance with these disk files and an ISO file (DMTF DSP0243).
func OVF(disks ...string) Member {
	var files, section strings.Builder
	for i, name := range disks {
		fmt.Fprintf(&files, "  <File ovf:id=\"file%d\" ovf:href=%q/>\n", i, name)
		fmt.Fprintf(&section, "  <Disk ovf:diskId=\"disk%d\" ovf:fileRef=\"file%[1]d\" ovf:capacity=\"1\"/>\n", i)
	}
	return Member{"web.ovf", fmt.Appendf(nil, `<?xml version="1.0" encoding="UTF-8"?>
<Envelope xmlns="http://schemas.dmtf.org/ovf/envelope/1" xmlns:ovf="http://schemas.dmtf.org/ovf/envelope/1">
 <References>
%s  <File ovf:id="cd" ovf:href="tools.iso"/>
 </References>
 <DiskSection>
%s </DiskSection>
</Envelope>
`, &files, &section)}
}

// WriteVagrantBox returns a box for libvirt, whose disk file is box.img.
func WriteVagrantBox(t testing.TB) []byte {
	t.Helper()
	disk := Read(t, Convert(t, NewDisk(1<<20), "QCOW2"))
	return Compress(t, "gzip", Tar(t, Member{"metadata.json", []byte(`{"provider":"libvirt"}`)}, Member{"Vagrantfile", nil}, Member{"box.img", disk}))
}

// BadFile is an image file that must be refused with a message that contains Cause.
type BadFile struct {
	Content       []byte
	Format, Cause string
}

// WriteBadFiles returns truncated and unsupported image files by their names.
func WriteBadFiles(t testing.TB) map[string]BadFile {
	t.Helper()
	convert := func(variant string) []byte { return Read(t, Convert(t, NewDisk(4<<20), variant)) }
	vmdk, vdi, vhdx := convert("VMDK sparse"), convert("VDI dynamic"), convert("VHDX dynamic")
	snapshot := slices.Clone(vdi)
	copy(snapshot[424:], "the parent's ID.")
	return map[string]BadFile{
		"cut-off.vmdk":         {vmdk[:len(vmdk)/2], "vmdk", "is truncated"},
		"cut-off.vdi":          {vdi[:len(vdi)/2], "vdi", "is truncated"},
		"snapshot.vdi.gz":      {Compress(t, "gzip", snapshot), "vdi", "is a snapshot"},
		"sectors-4096.vhdx.gz": {Compress(t, "gzip", SetVHDXSectors4096(vhdx)), "vhdx", "4096-byte sectors"},
		"with-log.vhdx.gz":     {Compress(t, "gzip", AddVHDXLog(vhdx)), "vhdx", "has a log"},
	}
}

// CountRead calls do and returns how many bytes this process and its children have read in that time.
// The count includes holes of files, pipes and sockets.
func CountRead(t testing.TB, do func()) int64 {
	t.Helper()
	count := func() (n int64) {
		_, err := fmt.Sscanf(string(Read(t, "/proc/self/io")), "rchar: %d", &n)
		check(t, err)
		return n
	}
	before := count()
	do()
	return count() - before
}
