// Package profile names the kinds of cluster that the lab knows. The nodes and the
// program that starts them agree on it.
package profile

import "fmt"

// Profile is a kind of cluster.
type Profile struct {
	// Name is what people type.
	Name string
	// About is one line for people.
	About string
	// Nodes is the number of nodes: node1, node2, …
	Nodes int
	// LockManager is that of the volume group: LockDLM, LockSanlock or LockNone.
	LockManager string
	// SharedHome: the system datastore is a GFS2 that all nodes have mounted. Without,
	// it is a directory of each node.
	SharedHome bool
	// Pacemaker: VMs are services of it, and libvirt runs them.
	Pacemaker bool
	// OpenNebula: the nodes have what its own package for nodes brings, reach this machine's loopback,
	// where a front-end may be, as 10.0.2.2, and have nothing of the suite yet.
	OpenNebula bool
	// Bare has what an administrator begins with: packages and systemd, no cluster, and nothing on
	// the SAN, nor of the suite. A node keeps its files when it is off.
	Bare bool
}

// Trees are the directories of test/lab/image/files that a node of the profile gets, the later
// over the earlier ones.
func (p Profile) Trees() []string {
	trees := []string{"common"}
	if !p.Bare {
		trees = append(trees, "daemons")
	}
	if p.LockManager == LockDLM {
		trees = append(trees, "dlm")
	}
	if p.Pacemaker {
		trees = append(trees, "pacemaker")
	}
	if p.StartsLibvirt() {
		trees = append(trees, "libvirt")
	}
	if p.OpenNebula && !p.Bare {
		trees = append(trees, "opennebula")
	}
	return append(trees, p.Name)
}

// StartsLibvirt reports whether the lab configures and starts libvirtd on the nodes.
func (p Profile) StartsLibvirt() bool { return p.Pacemaker || p.OpenNebula && !p.Bare }

// Lock managers of volume groups, as LVM calls them.
const (
	LockNone    = "none"
	LockDLM     = "dlm"
	LockSanlock = "sanlock"
)

// The profiles.
var (
	// Single is one node with a local volume group: the fastest.
	Single = Profile{Name: "single", Nodes: 1, LockManager: LockNone,
		About: "one node, plain LVM"}
	// Cluster is the usual installation.
	Cluster = Profile{Name: "cluster", Nodes: 2, LockManager: LockDLM, SharedHome: true,
		About: "two nodes, corosync, dlm with fencing, lvmlockd, GFS2 system datastore"}
	// Sanlock locks through leases on the SAN. GFS2 needs dlm, so there is none.
	Sanlock = Profile{Name: "sanlock", Nodes: 2, LockManager: LockSanlock,
		About: "two nodes, lvmlockd with sanlock and a watchdog, local homes"}
	// Legacy has no lock manager: one front-end is the only writer.
	Legacy = Profile{Name: "legacy", Nodes: 2, LockManager: LockNone,
		About: "two nodes, one volume group without a lock manager, local homes"}
	// HA has VMs.
	HA = Profile{Name: "ha", Nodes: 2, LockManager: LockDLM, SharedHome: true, Pacemaker: true,
		About: "as cluster, with Pacemaker, fencing, and libvirt with nested VMs"}
	// HASingle is the cluster of one node: its VMs are started again in place.
	HASingle = Profile{Name: "ha-single", Nodes: 1, LockManager: LockDLM, SharedHome: true, Pacemaker: true,
		About: "the same with one node"}
	// Hosts are for a front-end with a real oned, which leads VMs on them.
	Hosts = Profile{Name: "hosts", Nodes: 2, LockManager: LockDLM, SharedHome: true, Pacemaker: true, OpenNebula: true,
		About: "as ha, for an OpenNebula on this machine, without the suite"}
	// KVMHost is a host for OpenNebula's own LVM drivers.
	KVMHost = Profile{Name: "kvm-host", Nodes: 1, LockManager: LockNone, OpenNebula: true,
		About: "one node with libvirt and plain LVM, for an OpenNebula on this machine"}
	// Debian is for the playbook and the manual's example.
	Debian = Profile{Name: "debian", Nodes: 3, LockManager: LockNone, Bare: true, OpenNebula: true,
		About: "three nodes as Debian installs them, with systemd, pcs and libvirt, and an empty SAN"}
)

// All are the profiles in the order of the manual.
func All() []Profile {
	return []Profile{Single, Cluster, Sanlock, Legacy, HA, HASingle, Hosts, KVMHost, Debian}
}

// Named is the profile of that name.
func Named(name string) (Profile, error) {
	var names []string
	for _, p := range All() {
		if p.Name == name {
			return p, nil
		}
		names = append(names, p.Name)
	}
	return Profile{}, fmt.Errorf("no profile %q; there are %v", name, names)
}
