package onedconf

import (
	"slices"
	"strconv"
	"strings"

	"one-clvm/opennebula"
)

const (
	// CompatibleAttribute of an image datastore lists the system datastores that the scheduler may select for a VM
	// that uses one of its images. Without the list, the scheduler can select a system datastore that oned then refuses.
	CompatibleAttribute = "COMPATIBLE_SYS_DS"
	// managedAttribute is a copy of the list that setup wrote. A list that differs from it is the administrator's.
	managedAttribute = "CLVM_COMPATIBLE_SYS_DS"
	// placeholderID ends every list that setup writes and matches no datastore. oned refuses to migrate a VM whose
	// image datastores have no listed ID in common, which happens when a user attaches an image of another driver.
	placeholderID = "-1"
)

// Compatibility relates an image datastore to the system datastores.
type Compatibility struct {
	opennebula.Datastore
	// Accepted are the system datastores, in any cluster, in which oned deploys VMs with these images.
	Accepted []int
	// Refused are the other system datastores of its clusters, if they or the image datastore use one-clvm.
	Refused []int
}

// ListCompatibility returns the Compatibility of each image datastore. It returns nil before OpenNebula 5.8, whose
// oned accepts every system datastore.
func (w Wiring) ListCompatibility(all []opennebula.Datastore) []Compatibility {
	if !w.Release.AtLeast(5, 8, 0) {
		return nil
	}
	var list []Compatibility
	for _, images := range all {
		if images.Type != opennebula.DatastoreImage {
			continue
		}
		c := Compatibility{Datastore: images}
		for _, system := range all {
			switch {
			case !system.IsSystem():
			case supportsTransferMode(images, system.TMMAD):
				c.Accepted = append(c.Accepted, system.ID)
			case shareCluster(images, system) && (images.TMMAD == StorageDriver || system.TMMAD == StorageDriver):
				c.Refused = append(c.Refused, system.ID)
			}
		}
		slices.Sort(c.Accepted)
		list = append(list, c)
	}
	return list
}

// supportsTransferMode reports whether oned deploys a VM with these images in a system datastore whose TM_MAD is
// mode. It follows VirtualMachineDisks::check_tm_mad.
func supportsTransferMode(images opennebula.Datastore, mode string) bool {
	suffix := "_" + strings.ToUpper(mode)
	return strings.EqualFold(images.TMMAD, mode) ||
		images.Template["CLONE_TARGET"+suffix] != "" && images.Template["LN_TARGET"+suffix] != "" && images.Template["DISK_TYPE"+suffix] != ""
}

func shareCluster(a, b opennebula.Datastore) bool {
	return slices.ContainsFunc(a.ClusterIDs, func(id int) bool { return slices.Contains(b.ClusterIDs, id) })
}

// Listed returns the sorted IDs in the datastore's COMPATIBLE_SYS_DS.
func (c Compatibility) Listed() []int { return parseIDs(c.Template[CompatibleAttribute]) }

// IsCustom reports whether the administrator has set or edited COMPATIBLE_SYS_DS.
func (c Compatibility) IsCustom() bool {
	listed := c.Listed()
	return len(listed) > 0 && !slices.Equal(listed, parseIDs(c.Template[managedAttribute]))
}

// Missing returns the attributes that setup must write. A custom list is left alone. The list is removed if nothing
// is refused, so that new system datastores are used without another setup. It is also removed if nothing is accepted,
// because the images can then be used only by VMs that override the check with TM_MAD_SYSTEM.
func (c Compatibility) Missing() []opennebula.Attribute {
	if c.IsCustom() {
		return nil
	}
	want := ""
	if len(c.Refused) > 0 && len(c.Accepted) > 0 {
		want = FormatCompatible(c.Accepted)
	}
	squeeze := func(list string) string { return strings.ReplaceAll(list, " ", "") } // Sunstone saves the list without spaces.
	if squeeze(c.Template[CompatibleAttribute]) == squeeze(want) || want == "" && c.Template[managedAttribute] == "" {
		return nil
	}
	return []opennebula.Attribute{{Name: CompatibleAttribute, Value: want}, {Name: managedAttribute, Value: want}}
}

// FormatCompatible returns the value of COMPATIBLE_SYS_DS for these system datastores. Sunstone's form needs the
// space after each comma.
func FormatCompatible(ids []int) string {
	var words []string
	for _, id := range ids {
		words = append(words, strconv.Itoa(id))
	}
	return strings.Join(append(words, placeholderID), ", ")
}

// parseIDs returns the sorted datastore IDs in a comma-separated list. Like oned, it ignores other words.
func parseIDs(list string) []int {
	var ids []int
	for word := range strings.SplitSeq(list, ",") {
		if id, err := strconv.Atoi(strings.TrimSpace(word)); err == nil && id >= 0 {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
