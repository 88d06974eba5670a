//go:build oned

package oned

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/test/guest"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/lab/labtest"
)

// A VM runs in the libvirt of this machine, and the monitoring probes report it to oned.
func TestNative(t *testing.T) {
	s := startNative(t)
	web := &vm{site: s}
	s.step("a VM runs", func() {
		web.id = s.createBootSectorVM("web")
		s.admin("onevm deploy web %s %s", frontEnd, san)
		web.awaitNativeBoots(1)
	})
	s.step("the probes report the VM", func() {
		s.await("oned has the VM's disk statistics", 3*time.Minute, func() bool {
			return strings.Contains(s.admin("onevm show --xml web"), "<DISKWRBYTES>")
		})
	})
	s.step("the VM outlives a restart of oned", func() {
		s.restartOned()
		web.awaitNativeBoots(1)
	})
	s.step("terminate", func() {
		s.admin("onevm terminate web")
		web.is("DONE")
		assert.Empty(s, strings.TrimSpace(s.nativeVirsh("list --all --name")))
	})
}

// startNative makes the front-end its own and only host, with a real libvirtd, QEMU (TCG) and monitoring probes.
// The disks are in a file-backed VG. The datastores are those of createLocalDatastores.
func startNative(t *testing.T) *site {
	t.Helper()
	s := newNativeSite(t)
	s.step("libvirt and ssh", s.startNativeHost)
	s.step("one-clvm", s.installNative)
	s.step("oned starts", s.startOned)
	s.step("host", func() { s.createNativeHost("kvm") })
	s.step("datastores", s.createLocalDatastores)
	s.step("the host is monitored", s.hostsAnswer)
	return s
}

// newNativeSite returns a site without lab nodes in which nothing runs yet. OpenNebula has only its stock drivers,
// so startNativeHost and startOned yield an installation without one-clvm.
func newNativeSite(t *testing.T) *site {
	t.Helper()
	s := newSite(t, labtest.Cluster{Cluster: new(cluster.Cluster)})
	s.tuneOned()
	return s
}

// The first settings of each file are those of the package opennebula-node-kvm. The others are required because
// the test's namespaces have no systemd, no virtlogd and no control groups of their own.
const (
	nativeLibvirtdConf = `auth_unix_ro = "none"
auth_unix_rw = "none"
unix_sock_group = "oneadmin"
unix_sock_ro_perms = "0770"
unix_sock_rw_perms = "0770"
log_outputs = "2:file:/var/log/libvirt/libvirtd.log"
`
	nativeQEMUConf = `user = "oneadmin"
group = "oneadmin"
dynamic_ownership = 0
remember_owner = 0
security_driver = "none"
cgroup_controllers = [ ]
namespaces = [ ]
stdio_handler = "file"
`
)

// startNativeHost prepares this machine as a KVM host: it starts sshd and libvirtd, and gives oneadmin access to both.
func (s *site) startNativeHost() {
	for program, debian := range map[string]string{"libvirtd": "libvirt-daemon-system", "lspci": "pciutils", "xmllint": "libxml2-utils"} {
		require.True(s, run.Installed(program), "%s is missing: install the package %s", program, debian)
	}
	s.knowsItself()
	s.file("/etc/libvirt/libvirtd.conf", nativeLibvirtdConf)
	s.file("/etc/libvirt/qemu.conf", nativeQEMUConf)
	s.root("ln -sf qemu-system-x86_64 /usr/bin/qemu-kvm-one")
	s.root("install -d -o oneadmin -g oneadmin /var/lib/libvirt/qemu")
	s.daemon(run.Cmd{Path: "libvirtd"})
	s.await("libvirtd answers", 2*time.Minute, func() bool {
		_, err := run.Exec{}.Run(s.Context(), s.asOneadmin("virsh", "-c", "qemu:///system", "capabilities"))
		return err == nil
	})
}

// installNative installs and sets up one-clvm on this machine, as front-end and as node. If oned is already running,
// call restartOned afterwards.
func (s *site) installNative() {
	s.installOneCLVM("frontend", "node")
	s.emulateDomains()
	s.setUpStandaloneNode()
}

// createNativeHost registers this machine as a host with the named monitoring and VMM driver. Call hostsAnswer to
// wait for its first probes.
func (s *site) createNativeHost(driver string) {
	s.Helper()
	s.creates("onehost create %s --im %s --vm %[2]s", frontEnd, driver)
}

// nativeVirsh runs a virsh command on this machine and returns its output.
func (s *site) nativeVirsh(line string, words ...any) string {
	s.Helper()
	return s.root("virsh -c qemu:///system "+line, words...)
}

// createBootSectorVM creates an image with the boot sector of test/guest and a VM on hold, both with the given name.
// It appends the given lines to the VM's template and returns the VM's ID.
func (s *site) createBootSectorVM(name string, lines ...string) int {
	s.Helper()
	s.image(name, s.file("/var/tmp/"+name+".img", string(guest.Disk())+string(make([]byte, 4<<20))), "--prefix hd")
	return s.creates("onevm create --hold %s", s.file(name+"-vm.txt", fmt.Sprintf(`NAME   = "%s"
CPU    = 0.1
MEMORY = 32
DISK   = [ IMAGE = "%[1]s" ]
OS     = [ MACHINE = "pc" ]
%s
`, name, strings.Join(lines, "\n"))))
}

// nativeCounters returns the counters that the boot sector guest keeps on disk 0. The VM must be running.
func (v *vm) nativeCounters() guest.Counters {
	v.Helper()
	history := v.is("RUNNING").History
	disk, err := os.Open(fmt.Sprintf("%s/datastores/%d/%d/disk.0", v.variable, history[len(history)-1].DatastoreID, v.id))
	require.NoError(v, err)
	defer disk.Close()
	sector := make([]byte, guest.SectorSize)
	_, err = disk.ReadAt(sector, guest.SectorSize)
	require.NoError(v, err)
	return guest.Read(sector)
}

// awaitNativeBoots waits until the VM is RUNNING and its boot sector guest writes, and checks how often the guest
// has booted in total.
func (v *vm) awaitNativeBoots(boots int) {
	v.Helper()
	before := v.nativeCounters()
	v.await("the guest writes", 2*time.Minute, func() bool {
		v.last = v.nativeCounters()
		return v.last.Writes > before.Writes && v.last.Boots >= boots
	})
	assert.Equal(v, boots, v.last.Boots, "boots of the guest")
}
