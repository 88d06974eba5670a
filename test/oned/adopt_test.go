//go:build oned

package oned

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/guest"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/lab/labtest"
	"one-clvm/test/lab/profile"
	"one-clvm/test/transcript"
)

// fsLVMGroup is the VG of the system datastore 100, as fs_lvm_ssh names it.
const fsLVMGroup = "vg-one-100"

// An administrator follows docs/migrate-from-fs_lvm.md while a VM of OpenNebula's fs_lvm_ssh runs on a node with LVM.
// one-clvm adopts the VG, creates a second VM, and releases both VMs to the stock driver.
func TestAdoptAndRelease(t *testing.T) {
	s := newSite(t, labtest.StartBusy(t, profile.KVMHost))
	a := &adoption{site: s, node: s.Nodes[0], old: &vm{site: s, vg: fsLVMGroup}, added: &vm{site: s, vg: fsLVMGroup}}
	s.step("OpenNebula without one-clvm", a.startOpenNebula)
	s.step("datastores of fs_lvm_ssh", a.createDatastores)
	s.step("the stock driver starts a VM", func() { a.startVM(a.old) })
	s.step("the packages", func() {
		s.installNodePackages()
		s.installFiles("frontend")
		s.edit(s.variable+"/remotes/etc/tm/clvm/cxmrc", `\z`, slowNodeSettings)
	})
	commands, err := transcript.Read(filepath.Join(s.checkout, "docs/migrate-from-fs_lvm.md"))
	require.NoError(t, err)
	for _, c := range commands {
		s.step(c.Host+": "+c.Line, func() { s.Log(s.follow(c)) })
		if strings.HasPrefix(c.Line, "tm-clvm audit") { // the last step of the adoption
			s.step("one-clvm operates the datastore", a.operateAdopted)
		}
	}
	s.step("the stock driver operates both VMs", a.operateReleased)
}

// adoption is the state of TestAdoptAndRelease.
type adoption struct {
	*site
	node  *cluster.Node
	old   *vm // created by fs_lvm_ssh; runs throughout
	added *vm // created by one-clvm; powered off during the release
}

// fsLVMNodeScript prepares a node as OpenNebula's manual and its node package do for the LVM drivers.
const fsLVMNodeScript = `
vgrename ` + cluster.Group + ` ` + fsLVMGroup + `
usermod --append --groups disk oneadmin
echo 'oneadmin ALL=(ALL:ALL) NOPASSWD: /usr/sbin/lv*, /usr/sbin/vgdisplay, /usr/sbin/dmsetup' > /etc/sudoers.d/opennebula-lvm
`

// startOpenNebula registers the node without monitoring, because each "onehost enable" would run probes for minutes.
func (a *adoption) startOpenNebula() {
	a.Output(a.T, a.node, "sh", "-ec", fsLVMNodeScript)
	a.useDistributionGems()
	a.usePackagedLayout()
	a.tuneOned()
	a.enableDummyMonitoring()
	a.knowEachOther()
	a.startOned()
	a.installSystemctl()
	a.hostsAre("dummy", "kvm")
	a.admin("onehost sync --force")
}

func (a *adoption) createDatastores() {
	a.datastore("lvm", "TYPE = SYSTEM_DS\nTM_MAD = fs_lvm_ssh\nDISK_TYPE = BLOCK\nBRIDGE_LIST = node1\n")
	a.datastore(files, "DS_MAD = fs\nTM_MAD = fs_lvm_ssh\nDISK_TYPE = BLOCK\n")
	a.image("guest", a.file("/var/tmp/guest.img", string(guest.Disk())+string(make([]byte, 3<<20))), "--prefix hd")
}

func (a *adoption) startVM(v *vm) {
	v.id = a.creates("onevm create --hold %s", a.file("vm.txt", "CPU = 0.1\nMEMORY = 32\nDISK = [ IMAGE = guest ]\n"))
	a.admin("onevm deploy %d %s lvm", v.id, a.node.Name)
	v.begins(a.node)
}

// listLVs returns a field of each LV in the VG.
func (a *adoption) listLVs(field string) []string {
	return strings.Fields(a.Output(a.T, a.node, "lvs", "--noheadings", "--options", field, fsLVMGroup))
}

func (a *adoption) operateAdopted() {
	a.old.goesOn(a.node)
	a.admin("onevm disk-resize %d 0 16", a.old.id)
	a.old.goesOn(a.node)
	assert.Equal(a, 16<<20, a.old.size(a.node, 0))
	a.startVM(a.added)
	assert.Len(a, a.listLVs("lv_tags"), 3, "two disks and the cached image")
	a.admin("onevm poweroff --hard %d", a.added.id)
	a.added.is("POWEROFF")
	a.Output(a.T, a.node, "lvchange", "-an", a.added.device(0)) // as after a reboot of the node
}

func (a *adoption) operateReleased() {
	assert.Empty(a, a.listLVs("lv_tags"))
	a.old.goesOn(a.node)
	a.admin("onevm resume %d", a.added.id)
	a.added.begins(a.node)
	for _, v := range []*vm{a.old, a.added} {
		a.admin("onevm terminate --hard %d", v.id)
		v.is("DONE")
	}
	assert.Empty(a, a.listLVs("lv_name"))
}
