//go:build oned

package oned

// withoutCluster is a smaller life: that of a VM on hosts with OpenNebula's own driver beside our
// transfer manager.
func (s *site) withoutCluster() {
	one, two := s.Nodes[0], s.Nodes[1]
	for _, n := range s.Nodes {
		s.admin("onehost delete %s", n.Name)
	}
	s.hostsAre("kvm", "kvm")
	s.admin("onedatastore update san %s --append", s.file("stock.txt", "VMM_DRIVER = kvm\n"))
	s.hostsAnswer()
	template := `NAME    = "plain"
CPU     = 0.1
MEMORY  = 32
DISK    = [ IMAGE = "guest" ]
OS      = [ MACHINE = "pc" ]
CONTEXT = [ NETWORK = "YES" ]
`
	if s.can("say that volatile disks are block devices") { // else QEMU 6 and newer do not start them
		template += `DISK    = [ TYPE = "swap", SIZE = 8, DEV_PREFIX = "vd" ]
DISK    = [ TYPE = "fs", FORMAT = "raw", SIZE = 8, DEV_PREFIX = "vd" ]
`
	}
	plain := &vm{site: s, id: s.creates("onevm create --hold %s", s.file("plain.txt", template))}
	s.admin("onevm deploy plain node1 san")
	plain.begins(one)
	s.admin("onevm migrate --live plain node2")
	plain.goesOn(two)
	s.admin("onevm poweroff plain")
	plain.is("POWEROFF")
	s.admin("onevm resume plain")
	plain.begins(two)
	s.admin("onevm terminate plain")
	plain.ends()
}
