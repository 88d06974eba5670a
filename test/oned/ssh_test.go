//go:build oned

package oned

import (
	"net"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"one-clvm/internal/run"
)

// The front-end is called as Debian writes /etc/hosts: its canonical name has a domain.
const (
	frontEnd = "fe"
	hosts    = "127.0.0.1 localhost\n127.0.1.1 fe.example.com fe\n"
)

// nodeBlocks are those of the lab's ssh_config that say where the nodes are.
var nodeBlocks = regexp.MustCompile(`(?m)^Host node.*\n(?:  .*\n)+`)

// knowEachOther is what OpenNebula's installation asks for: oneadmin of all machines reaches each by
// ssh. The nodes reach this machine's loopback.
func (s *site) knowEachOther() {
	s.isCalled()
	config, err := os.ReadFile(s.SSHConfig())
	require.NoError(s, err)
	s.file("/etc/ssh/ssh_config.d/lab.conf", strings.Join(nodeBlocks.FindAllString(string(config), -1), ""))
	hostKey, err := s.Image().HostKey()
	require.NoError(s, err)
	known := "fe,fe.example.com,node1,node2 " + hostKey
	s.file("/etc/ssh/ssh_known_hosts", known)
	for _, path := range []string{"/etc/ssh/ssh_host_ed25519_key", oneadminHome + "/.ssh/authorized_keys", oneadminHome + "/.ssh/id_ed25519"} {
		require.NoError(s, os.MkdirAll(oneadminHome+"/.ssh", 0o700))
		require.NoError(s, os.WriteFile(path, []byte(s.Output(s.T, s.Nodes[0], "cat", path)), 0o600))
		require.NoError(s, os.Chmod(path, 0o600))
	}
	s.root("chown -R oneadmin:oneadmin %s/.ssh", oneadminHome)
	for _, n := range s.Nodes {
		require.NoError(s, n.Put(s.Context(), "/etc/ssh/ssh_known_hosts", strings.NewReader(known), 0o644, 0))
	}
	s.startSSH()
	for _, n := range s.Nodes {
		s.admin("ssh %s ssh %s true", n.Name, frontEnd)
		for _, other := range s.Nodes {
			s.admin("ssh %s ssh %s true", n.Name, other.Name)
		}
	}
}

// isCalled gives this machine its name.
func (s *site) isCalled() {
	s.Helper()
	require.NoError(s, unix.Sethostname([]byte(frontEnd)))
	s.file("/etc/hostname", frontEnd+"\n")
	s.file("/etc/hosts", hosts)
}

func (s *site) startSSH() {
	s.Helper()
	s.daemon(run.Cmd{Path: "/usr/sbin/sshd", Args: []string{"-D", "-E", "/var/log/sshd.log"}})
	s.await("sshd listens", time.Minute, func() bool {
		c, err := net.Dial("tcp", "127.0.0.1:22")
		return err == nil && c.Close() == nil
	})
}
