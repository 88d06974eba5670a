package doctor

// Checks are all checks, in the order in which they are told: what others build on first.
func Checks() []Check {
	return []Check{
		{"oned", "oned answers.", onedAnswers, nobody},
		{"oned.conf", "oned knows the drivers, and how they work.", onedConf, oned},
		{"images", "oned has images in the form that their disks are made of.", images, oned},
		{"scheduler", "The scheduler selects only system datastores that support a VM's images.", checkScheduler, oned},
		{"host hook", "The cluster alone recovers VMs: a hook of OpenNebula for lost hosts would start them a second time.", hostHooks, nodes | oned},
		{"ssh", "The front-end reaches every node's agent.", reachable, nobody},
		{"sudo", "oneadmin may start the agent, the VMM driver's end and the hook's question as root, and nothing else.", onEach(sudoRule), nodes},
		{"version", "Front-end and nodes have one version of the suite.", versions, nodes},
		{"clock", "Clocks agree.", clocks, nodes},
		{"agent.conf", "The nodes allow what the front-end asks for.", onEach(agentConfs), nodes},
		{"programs", "What the suite calls is installed.", programs, nodes},
		{"host name", "OpenNebula and the cluster call a node the same.", requiring(aCluster, onEach(names)), nodes},
		{"volume group", "Every node sees the volume groups, and they are shared by a lock manager.", groupsVisible, nodes},
		{"lock manager", "The lock manager and its lock space are up on every node.", requiring(aLockManager, onEach(lockManagers)), nodes},
		{"quorum", "The cluster has a quorum, and all nodes are in it.", requiring(aCluster, onEach(quorum)), nodes},
		{"members", "corosync, dlm and the stack agree on who is in the cluster.", requiring(aCluster, onEach(members)), nodes},
		{"fencing", "A lost node is switched off before others take its disks.", requiring(aCluster, fencing), nodes},
		{"metadata", "The metadata area of a volume group has room.", requiring(realLVM, metadata), nodes},
		{"free space", "The volume groups have room for new disks.", requiring(realLVM, freeSpace), nodes},
		{"guests", "No node looks for physical volumes inside guests' disks.", requiring(realLVM, guests), nodes},
		{"active", "Disks are active only where their VM is.", requiring(realLVM, stale), nodes},
		{"device owner", "Devices of disks belong to the user that VMs run as.", requiring(realLVM, owners), nodes},
		{"udev", "The rules that give devices to that user, and keep udev out of guests' disks, are installed.", requiring(realLVM, onEach(udevRules)), nodes},
		{"disks", "All paths to the SAN run, and no zeroes are sent over it for new disks.", requiring(realLVM, disks), nodes},
		{"time budget", "Paths to the SAN fail before a lock manager's leases do.", requiring(realLVM, budget), nodes},
		{"home", "The system datastore is mounted on every node, and has space.", sharedHomes, nodes | oned},
		{"GFS2", "Every mounted GFS2 is healthy, and fits the cluster.", requiring(aGFS2, onEach(sharedFileSystems)), nodes},
		{"links", "A link in a VM's home leads to the VM's own volume.", links, nodes},
		{"libvirt", "libvirt runs VMs as that user, and leaves devices alone.", requiring(aLibvirt, libvirt), nodes},
		{"migration", "Each node reaches the libvirt of the other nodes, for live migration.", checkMigration, nodes | oned},
		{"memory", "All VMs have room with one node gone.", memory, nodes | oned},
		{"hook ssh", "Nodes reach the front-end, to tell of failovers.", requiring(aHook, onEach(hookSSH)), nodes},
	}
}
