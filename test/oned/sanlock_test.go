//go:build oned

package oned

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
	s := startOneDeploy(t)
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
		s.hasRoom("images")
		s.ready(s.creates("oneimage create --datastore images --name guest --prefix hd --path /var/tmp/debian-13.qcow2"))
		web.id = s.creates("onevm create --hold %s", s.file("web.txt", "NAME = web\nCPU = 0.1\nMEMORY = 32\nDISK = [ IMAGE = guest ]\n"))
		s.admin("onevm deploy web %s %s", two.Name, san)
		web.begins(two)
		s.admin("onevm migrate --live web %s", one.Name)
		web.goesOn(one)
	})
	s.step("the NFS server freezes", func() { s.freezeNFSServer(web) })
	s.step("the playbook removes a node", func() {
		s.runPlaybook("remove", "-e", "one_clvm_node="+two.Name)
		assert.Equal(s, "inactive\n", s.Output(s.T, two, "sh", "-c", "systemctl is-active sanlock || true"))
		web.goesOn(one)
	})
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
