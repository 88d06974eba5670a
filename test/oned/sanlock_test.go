//go:build oned

package oned

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/lab/cluster"
	"one-clvm/test/transcript"
)

// sanlockInventory is the inventory of "Without a cluster" in docs/install.md.
const sanlockInventory = `all:
  vars:
    one_clvm_disk_serial: LABSAN0
    one_clvm_lock_manager: sanlock
    one_clvm_nfs: node3:/
frontend:
  hosts:
    fe: {ansible_connection: local}
node:
  vars:
    ansible_user: admin
  hosts:
    node1:
    node2:
`

// nfsServerScript exports a file system of its own, because the root file system is an overlay.
const nfsServerScript = `mkfs.ext4 -q /dev/sdb
mkdir /srv/homes
mount /dev/sdb /srv/homes
echo '/srv/homes 10.77.0.0/24(rw,no_root_squash,fsid=0)' > /etc/exports
systemctl start nfs-server`

// The playbook installs without a cluster: sanlock holds the locks, and the VM directories are on NFS.
func TestPlaybookWithSanlock(t *testing.T) {
	s := startOneDeploy(t, 3)
	one, two := s.Nodes[0], s.Nodes[1]
	web := &vm{site: s.site}
	s.step("an NFS server, and nodes without a cluster stack", func() {
		require.NoError(s, s.spare.Resume())
		s.Output(s.T, s.spare, "sh", "-ec", nfsServerScript)
		s.onEach("apt-get", "purge", "-y", "dlm-controld", "corosync")
	})
	s.step("the playbook", func() {
		s.prepareReader()
		s.file(inventory, sanlockInventory)
		s.follow(transcript.Command{Host: frontEnd, Root: true, Line: "apt-get install -y ./one-clvm-common_VERSION_amd64.deb"})
		s.runPlaybook("site")
	})
	s.step("a second run changes nothing", func() {
		assert.Equal(s, 3, strings.Count(s.runPlaybook("site"), "changed=0 "))
		s.follow(transcript.Command{Host: frontEnd, Line: "tm-clvm doctor", Shown: []string{transcript.Omitted}})
	})
	s.step("a VM runs and migrates", func() {
		s.deployFromQCOW2(web, two)
		s.admin("onevm migrate --live web %s", one.Name)
		web.goesOn(one)
	})
	s.step("systemd recovers the locks of a crashed lvmlockd", func() {
		s.crashLVMLockd(one)
		_, err := two.Output(s.Context(), "lvchange", "-aey", web.device(0))
		require.ErrorContains(s, err, "locked by other host")
		s.admin("onevm poweroff --hard web")
		web.is("POWEROFF")
		s.admin("onevm resume web")
		web.begins(one)
	})
	s.step("the NFS server freezes", func() { s.freezeNFSServer(web) })
	s.step("the playbook removes a node", func() {
		s.runPlaybook("remove", "-e", "one_clvm_node="+two.Name)
		assert.Equal(s, "inactive\n", s.Output(s.T, two, "sh", "-c", "systemctl is-active sanlock || true"))
		web.goesOn(one)
	})
}

// crashLVMLockd kills lvmlockd, and waits until systemd has restarted lvmlockd with the lock of the node's VM.
func (s *deployment) crashLVMLockd(n *cluster.Node) {
	s.Output(s.T, n, "systemctl", "kill", "--signal=KILL", "lvmlockd")
	s.await("lvmlockd has restarted", stateTime, func() bool {
		state := s.Output(s.T, n, "systemctl", "show", "--property=NRestarts,SubState", "lvmlockd")
		return strings.Contains(state, "NRestarts=1") && strings.Contains(state, "SubState=running")
	})
	assert.Contains(s, s.Output(s.T, n, "timeout", "60", "lvmlockctl", "--info"), "LK LV ex")
}

// freezeNFSServer checks that the VM keeps running, and that an access to its directory completes afterwards.
func (s *deployment) freezeNFSServer(web *vm) {
	host := s.Nodes[0]
	require.NoError(s, s.spare.Pause())
	done := make(chan error, 1)
	go func() {
		_, err := host.Output(s.Context(), "touch", sanDirectory+"/reached")
		done <- err
	}()
	web.goesOn(host)
	assert.Empty(s, done, "the frozen server answered")
	require.NoError(s, s.spare.Resume())
	require.NoError(s, <-done)
	web.goesOn(host)
}
