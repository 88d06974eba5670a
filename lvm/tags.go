package lvm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The tags of this suite. A volume's life is in its tags: they move with the SAN and
// survive any crash.
const (
	// TagOurs is on every volume that the suite made.
	TagOurs = "one"
	// TagBuilding is on a volume whose content is not complete yet. It is set by the
	// command that creates the volume and dropped by the last step.
	TagBuilding = "building"
	// TagParked is on the disks of a stopped or undeployed VM.
	TagParked = "parked"
	// TagQuarantine is on a volume that was deleted and is not yet known to be wiped.
	TagQuarantine = "quarantine"
	// TagFreeSpace is on a volume in quarantine that nobody deleted: it holds free space
	// of the group while that is wiped.
	TagFreeSpace = "free-space"
	// TagWipeFailed is on a volume in quarantine whose device could not be wiped.
	TagWipeFailed = "wipe-failed"
	// TagReplacement is on a volume with another content for a disk that there is already.
	TagReplacement = "replacement"
)

// TagClean is on a volume group all of whose free space is known to read as zeros. (LVM
// keeps groups' tags apart from volumes', but people use them: hence the longer name.)
const TagClean = "one-clvm-clean"

// RemovalAdvice returns the instruction for an operator who has to remove a volume manually. lvremove does not wipe
// the extents that it frees, so the instruction clears TagClean first. It names the node because lvmlockd does not
// prevent the removal of a snapshot that another node is using.
func RemovalAdvice(group, volume string) string {
	return fmt.Sprintf(`if the volume is not needed, run "vgchange --deltag %s %s && lvremove %[2]s/%s" on the node where it is active, or on any node if it is inactive`, TagClean, group, volume)
}

// Keys of the tags that have a value: KEY=VALUE.
const (
	TagVM     = "vm"    // VM id
	TagDisk   = "disk"  // DISK_ID within the VM
	TagDS     = "ds"    // id of the system datastore whose volume group this is
	TagImage  = "image" // image id, for a volume that is an image
	TagFSType = "fs"    // file system that the suite made on it
	TagFile   = "file"  // the image file that a disk was made of, as its cached image is named after it
	TagOp     = "op"    // id of the operation that made it
	TagSince  = "since" // when OpenNebula registered the VM or image that it is of, seconds since 1970
	// TagMigrating is on a volume that may be shared for a live migration (Migration).
	TagMigrating = "migrating"
	// TagSnapshot is the number of a snapshot, TagParent that of the snapshot that the disk
	// came from when it was taken.
	TagSnapshot = "snapshot"
	TagParent   = "parent"
	// TagClone is on a disk that is a snapshot of an image: the image's id.
	TagClone = "clone"
	TagWiper = "wiper" // host name of the node that took it into quarantine
	TagWiped = "wiped" // bytes from its beginning that are known to be wiped
	// TagReverting is on a disk whose content is being brought back to that of the snapshot with
	// this number: from the first block on until it is all there, it is of no use to anybody.
	TagReverting = "reverting"
	// TagUnzeroed is on a volume that was extended and whose new space, from this byte on, is not
	// known to be zero yet.
	TagUnzeroed = "unzeroed"
	// TagUnlinked accompanies TagUnzeroed if RESIZE removes the link disk.N before it extends the volume.
	// The value is the new size in bytes. Releases that kept the link did not set this tag.
	TagUnlinked = "unlinked"
)

// Tags is a set of LVM tags, in LVM's order (sorted).
type Tags []string

// NewTags makes a set.
func NewTags(tags ...string) Tags { return Tags(nil).With(tags...) }

// KeyTag makes KEY=VALUE of a number.
func KeyTag(key string, value int) string { return key + "=" + strconv.Itoa(value) }

// DiskTags are the tags that say whose disk a volume is.
func DiskTags(vm, disk, systemDS int) Tags {
	return NewTags(TagOurs, KeyTag(TagVM, vm), KeyTag(TagDisk, disk), KeyTag(TagDS, systemDS))
}

// Has says whether all of want are in the set.
func (t Tags) Has(want ...string) bool {
	for _, w := range want {
		if !slices.Contains(t, w) {
			return false
		}
	}
	return true
}

// Get finds the value of KEY=VALUE; "" if there is none.
func (t Tags) Get(key string) string {
	for _, tag := range t {
		if value, ok := strings.CutPrefix(tag, key+"="); ok {
			return value
		}
	}
	return ""
}

// HalfDone says whether the tags are those of a disk whose operation has not ended.
func (t Tags) HalfDone() bool {
	return t.Get(TagReverting) != "" || t.Get(TagUnzeroed) != "" || t.Has(TagReplacement)
}

// Of are the tags KEY=VALUE with one of keys.
func (t Tags) Of(keys ...string) Tags {
	return slices.DeleteFunc(slices.Clone(t), func(tag string) bool {
		key, _, found := strings.Cut(tag, "=")
		return !found || !slices.Contains(keys, key)
	})
}

// With is a new set with add in it.
func (t Tags) With(add ...string) Tags {
	out := append(slices.Clone(t), add...)
	slices.Sort(out)
	return slices.Compact(out)
}

// Without is a new set with del removed.
func (t Tags) Without(del ...string) Tags {
	return slices.DeleteFunc(slices.Clone(t), func(tag string) bool { return slices.Contains(del, tag) })
}

// Validate checks every tag against what LVM allows: 1 to 1024 of
// A-Z a-z 0-9 _ + . - / = ! : & #, not starting with a hyphen. ErrBadTag.
func (t Tags) Validate() error {
	for _, tag := range t {
		if tag == "" || len(tag) > 1024 || tag[0] == '-' {
			return fmt.Errorf("%w: %q", ErrBadTag, tag)
		}
		for _, r := range tag {
			ok := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("_+.-/=!:&#", r)
			if !ok {
				return fmt.Errorf("%w: %q has %q", ErrBadTag, tag, r)
			}
		}
	}
	return nil
}
