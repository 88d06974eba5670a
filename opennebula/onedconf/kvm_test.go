package onedconf

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/opennebula"
)

func TestRouteAndRestoreStockDriver(t *testing.T) {
	const conf = "VM_MAD = [\n    NAME = \"kvm\",\n    ARGUMENTS = \"%s\",\n    TYPE = \"kvm\"\n]\nVM_MAD = [ NAME = \"qemu\", ARGUMENTS = \"-t 15 -r 0 kvm\" ]\n"
	w := Wiring{Release: opennebula.Version{Major: 7, Minor: 4}, KVMHosts: true}
	for stock, routed := range map[string]string{
		"-t 15 -r 0 kvm -p":                     "-l migrate=migrate_frontend -t 15 -r 0 one-clvm -p",
		"-t 15 -r 0 kvm":                        "-l migrate=migrate_frontend -t 15 -r 0 one-clvm",
		"-t 15 -l migrate=migrate_local kvm -p": "-t 15 -l migrate=migrate_local one-clvm -p",
		"-t 15 -l save,restore kvm":             "",
		"-t 15 --local=deploy kvm":              "",
		"-t 15 kvm-custom":                      "",
	} {
		file, err := Parse(fmt.Sprintf(conf, stock))
		require.NoError(t, err)
		assert.False(t, IsRouted(file.Config()), stock)
		assert.Equal(t, routed != "", CanRoute(file.Config()), stock)
		assert.Empty(t, Wiring{Release: opennebula.Version{Major: 5, Minor: 12}, KVMHosts: true}.findRoutingGaps(file.Config()), stock)
		gaps := w.findRoutingGaps(file.Config())
		if routed == "" {
			assert.Empty(t, gaps, stock)
			continue
		}
		require.Len(t, gaps, 1, stock)
		file, err = gaps[0].edit(file)
		require.NoError(t, err)
		assert.Equal(t, fmt.Sprintf(conf, routed), file.String())
		assert.True(t, IsRouted(file.Config()), stock)
		assert.Empty(t, w.findRoutingGaps(file.Config()), stock)

		file, err = RestoreStockDriver(file)
		require.NoError(t, err)
		assert.Equal(t, fmt.Sprintf(conf, stock), file.String())
	}
}

func TestFindStockDatastores(t *testing.T) {
	system := func(id int, tm string, template map[string]string, clusters ...int) opennebula.Datastore {
		return opennebula.Datastore{ID: id, Type: opennebula.DatastoreSystem, TMMAD: tm, Template: template, ClusterIDs: clusters}
	}
	found := FindStockDatastores([]opennebula.Datastore{
		system(100, "clvm", nil, 1),
		system(101, "clvm", nil, 1, 2),
		system(102, "clvm", map[string]string{"VMM_DRIVER": "rhcs"}, 1),
		system(103, "local", nil, 1),
		system(104, "clvm", nil, 3),
		{ID: 105, TMMAD: "clvm", ClusterIDs: []int{1}},
	}, []opennebula.Host{{VMMAD: "kvm", ClusterID: 1}, {VMMAD: "rhcs", ClusterID: 2}})
	require.Len(t, found, 1)
	assert.Equal(t, 100, found[0].ID)
	assert.Equal(t, []opennebula.Attribute{{Name: "VMM_DRIVER", Value: "kvm"}}, found[0].Missing)
}
