package audit

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/disks/steps"
	"one-clvm/opennebula"
)

// threeClusters is an OpenNebula with one host in each of the clusters 100, 101 and 102.
type threeClusters struct {
	site
	datastores []opennebula.Datastore
}

func (c *threeClusters) Datastores(context.Context) ([]opennebula.Datastore, error) {
	return c.datastores, nil
}

func (*threeClusters) Hosts(context.Context) ([]opennebula.Host, error) {
	return []opennebula.Host{{Name: "a", ClusterID: 100}, {Name: "b", ClusterID: 101}, {Name: "c", ClusterID: 102}}, nil
}

// The hosts of another cluster do not see the volume group. Their refusal must not make the audit incomplete.
func TestOnlyHostsThatUseTheVolumeGroupAreAsked(t *testing.T) {
	cfg, err := cxmrc.Parse(strings.NewReader("VG_NAME=vg-one\n"), "cxmrc", cxmrc.Driver)
	require.NoError(t, err)
	system := func(id int, vg string, clusters ...int) opennebula.Datastore {
		return opennebula.Datastore{ID: id, TMMAD: "clvm", Type: opennebula.DatastoreSystem, ClusterIDs: clusters, Template: map[string]string{"VG_NAME": vg}}
	}
	one, two := system(1, "vg-one", 100), system(2, "vg-two", 101)
	images := opennebula.Datastore{ID: 3, DSMAD: "clvm", TMMAD: "clvm", ClusterIDs: []int{100, 102}}
	moved := active
	moved.History = []opennebula.History{{Hostname: "c", DatastoreID: 1, ClusterID: 100}}
	for name, c := range map[string]struct {
		vg         string
		datastores []opennebula.Datastore
		vms        []opennebula.VM
		asked      []string
	}{
		"named VG":                         {"vg-two", []opennebula.Datastore{one, two}, nil, []string{"b"}},
		"VG of cxmrc":                      {"", []opennebula.Datastore{one, two, images}, nil, []string{"a"}},
		"VG with two system datastores":    {"", []opennebula.Datastore{one, system(2, "vg-one", 101)}, nil, []string{"a", "b"}},
		"VG with only an image datastore":  {"", []opennebula.Datastore{two, images}, nil, []string{"a", "c"}},
		"VG without a datastore":           {"vg-three", []opennebula.Datastore{one, two}, nil, []string{"a", "b", "c"}},
		"datastore without a cluster":      {"", []opennebula.Datastore{one, system(2, "vg-one")}, nil, []string{"a", "b", "c"}},
		"host changed cluster with its VM": {"", []opennebula.Datastore{one, two}, []opennebula.VM{moved}, []string{"a", "c"}},
	} {
		oned := &threeClusters{site{lists: [][]opennebula.VM{c.vms, c.vms}, tells: agent.Result{Audit: &agent.Audit{}}}, c.datastores}
		a := &Auditor{Executor: &steps.Executor{Config: cfg, Records: oned, Agents: oned}}
		s, err := a.Collect(t.Context(), Target{Datastore: opennebula.None, Group: c.vg})
		require.NoError(t, err, name)
		assert.Equal(t, c.asked, s.Nodes[0].Names, name) // All hosts report the same boot ID.
	}
}
