package onedconf

import (
	"slices"
	"strings"

	"one-clvm/opennebula"
)

// Datastore is one whose template lacks attributes.
type Datastore struct {
	opennebula.Datastore
	Missing []opennebula.Attribute
}

// Datastores returns the updates that the datastores need: those of DriverAttributes, then those of COMPATIBLE_SYS_DS.
// A datastore can have one update of each kind.
func (w Wiring) Datastores(all []opennebula.Datastore, files opennebula.Files) []Datastore {
	updates := w.DriverAttributes(all, files)
	for _, c := range w.ListCompatibility(all) {
		if missing := c.Missing(); len(missing) > 0 {
			updates = append(updates, Datastore{c.Datastore, missing})
		}
	}
	return updates
}

// DriverAttributes returns the datastores that lack attributes which the transfer manager needs. It returns nil until a
// datastore uses one-clvm, because oned refuses a transfer manager that it was not started with.
func (w Wiring) DriverAttributes(all []opennebula.Datastore, files opennebula.Files) []Datastore {
	if !slices.ContainsFunc(all, func(ds opennebula.Datastore) bool { return ds.TMMAD == StorageDriver }) {
		return nil
	}
	var lacking []Datastore
	for _, ds := range all {
		if missing := w.attributesOf(files.Datastore(ds)); len(missing) > 0 {
			lacking = append(lacking, Datastore{ds, missing})
		}
	}
	return lacking
}

// attributesOf returns the attributes that a datastore's template lacks or has with another value.
//
// TM_MAD_CONF cannot supply these attributes. It has one value of LN_TARGET, CLONE_TARGET and PERSISTENT_SNAPSHOTS for
// all datastores, and oned reads the DISK_TYPE of volatile disks only from the system datastore's template. A file
// datastore with the driver local also needs a change, because that driver silently fails to copy kernels
// (src/tm_mad/local/clone, 7.0 to 7.4).
func (w Wiring) attributesOf(ds opennebula.Datastore) []opennebula.Attribute {
	var all []opennebula.Attribute
	switch {
	case ds.Type == opennebula.DatastoreFile && ds.TMMAD == "local":
		return []opennebula.Attribute{{Name: "TM_MAD", Value: StorageDriver}}
	case ds.TMMAD != StorageDriver:
	case ds.Type == opennebula.DatastoreSystem && w.Release.AtLeast(6, 4, 1): // before, oned refuses it
		all = []opennebula.Attribute{{Name: "DISK_TYPE", Value: "BLOCK"}}
	case ds.Type == opennebula.DatastoreImage && w.since([2]int{4, 4}):
		lent, copied, snapshots := "SYSTEM", "SYSTEM", "NO" // image files are copied into the system datastore's group
		if ds.DSMAD == StorageDriver {
			lent, copied, snapshots = "NONE", "SELF", "YES"
		}
		all = []opennebula.Attribute{{Name: "LN_TARGET", Value: lent}, {Name: "CLONE_TARGET", Value: copied}, {Name: "DISK_TYPE", Value: "BLOCK"}}
		if w.since([2]int{7, 0}) {
			all = append(all, opennebula.Attribute{Name: "PERSISTENT_SNAPSHOTS", Value: snapshots})
		}
	}
	return slices.DeleteFunc(all, func(a opennebula.Attribute) bool { return strings.EqualFold(ds.Template[a.Name], a.Value) })
}
