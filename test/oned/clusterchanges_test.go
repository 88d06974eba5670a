//go:build oned

package oned

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/lab/cluster"
	"one-clvm/test/transcript"
)

// The playbook changes the cluster of docs/example.md while a VM runs.
func TestPlaybookChangesCluster(t *testing.T) {
	s := startOneDeploy(t, 3)
	a := &changingCluster{deployment: s, web: &vm{site: s.site}}
	s.step("the playbook creates the cluster", a.install)
	s.step("a VM runs", func() { s.deployFromQCOW2(a.web, s.Nodes[1]) })
	s.step("the playbook adds a node", a.addNode)
	s.step("the playbook removes the node that runs the VM", a.removeNode)
	s.step("the playbook adds a LUN", a.addLUN)
}

// changingCluster is the state of TestPlaybookChangesCluster.
type changingCluster struct {
	*deployment
	web *vm
}

// install follows the page up to the first run of the playbook.
func (a *changingCluster) install() {
	a.prepareReader()
	commands, err := transcript.Read(filepath.Join(a.checkout, "docs/example.md"))
	require.NoError(a, err)
	for _, c := range commands {
		a.follow(c)
		if strings.HasPrefix(c.Line, "ansible-playbook ") {
			return
		}
	}
}

func (a *changingCluster) addNode() {
	require.NoError(a, a.spare.Resume())
	a.edit(inventory, `\z`, "    "+a.spare.Name+":\n      one_clvm_fencing: {agent: fence_lab}\n")
	a.runPlaybook("site")
	a.hostsAnswer()
	a.web.goesOn(a.Nodes[1])
	assert.Contains(a, a.Output(a.T, a.spare, "tm-clvm", "gfs2", "check", sanDirectory), "mounted on all 3 that are there")
}

func (a *changingCluster) removeNode() {
	removed := a.Nodes[1]
	a.runPlaybook("remove", "-e", "one_clvm_node="+removed.Name)
	a.edit(inventory, "    "+removed.Name+":\n.*\n", "")
	host, err := a.lab.Node(a.web.is("RUNNING").Last().Hostname)
	require.NoError(a, err)
	a.web.goesOn(host)
	assert.NotContains(a, a.admin("onehost list"), removed.Name)
	assert.NotContains(a, a.Output(a.T, host, "cat", oneadminHome+"/.ssh/authorized_keys"), "@"+removed.Name)
}

// addLUN adds a LUN to the VG, and removes the LUN again while an LV on it is open.
func (a *changingCluster) addLUN() {
	const lun = "/dev/sdb"
	one := a.Nodes[0]
	a.runPlaybook("site", "-e", "one_clvm_disk="+lun, "-e", "one_clvm_disk_serial=LABSAN1")
	a.Output(a.T, one, "lvcreate", "--yes", "--activate", "ey", "--size", "100m", "--name", "extra", cluster.Group, lun)
	a.Output(a.T, one, "sh", "-c", "sleep 1000 < /dev/"+cluster.Group+"/extra > /dev/null 2>&1 &")
	for _, n := range []*cluster.Node{one, a.spare} {
		assert.Contains(a, a.Output(a.T, n, "tm-clvm", "pvmove", cluster.Group, lun), "is empty")
	}
	a.Output(a.T, one, "vgreduce", cluster.Group, lun)
}
