package diskimage

import (
	"archive/tar"
	"bytes"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"one-clvm/internal/lazyregexp"
)

// ProbeSize is how many bytes of a file Misfit can use. HeadSize bytes identify most files, and more bytes allow Misfit
// to name the disk file to use instead.
const ProbeSize = 256 << 10

// What is done with files that are taken for disks.
const (
	unpack  = "unpack it, and take the disk that is in it"
	convert = "make a QCOW2 file of it (qemu-img convert -O qcow2)"
)

// misfits are what people take for a disk, by how it begins. qemu-img reads some of them.
var misfits = []struct{ magic, name, instead string }{
	{"PK\x03\x04", "a ZIP archive", unpack},
	{"7z\xbc\xaf\x27\x1c", "a 7z archive", unpack},
	{"Rar!\x1a\x07", "a RAR archive", unpack},
	{"VMA\x00", "a backup of Proxmox", "extract it (vma extract), and take the disk that is in it"},
	{"\x04\x22\x4d\x18", "compressed by lz4", "decompress it"},
	{"\x89LZO\x00\r\n\x1a\n", "compressed by lzop", "decompress it"},
	{"\x14\x20\x28\x01", "a Hyper-V configuration or state file", "use the VHDX file in the export's directory \"Virtual Hard Disks\""},
	{"MRVN", "the NVRAM of a VMware VM", "use the VMDK file of the export"},
	{QCOW2Magic + "\x00\x00\x00\x01", "a disk in QEMU's first format, QCOW", convert},
	{"QED\x00", "a disk in QEMU's format QED", convert},
	{"WithoutFreeSpace", "a disk of Parallels", convert},
	{"WithouFreSpacExt", "a disk of Parallels", convert},
}

// descriptions are the text files that accompany the disks of an exported VM. The first matching pattern applies.
var descriptions = []struct {
	pattern lazyregexp.Regexp
	name    string
}{
	{lazyregexp.New(`(?s)^(<[?!].*)?<(\w+:)?Envelope\b`), "an OVF descriptor"},
	{lazyregexp.New(`(?s)^(<[?!].*)?<VirtualBox\b`), "a VirtualBox configuration"},
	{lazyregexp.New(`(?s)^(<[?!].*)?<domain\b`), "a libvirt domain XML"},
	{lazyregexp.New(`^<\?xml\s`), "an XML document"},
	{lazyregexp.New(`(?m)^(\.encoding|config\.version|virtualHW\.version) *= *"`), "a VMware configuration"},
	{lazyregexp.New(`^SHA(1|256|512) ?\(.+\) ?= ?[0-9a-fA-F]`), "the manifest or certificate of an OVF package"},
	{lazyregexp.New(`(?s)^\{.*"provider"\s*:|\bVagrant(\.configure\b|::Config\b)`), "the metadata of a Vagrant box"},
}

// Misfit returns a description, with advice, of a file that is not a disk or has an unsupported format. head is the
// beginning of the file. Misfit returns "" for all other files, including the archive of a file system.
func Misfit(head []byte) string {
	for _, m := range misfits {
		if bytes.HasPrefix(head, []byte(m.magic)) {
			return "it is " + m.name + ": " + m.instead
		}
	}
	if IsTar(head) {
		return DescribeArchive(listMembers(head))
	}
	// An image file may begin with text, but has a zero byte in its first sector.
	if Sniff(head) != "" || bytes.IndexByte(head[:min(len(head), HeadSize)], 0) >= 0 {
		return ""
	}
	text, _, _ := strings.Cut(strings.TrimLeft(string(head), " \t\r\n\ufeff"), "\x00")
	if start := strings.ToLower(text[:min(len(text), 16)]); strings.HasPrefix(start, "<!doctype html") || strings.HasPrefix(start, "<html") {
		return "it is a web page: give the address of the file itself"
	}
	for _, d := range descriptions {
		if !d.pattern.MatchString(text) {
			continue
		}
		if names := findDiskNames(head); len(names) > 0 {
			return "it is " + d.name + ", not a disk: use the disk file " + formatNames(names)
		}
		return "it is " + d.name + ", not a disk: use the disk file that came with it (.vmdk, .vdi, .vhd, .vhdx, .qcow2 or .img)"
	}
	return ""
}

// CheckSupported returns an error that matches kind if Misfit describes the file. name is the user's path or URL.
// override states how the user imports the file nevertheless.
func CheckSupported(head []byte, kind error, name, override string) error {
	description, advice, found := strings.Cut(Misfit(head), ": ")
	if !found {
		return nil
	}
	return NewError(kind, "the file"+strings.TrimPrefix(description, "it"), name, advice+"; or "+override)
}

// listMembers returns the names of the members at the start of an archive, up to the first directory.
func listMembers(head []byte) []string {
	var names []string
	for members := tar.NewReader(bytes.NewReader(head)); ; {
		member, err := members.Next()
		if err != nil { // head has ended
			break
		}
		if name := path.Clean(member.Name); name != "." {
			if names = append(names, name); member.Typeflag == tar.TypeDir {
				break
			}
		}
	}
	if len(names) == 0 {
		name, _, _ := bytes.Cut(head[:100], []byte{0})
		return []string{string(name)}
	}
	return names
}

// DescribeArchive returns a description, with advice, of an archive that wraps a disk. names are the archive's
// top-level members. DescribeArchive returns "" for any other archive.
func DescribeArchive(names []string) string {
	disks := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isDiskName(name) })
	advice := `unpack it with "tar -xf" and use the disk file ` + formatNames(disks)
	if len(disks) == 0 {
		advice = `unpack it with "tar -xf" and use the disk file in it`
	}
	descriptor := slices.IndexFunc(names, isOVFName)
	switch {
	case len(disks) > 0 && (slices.Contains(names, "metadata.json") || slices.Contains(names, "Vagrantfile")):
		return "it is a Vagrant box: " + advice
	case descriptor >= 0:
		return "it is an OVA, an appliance that " + formatNames(names[descriptor:][:1]) + " describes: " + advice
	case len(disks) > 0 && !slices.ContainsFunc(names, func(name string) bool { return !isDiskName(name) && !isCompanionName(name) }):
		return "it is an archive with the disk " + formatNames(disks) + ` in it: unpack it with "tar -xf" and use that file`
	}
	return ""
}

// getExtension returns the extension of a file name in lower case, ignoring the extension of a compressor.
func getExtension(name string) string {
	name = strings.ToLower(name)
	if extension := path.Ext(name); slices.Contains([]string{".gz", ".bz2", ".xz", ".zst"}, extension) {
		name = strings.TrimSuffix(name, extension)
	}
	return path.Ext(name)
}

// isMacMetadata reports whether a member holds the attributes of another member, as the tar of macOS stores them.
func isMacMetadata(name string) bool { return strings.HasPrefix(path.Base(name), "._") }

func isOVFName(name string) bool {
	return strings.EqualFold(path.Ext(name), ".ovf") && !isMacMetadata(name)
}

func isDiskName(name string) bool {
	return slices.Contains([]string{".raw", ".img", ".qcow2", ".vmdk", ".vdi", ".vhd", ".vhdx"}, getExtension(name)) && !isMacMetadata(name)
}

// isCompanionName reports whether exports include such a file beside their disks.
func isCompanionName(name string) bool {
	return slices.Contains([]string{".mf", ".cert", ".vmx", ".vmxf", ".vmsd", ".nvram", ".vbox", ".xml"}, getExtension(name)) || isMacMetadata(name)
}

// fileNames matches a file name in quotes, or in the parentheses of a manifest.
var fileNames = lazyregexp.New(`(?m)"([^"\n]*)"|'([^'\n]*)'|^SHA\d+ ?\((.*)\)`)

// findDiskNames returns the names of the disk files that a text mentions.
func findDiskNames(text []byte) []string {
	var names []string
	for _, match := range fileNames.FindAllStringSubmatch(string(text), -1) {
		if name := strings.Join(match[1:], ""); isDiskName(name) && len(names) <= maxNames && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// maxNames is the number of file names that a message lists.
const maxNames = 8

// formatNames returns a list of untrusted file names for a message. It shortens long names and escapes control characters.
func formatNames(names []string) string {
	var list []string
	for _, name := range names[:min(len(names), maxNames)] {
		quoted := strconv.Quote(fmt.Sprintf("%.200s", path.Clean(name)))
		list = append(list, quoted[1:len(quoted)-1])
	}
	if len(names) > maxNames {
		list = append(list, "and more")
	}
	return strings.Join(list, ", ")
}

// Unread says whether a word is a format of disks that QEMU reads, and this suite does not.
func Unread(word string) bool {
	return slices.Contains([]string{"bochs", "cloop", "dmg", "parallels", "qcow", "qed"}, strings.ToLower(word))
}

// IsTar knows the archives of POSIX and GNU.
func IsTar(head []byte) bool { return len(head) >= 262 && string(head[257:262]) == "ustar" }
