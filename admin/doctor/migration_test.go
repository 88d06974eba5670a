package doctor

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent/facts"
	"one-clvm/opennebula"
)

func TestMigrationAccess(t *testing.T) {
	v := healthy(t)
	check := func() []Finding {
		return slices.DeleteFunc(Run(v), func(f Finding) bool { return f.Check != "migration" })
	}
	assert.Empty(t, check(), "an older agent does not report the connections")

	v.Nodes[0].Facts.Migration = []facts.Reach{{Host: "node2"}, {Host: "node1", Error: "its own key is not authorized"}}
	v.Nodes[1].Facts.Migration = []facts.Reach{{Host: "node1"}}
	assert.Equal(t, []Finding{{Check: "migration", Severity: OK, Text: "2 connections between nodes reach libvirt"}}, check())

	v.Nodes[1].Facts.Migration[0].Error = "Permission denied (publickey)"
	found := check()
	require.Len(t, found, 1)
	assert.Equal(t, "node2", found[0].Node)
	assert.Equal(t, Fail, found[0].Severity)
	assert.Regexp(t, `^live migration to node1 .*Permission denied.*docs/cluster.md#ssh-for-live-migration$`, found[0].Text)

	v.Oned.Hosts[0].State = opennebula.HostDisabled
	assert.True(t, Clean(check()), "a host in maintenance is not a migration target")
}

func TestListPeers(t *testing.T) {
	v := healthy(t)
	v.Oned.Hosts = append(v.Oned.Hosts,
		opennebula.Host{Name: "offline", VMMAD: "rhcs", State: opennebula.HostOffline},
		opennebula.Host{Name: "other-cluster", VMMAD: "rhcs", ClusterID: 100},
		opennebula.Host{Name: "invalid name", VMMAD: "rhcs"},
		opennebula.Host{Name: "containers", VMMAD: "lxc"})
	assert.Equal(t, []string{"node2"}, v.listPeers("node1"))
	assert.Empty(t, v.listPeers("containers"))
	assert.Empty(t, v.listPeers("unregistered"))

	stock := opennebula.Datastore{ID: 5, TMMAD: "clvm", Type: opennebula.DatastoreSystem, Template: map[string]string{"VMM_DRIVER": "kvm"}}
	v.Oned.Datastores = append(v.Oned.Datastores, stock)
	assert.Equal(t, []string{"node2"}, v.listPeers("node1"), "one of two datastores uses the cluster driver")
	v.Oned.Datastores = []opennebula.Datastore{stock}
	assert.Empty(t, v.listPeers("node1"), "OpenNebula's own driver migrates all VMs")
	v.Oned.Hosts[0].VMMAD, v.Oned.Hosts[1].VMMAD = "rhcs", "rhcs"
	assert.Equal(t, []string{"node2"}, v.listPeers("node1"), "rhcs hosts ignore VMM_DRIVER")
}
