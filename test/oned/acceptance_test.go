//go:build oned

package oned

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/opennebula"
	"one-clvm/test/guest"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/transcript"
)

// An administrator with an ordinary OpenNebula installation follows docs/example.md. Every command of the page runs
// on the machine that the page names, and must print what the page shows.
func TestAcceptance(t *testing.T) {
	s := startOneDeploy(t, 2)
	a := &acceptance{deployment: s, stock: &vm{site: s.site}, web: &vm{site: s.site, id: 1, virtio: true}}
	s.step("a VM runs under the stock drivers", a.startStockVM)
	s.step("the administrator's files", a.prepareReader)
	commands, err := transcript.Read(filepath.Join(s.checkout, "docs/example.md"))
	require.NoError(t, err)
	for _, c := range commands {
		if c.NeedsInternet {
			t.Logf("not run, because the test has no Internet access: %s", c.Line)
			continue
		}
		s.step(c.Host+": "+c.Line, func() {
			output := a.follow(c)
			a.checkEffects(c, output)
		})
	}
	s.step("the tar image was unpacked", a.checkTarVM)
	s.step("the migration key opens no shell", a.checkMigrationKey)
	s.step("onecfg accepts the installation", a.checkOnecfg)
}

// acceptance is the state of TestAcceptance.
type acceptance struct {
	*deployment
	stock *vm // the VM that existed before the playbook ran
	web   *vm // the VM of the page
	shown int // how often the page has shown that VM
}

// startStockVM starts a VM in OpenNebula's own datastores. The VM runs on node2, so the scheduler prefers node1 for the
// next VM, as on the page.
func (a *acceptance) startStockVM() {
	a.hasRoom("default")
	a.ready(a.creates("oneimage create --datastore default --name stock --prefix hd --path %s",
		a.file("/var/tmp/stock.img", string(guest.Disk())+string(make([]byte, 1<<20)))))
	a.stock.id = a.creates("onevm create --hold %s", a.file("stock.txt", "NAME = \"stock\"\nCPU = 0.1\nMEMORY = 32\nDISK = [ IMAGE = \"stock\" ]\n"))
	a.admin("onevm deploy stock node2")
	a.stock.is("RUNNING")
	// Under two levels of emulation, even an idle guest would use a quarter of the node's CPU.
	a.Output(a.T, a.Nodes[1], "systemctl", "set-property", "--runtime", "machine-qemu*.scope", "CPUQuota=4%")
}

// checkEffects checks what a command has done beyond its output, and does what the page asks of the reader afterwards.
func (a *acceptance) checkEffects(c transcript.Command, output string) {
	one, two := a.Nodes[0], a.Nodes[1]
	switch {
	case strings.HasPrefix(c.Line, "ansible-playbook "):
		assert.NotRegexp(a, `(?i)deprecat|reserved name`, output)
		a.stock.is("RUNNING")
		assert.Equal(a, "running", strings.TrimSpace(a.stock.virsh(two, "domstate")))
	case strings.HasPrefix(c.Line, "oneimage create --datastore files"):
		a.ready(a.parseID(output))
	case c.Line == "onevm show web":
		a.shown++
		a.checkWebVM(one, two)
	}
}

// checkWebVM checks that the guest boots when it is deployed and when its node is lost, and at no other time.
func (a *acceptance) checkWebVM(one, two *cluster.Node) {
	switch a.shown {
	case 1: // deployed
		a.web.begins(one)
		a.admin("onevm terminate stock")
		a.stock.is("DONE")
	case 2: // migrated by OpenNebula
		a.web.goesOn(two)
	case 3: // restarted by the cluster
		a.web.begins(one)
		a.bootNode(two)
	case 4: // migrated by the cluster
		a.web.goesOn(two)
		a.await(one.Name+" shuts down", stateTime, func() bool {
			running, err := one.Running()
			return err == nil && !running
		})
		a.bootNode(one)
	}
}

// bootNode starts a node that is off, and waits until the node is in the cluster and monitored by oned.
func (a *acceptance) bootNode(n *cluster.Node) {
	require.NoError(a, a.lab.Boot(a.Context(), n))
	a.routeSSHToNodes()
	a.await(n.Name+" mounts the system datastore", stateTime, func() bool {
		time.Sleep(3 * time.Second) // Polling would slow the emulated node.
		_, err := n.Output(a.Context(), "findmnt", "--types", "gfs2")
		return err == nil
	})
	a.Output(a.T, n, "crm_resource", "--wait")
	a.await(n.Name+" is monitored", stateTime, func() bool {
		all, err := a.oned.Hosts(a.Context())
		require.NoError(a, err)
		return slices.ContainsFunc(all, func(h opennebula.Host) bool { return h.Name == n.Name && h.State == opennebula.HostMonitored })
	})
}

func (a *acceptance) checkTarVM() {
	tar := &vm{site: a.site, id: a.web.id + 1}
	history := tar.is("RUNNING").History
	n, err := a.Node(history[len(history)-1].Hostname)
	require.NoError(a, err)
	tar.begins(n)
	assert.Equal(a, 4<<30, tar.size(n, 0))
	assert.Equal(a, "/dev/vda / ext4 defaults 0 1\n", a.Output(a.T, n, "debugfs", "-R", "cat /etc/fstab", tar.device(0)))
	a.admin("onevm terminate --hard tar")
	tar.is("DONE")
}

func (a *acceptance) checkMigrationKey() {
	_, err := a.Nodes[0].Output(a.Context(), "ssh", "-o", "BatchMode=yes", "-i", "/etc/one-clvm/migration.key", "oneadmin@node2", "id")
	assert.ErrorContains(a, err, "this key allows only live migration")
}

// checkOnecfg runs the commands of onecfg that read and rewrite all configuration files, as an upgrade does.
func (a *acceptance) checkOnecfg() {
	a.root("onecfg validate")
	a.root("onecfg patch --all %s", a.file("patch.txt", "/etc/one/oned.conf set MAX_CONN 20\n"))
	assert.Regexp(a, `(?m)^MAX_CONN\s*= 20$`, a.root("cat /etc/one/oned.conf"))
	assert.Contains(a, a.root("tm-clvm setup frontend --dry-run"), "nothing to do")
}
