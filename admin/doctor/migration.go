package doctor

import (
	"slices"
	"strings"

	"one-clvm/agent/facts"
	"one-clvm/opennebula"
)

// listPeers returns the hosts to which OpenNebula can migrate a node's VMs with vmm-rhcs. OpenNebula's own
// driver does not use MIGRATION_URI.
func (v *View) listPeers(node string) []string {
	self := v.host(node)
	if !v.usesClusterDriver(self) {
		return nil
	}
	var peers []string
	for _, h := range v.Oned.Hosts {
		if h.Name != node && h.ClusterID == self.ClusterID && v.usesClusterDriver(h) && !h.SetAside() && opennebula.CheckHost(h.Name) == nil {
			peers = append(peers, h.Name)
		}
	}
	return peers
}

// checkMigration reports the nodes that cannot connect to the libvirt of another node.
func checkMigration(j *judge) {
	tested := 0
	j.each(func(n Node, f *facts.Facts) {
		if !j.usesClusterDriver(j.host(n.Name)) {
			return
		}
		var unreachable []facts.Reach
		for _, r := range f.Migration {
			if target := j.host(r.Host); r.Host == n.Name || target.SetAside() {
				continue
			}
			tested++
			if r.Error != "" {
				unreachable = append(unreachable, r)
			}
		}
		if len(unreachable) == 0 {
			return
		}
		slices.SortFunc(unreachable, func(a, b facts.Reach) int { return strings.Compare(a.Host, b.Host) })
		var names []string
		for _, r := range unreachable {
			names = append(names, r.Host)
		}
		j.fail(n.Name, nil, "live migration to %s cannot work: %s. If libvirt is running on the destination, run the playbook again or follow docs/cluster.md#ssh-for-live-migration",
			strings.Join(names, ", "), unreachable[0].Error)
	})
	if tested == 0 {
		j.absent = "node reported a migration target"
	}
	j.ok("%d connections between nodes reach libvirt", tested)
}
