package onedconf

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/opennebula"
)

// installation holds datastores by their position, which is also their ID.
type installation []opennebula.Datastore

func (all *installation) add(kind opennebula.DatastoreType, tm string, cluster int, template map[string]string) {
	ds := opennebula.Datastore{ID: len(*all), Type: kind, TMMAD: tm, ClusterIDs: []int{cluster}, Template: map[string]string{}}
	maps.Copy(ds.Template, template)
	*all = append(*all, ds)
}

// setUp applies the changes of setup, checks that a second run changes nothing, and returns the lists by datastore.
func (all *installation) setUp(t *testing.T, version string) map[int]string {
	t.Helper()
	w := Wiring{Release: release(t, version)}
	for _, ds := range w.Datastores(*all, opennebula.Files{}) {
		for _, a := range ds.Missing {
			(*all)[ds.ID].Template[a.Name] = a.Value
		}
	}
	require.Empty(t, w.Datastores(*all, opennebula.Files{}))
	lists := map[int]string{}
	for _, ds := range *all {
		if list := ds.Template["COMPATIBLE_SYS_DS"]; list != "" {
			lists[ds.ID] = list
		}
	}
	return lists
}

// newInstallation returns the datastores 0 to 2 of a new OpenNebula, our system datastore 3 and our image datastore 4.
func newInstallation() installation {
	var all installation
	all.add(opennebula.DatastoreSystem, "local", 0, nil)
	all.add(opennebula.DatastoreImage, "local", 0, nil)
	all.add(opennebula.DatastoreFile, "ssh", 0, nil)
	all.add(opennebula.DatastoreSystem, "clvm", 0, nil)
	all.add(opennebula.DatastoreImage, "clvm", 0, nil)
	return all
}

func TestCompatibleListsFollowTheSystemDatastores(t *testing.T) {
	all := newInstallation()
	assert.Empty(t, all.setUp(t, "5.6.2"), "oned accepts every system datastore")
	assert.Equal(t, map[int]string{1: "0, -1", 4: "3, -1"}, all.setUp(t, "7.4.0"))

	all.add(opennebula.DatastoreSystem, "clvm", 100, nil)
	all.add(opennebula.DatastoreSystem, "ssh", 0, nil)
	all.add(opennebula.DatastoreImage, "ceph", 0, map[string]string{"CLONE_TARGET_SSH": "SYSTEM", "LN_TARGET_SSH": "SYSTEM", "DISK_TYPE_SSH": "FILE"})
	all.add(opennebula.DatastoreImage, "dev", 0, nil)     // No system datastore is accepted.
	all.add(opennebula.DatastoreImage, "local", 101, nil) // The cluster does not use one-clvm.
	all.add(opennebula.DatastoreSystem, "ssh", 101, nil)
	all[4].Template["COMPATIBLE_SYS_DS"] = "3" // as saved by a form that drops the placeholder
	assert.Equal(t, map[int]string{1: "0, -1", 4: "3, 5, -1", 7: "6, 10, -1"}, all.setUp(t, "7.4.0"))

	all = all[:3]
	assert.Empty(t, all.setUp(t, "7.4.0"), "the list is removed with the last datastore of one-clvm")
}

func TestCustomCompatibleListIsKept(t *testing.T) {
	all := newInstallation()
	all[1].Template["COMPATIBLE_SYS_DS"] = "0"
	all.add(opennebula.DatastoreSystem, "clvm", 0, nil)
	assert.Equal(t, map[int]string{1: "0", 4: "3, 5, -1"}, all.setUp(t, "7.4.0"))

	all[4].Template["COMPATIBLE_SYS_DS"] = "5, -1"
	all.add(opennebula.DatastoreSystem, "local", 0, nil)
	assert.Equal(t, map[int]string{1: "0", 4: "5, -1"}, all.setUp(t, "7.4.0"))

	delete(all[1].Template, "COMPATIBLE_SYS_DS")
	assert.Equal(t, "0, 6, -1", all.setUp(t, "7.4.0")[1])
}

func FuzzParseIDs(f *testing.F) {
	for _, seed := range []string{"", "0, 100, -1", "7,7,x,,+3", "99999999999999999999"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, list string) {
		ids := parseIDs(list)
		assert.Equal(t, ids, parseIDs(FormatCompatible(ids)))
	})
}
