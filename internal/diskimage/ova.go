package diskimage

import (
	"archive/tar"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path"
	"slices"
)

// maxDescriptor is how many bytes of an OVF descriptor are read.
const maxDescriptor = 4 << 20

// IsOVA reports whether head is the beginning of an OVA: a tar archive whose first file is an OVF descriptor
// (DMTF DSP0243).
func IsOVA(head []byte) bool {
	if !IsTar(head) {
		return false
	}
	names := slices.DeleteFunc(listMembers(head), isMacMetadata)
	return len(names) > 0 && isOVFName(names[0])
}

// OVADisk reads the only disk file of an OVA.
type OVADisk struct {
	// Member is the name of the disk file, escaped for messages.
	Member string
	// Size is the size of the disk file in bytes.
	Size int64

	name    string // of the OVA
	archive io.Reader
	members *tar.Reader
	listed  []string // the disk files according to the descriptor
	end     error    // of Read, once the disk file has ended
}

// OpenOVA reads an uncompressed OVA up to its disk file. It returns ErrRefused if the OVA has no disk or several disks.
// If the descriptor lists no disk file, the extensions of the members identify the disks, and Read reports further
// disks at the end of the first. name is the user's path or URL and appears in the errors.
func OpenOVA(archive io.Reader, name string) (*OVADisk, error) {
	o := &OVADisk{name: name, archive: archive}
	o.members = tar.NewReader(&endGuard{archive})
	_, err := o.findMember(isOVFName)
	var descriptor []byte
	if err == nil {
		descriptor, err = io.ReadAll(io.LimitReader(o.members, maxDescriptor))
	}
	if err != nil {
		return nil, o.explain(err)
	}
	if o.listed = listDiskFiles(descriptor); len(o.listed) > 1 {
		return nil, o.refuseSeveral(o.listed)
	}
	member, err := o.findMember(o.isDisk)
	if err != nil {
		return nil, o.explain(err)
	}
	o.Member, o.Size = formatNames([]string{member.Name}), member.Size
	return o, nil
}

// listDiskFiles returns the names of the disk files in an OVF descriptor, or nil if the descriptor cannot be parsed.
func listDiskFiles(descriptor []byte) []string {
	var envelope struct {
		Files []struct {
			ID   string `xml:"id,attr"`
			Name string `xml:"href,attr"`
		} `xml:"References>File"`
		Disks []struct {
			File string `xml:"fileRef,attr"`
		} `xml:"DiskSection>Disk"`
	}
	if xml.NewDecoder(bytes.NewReader(descriptor)).Decode(&envelope) != nil {
		return nil
	}
	isDisk := map[string]bool{}
	for _, disk := range envelope.Disks {
		isDisk[disk.File] = true
	}
	var names []string
	for _, file := range envelope.Files {
		if isDisk[file.ID] {
			names = append(names, file.Name)
		}
	}
	return names
}

// isDisk reports whether a member is a disk file. The descriptor may name the file as a URL.
func (o *OVADisk) isDisk(member string) bool {
	if len(o.listed) == 0 {
		return isDiskName(member)
	}
	unescaped, err := url.PathUnescape(o.listed[0])
	return member == path.Clean(o.listed[0]) || err == nil && member == path.Clean(unescaped)
}

// findMember advances to the next regular file whose name matches. It returns io.EOF at the end mark of the archive.
func (o *OVADisk) findMember(matches func(name string) bool) (*tar.Header, error) {
	for {
		member, err := o.members.Next()
		if err != nil || member.FileInfo().Mode().IsRegular() && member.Typeflag != tar.TypeLink && matches(path.Clean(member.Name)) {
			return member, err
		}
	}
}

// Read reads the disk file. Before it returns io.EOF, it checks the rest of the OVA.
func (o *OVADisk) Read(p []byte) (int, error) {
	if o.end != nil {
		return 0, o.end
	}
	n, err := o.members.Read(p)
	if errors.Is(err, io.EOF) {
		o.end = o.checkRest()
	} else if err != nil {
		o.end = o.explain(err)
	}
	return n, o.end
}

// checkRest reads the OVA to its end, so that a decompressor verifies its checksum. It returns io.EOF if the OVA is
// complete and has no further disk.
func (o *OVADisk) checkRest() error {
	disks := []string{o.Member}
	for len(disks) <= maxNames {
		member, err := o.findMember(o.isDisk)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return o.explain(err)
		}
		disks = append(disks, member.Name)
	}
	if len(disks) > 1 {
		return o.refuseSeveral(disks)
	}
	if _, err := io.Copy(io.Discard, o.archive); err != nil {
		return err
	}
	return io.EOF
}

func (o *OVADisk) refuseSeveral(disks []string) error {
	return NewError(ErrRefused, fmt.Sprintf("the OVA contains %d disks", len(disks)), o.name,
		`an image holds one disk; unpack the OVA with "tar -xf" and import each of these files: `+formatNames(disks))
}

// explain converts an error of the tar reader to an error that names the OVA.
func (o *OVADisk) explain(err error) error {
	const advice = `list its files with "tar -tf", and import the disk file itself`
	switch {
	case errors.Is(err, io.EOF) && len(o.listed) > 0:
		return NewError(ErrRefused, "the OVA lacks its disk file "+formatNames(o.listed), o.name, "the file may be split into chunks; "+advice)
	case errors.Is(err, io.EOF):
		return NewError(ErrRefused, "the OVA contains no disk", o.name, advice)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return NewTruncatedError("OVA", o.name, "the archive has no end mark")
	case errors.Is(err, tar.ErrHeader):
		return NewError(ErrFormat, "the OVA is damaged", o.name, "a tar header is invalid; export or copy the file again")
	}
	return err
}

// endGuard turns the end of a stream into io.ErrUnexpectedEOF. Without it, the tar reader accepts an archive that is
// truncated between two members.
type endGuard struct{ io.Reader }

func (g *endGuard) Read(p []byte) (int, error) {
	n, err := g.Reader.Read(p)
	switch {
	case !errors.Is(err, io.EOF):
		return n, err
	case n > 0:
		return n, nil
	}
	return 0, io.ErrUnexpectedEOF
}
