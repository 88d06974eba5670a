package tarmode

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"one-clvm/internal/diskimage"
	"one-clvm/tarmode/archive"
)

// Inspect reads an archive, and the padding behind its end mark, to the end. One that could not be unpacked is
// refused: ErrUnsafe, ErrTruncated, ErrCorrupt, ErrUnsupported. So is, where a VM is to boot from it, one
// that people take for a root file system.
func Inspect(plain io.Reader, boots bool) error {
	members, seen, leading := archive.NewReader(plain), contents{}, links{}
	for {
		member, err := members.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = errors.Join(seen.add(member.Name), leading.add(member))
		}
		if err == nil {
			_, err = io.Copy(io.Discard, members)
		}
		if err != nil {
			return err
		}
	}
	if boots {
		if err := seen.judge(); err != nil {
			return err
		}
	}
	return members.Finish()
}

// NameArchive adds the user's path or URL to an error of Inspect, after the cause. It returns nil for nil.
func NameArchive(err error, name string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrTruncated):
		return diskimage.NewError(err, "the archive is truncated", name, err.Error())
	}
	return fmt.Errorf("%w (%s)", err, name)
}

// links are the symbolic links of an archive. A member below one is what is packed beside a system whose lib is a
// link to usr/lib: kernel modules, above all.
type links map[string]bool

// mostLinks bounds what is remembered of an archive that somebody else has made.
const mostLinks = 1 << 20

func (l links) add(member *archive.Header) error {
	name := path.Clean(member.Name)
	for above := path.Dir(name); above != "." && above != "/"; above = path.Dir(above) {
		if l[above] {
			return fmt.Errorf("%w: %q is below %s, which is a symbolic link: pack it by its real name", ErrUnsafe, member.Name, above)
		}
	}
	if member.Type != archive.Symlink {
		delete(l, name)
	} else if len(l) < mostLinks {
		l[name] = true
	}
	return nil
}

// contents are the names at the top of an archive, and what is right below each.
type contents map[string][]string

// most bounds what is remembered of an archive's top: a root file system has some twenty names there.
const most = 100

func (c contents) add(name string) error {
	parts := strings.Split(name, "/")
	if strings.HasPrefix(name, "/") || slices.Contains(parts, "..") {
		return fmt.Errorf("%w: %q does not stand below the archive's root: pack it with \"tar -C DIRECTORY -cf FILE .\"", ErrUnsafe, name)
	}
	top, rest, _ := strings.Cut(path.Clean(name), "/")
	next, _, _ := strings.Cut(rest, "/")
	if below := c[top]; top != "." && len(c) < most && len(below) < most && !slices.Contains(below, next) {
		c[top] = append(below, next)
	}
	return nil
}

// judge knows what people take for a root file system.
func (c contents) judge() error {
	if c["oci-layout"] != nil || c["manifest.json"] != nil && c["repositories"] != nil {
		return errors.New("it holds the layers of a container's image, not its files: use docker export, or podman export, of a container, not save")
	}
	for top, below := range c {
		// A system without /etc may have a /usr/etc.
		if c["etc"] == nil && top != "usr" && slices.Contains(below, "etc") && (slices.Contains(below, "usr") || slices.Contains(below, "sbin")) {
			return fmt.Errorf("the root file system is in its folder %s, where no kernel looks for it: pack it with \"tar -C %s -cf FILE .\"", top, top)
		}
	}
	if c["etc"] != nil || c["usr"] != nil { // a root file system, which may have a file such as initrd.img
		return nil
	}
	if what := diskimage.DescribeArchive(slices.Sorted(maps.Keys(c))); what != "" {
		return errors.New(what)
	}
	return nil
}
