//go:build oned

package oned

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/lab/labtest"
	"one-clvm/test/lab/profile"
)

// deployment is an installation that one-deploy has made. Its Nodes are the two hosts.
type deployment struct {
	*site
	lab   labtest.Cluster // all machines
	spare *cluster.Node   // an optional third machine, which is prepared like a host and then paused
}

// startOneDeploy returns an installation in the state in which one-deploy leaves it: OpenNebula in the directories of
// its packages, and bare nodes that are registered as kvm hosts. No machine has one-clvm. Root has no SSH login
// anywhere. The only private keys are oneadmin's and Ansible's, both on the front-end. The lab has two machines, or
// three with the spare machine.
func startOneDeploy(t *testing.T, machines int) *deployment {
	t.Helper()
	bare := profile.Debian
	bare.Nodes = machines
	lab := labtest.StartBusy(t, bare)
	hosts := *lab.Cluster
	hosts.Nodes = lab.Nodes[:2]
	s := &deployment{site: newSite(t, labtest.Cluster{Cluster: &hosts}), lab: lab}
	s.step("OpenNebula on the front-end", func() {
		s.usePackagedLayout()
		s.tuneOned()
		s.slowDownProbes()
		s.setUpFrontEndSSH()
		s.startOned()
		s.installSystemctl()
		s.root("systemctl restart opennebula")
	})
	s.step("OpenNebula on the nodes", func() {
		for _, n := range lab.Nodes {
			s.prepareKVMNode(n)
		}
		if machines > len(hosts.Nodes) {
			s.spare = lab.Nodes[2]
			require.NoError(s, s.spare.Pause()) // An idle node would take CPU time from the hosts.
		}
		s.hostsAre("kvm", "kvm")
		s.creates("onevnet create %s", s.file("service.txt", serviceNetwork))
		s.hostsAnswer()
	})
	return s
}

const serviceNetwork = `NAME   = "service"
VN_MAD = "bridge"
BRIDGE = "br0"
AR     = [ TYPE = "IP4", IP = "192.0.2.100", SIZE = 10 ]
`

// usePackagedLayout mounts an installation at ONE_LOCATION in the directories of OpenNebula's packages, which the
// playbook requires.
func (s *site) usePackagedLayout() {
	if s.location == "" {
		return
	}
	for from, to := range map[string]string{"etc": "/etc/one", "lib": "/usr/lib/one", "share": "/usr/share/one", "var": oneadminHome} {
		s.root("mkdir -p %s", to)
		s.root("mount --bind %s/%s %s", s.location, from, to)
	}
	s.root("cp -a %s/. /usr/bin", s.programs)
	s.root("install -d -o oneadmin -g oneadmin /var/log/one")
	require.NoError(s, os.Unsetenv("ONE_LOCATION"))
	var err error
	s.installation, err = findInstallation()
	require.NoError(s, err)
}

const (
	ansibleUser = "admin"
	ansibleKey  = "/etc/ssh/ansible.key"
	sshAgent    = "/run/one/ssh-agent.sock"
)

// setUpFrontEndSSH creates the keys of oneadmin and Ansible, and starts sshd and oneadmin's SSH agent.
func (s *deployment) setUpFrontEndSSH() {
	s.knowsItself()
	s.root("install -d -m 700 -o oneadmin -g oneadmin /run/one /run/one/ssh-socks")
	s.root("install -m 600 -o oneadmin -g oneadmin /usr/share/one/ssh/config %s/.ssh/config", oneadminHome)
	s.admin("ssh-agent -a %s", sshAgent)
	s.admin("env SSH_AUTH_SOCK=%s ssh-add", sshAgent)
	s.typed(run.Cmd{Path: "ssh-keygen", Args: []string{"-q", "-t", "ed25519", "-N", "", "-f", ansibleKey}})
	hostKey, err := s.Image().HostKey()
	require.NoError(s, err)
	s.edit("/etc/ssh/ssh_known_hosts", `\z`, "node1,node2,node3 "+hostKey)
	s.routeSSHToNodes()
}

// routeSSHToNodes configures the ports of the nodes' SSH servers. A node gets a new port at each boot.
func (s *deployment) routeSSHToNodes() {
	config, err := os.ReadFile(s.SSHConfig())
	require.NoError(s, err)
	s.file("/etc/ssh/ssh_config.d/lab.conf", strings.Join(nodeBlocks.FindAllString(string(config), -1), "")+
		"Match user "+ansibleUser+"\n  IdentityFile "+ansibleKey+"\n")
}

// systemctl stands in for systemd, which does not run in the test's namespaces. It restarts oned with the environment
// of opennebula.service, and returns when oned answers, as that unit's Type=notify does. Other units are only enabled.
const systemctl = `#!/bin/sh -e
[ "$*" = "restart opennebula" ] || SYSTEMD_OFFLINE=1 exec /usr/bin/systemctl "$@"
start-stop-daemon --stop --oknodo --pidfile %[1]s --user oneadmin --remove-pidfile --retry TERM/120
env -i HOME=%[2]s USER=oneadmin PATH=/usr/lib/one/sh/override:%[3]s SSH_AUTH_SOCK=%[4]s \
	start-stop-daemon --start --background --make-pidfile --pidfile %[1]s --chuid oneadmin --chdir %[2]s --exec /usr/bin/oned -- -f
timeout 300 sh -c 'until ss -Hltn sport 2633 | grep -q .; do sleep 1; done'
`

func (s *site) installSystemctl() {
	s.root("chmod 755 %s", s.file("/usr/local/bin/systemctl", fmt.Sprintf(systemctl, onedPIDFile, oneadminHome, run.Path, sshAgent)))
}

// kvmNodeScript applies what the package opennebula-node-kvm and one-deploy apply to a node, and removes the lab's own
// SSH keys. Its arguments are the public keys of oneadmin and Ansible.
const kvmNodeScript = `
printf 'user = "oneadmin"\ngroup = "oneadmin"\ndynamic_ownership = 0\n' >> /etc/libvirt/qemu.conf
printf 'auth_unix_ro = "none"\nauth_unix_rw = "none"\n' >> /etc/libvirt/libvirtd.conf
usermod --append --groups libvirt,kvm oneadmin
echo 'oneadmin ALL=(ALL:ALL) NOPASSWD: /usr/sbin/ip, /usr/sbin/iptables, /usr/sbin/ip6tables, /usr/sbin/ipset, /usr/sbin/bridge' > /etc/sudoers.d/opennebula-node-kvm
install -D -m 644 /dev/null ` + rubyPaths + `
systemctl try-restart libvirtd

rm -r /root/.ssh /var/lib/one/.ssh/id_ed25519 /etc/ssh/ssh_known_hosts
echo "$1" > /var/lib/one/.ssh/authorized_keys
useradd --create-home --password '*' ` + ansibleUser + `
echo "$2" | install -D -m 644 /dev/stdin /home/` + ansibleUser + `/.ssh/authorized_keys
echo '` + ansibleUser + ` ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/ansible
echo '10.0.2.2 fe.example.com fe' >> /etc/hosts
`

// emulatedHardwareScript gives the LUN the name that multipathd would, and gives pcs the time that an emulated
// CPU needs. "pcs cluster setup" has no option for its timeout. Without a user manager for each SSH login, the
// drivers' connections are faster.
const emulatedHardwareScript = `
echo 'KERNEL=="sda", SYMLINK+="mapper/san"' > /etc/udev/rules.d/62-multipath.rules
udevadm control --reload
systemctl mask user@.service
udevadm trigger --settle ` + cluster.GroupDevice + `
sed -i 's/^default_request_timeout = 60$/default_request_timeout = 600/' /usr/lib/python3/dist-packages/pcs/settings.py
`

func (s *site) prepareKVMNode(n *cluster.Node) {
	s.Helper()
	s.Output(s.T, n, "sh", "-ec", kvmNodeScript+emulatedHardwareScript, "sh",
		s.root("cat %s/.ssh/id_ed25519.pub", oneadminHome), s.root("cat %s.pub", ansibleKey))
}
