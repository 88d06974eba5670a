//go:build oned

package oned

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var domainUUID = regexp.MustCompile(`^[0-9a-f-]{36}$`)

// one-clvm is installed on an OpenNebula whose kvm host already runs a VM.
func TestKVMHost(t *testing.T) {
	s := newNativeSite(t)
	old, web := &vm{site: s}, &vm{site: s}
	s.step("OpenNebula without one-clvm", func() {
		s.shortenProbePeriods()
		s.startNativeHost()
		s.startOned()
		s.createNativeHost("kvm")
		s.admin("onedatastore update system %s --append", s.file("shared.txt", "TM_MAD = shared\n"))
		s.hostsAnswer()
	})
	s.step("the stock driver starts a VM", func() {
		old.id = s.creates("onevm create --hold %s", s.file("old.txt", `NAME = old
CPU = 0.1
MEMORY = 32
OS = [ MACHINE = "pc" ]
DISK = [ TYPE = "fs", FORMAT = "qcow2", SIZE = 8, DEV_PREFIX = "vd" ]
`))
		s.admin("onevm deploy old %s system", frontEnd)
		assert.Regexp(s, domainUUID, old.is("RUNNING").DeployID)
	})
	s.step("setup", func() {
		s.installNative()
		require.NoError(s, os.Remove(s.variable+"/remotes/.one-clvm-synced")) // installNative ran setup without --run.
		assert.Contains(s, s.root("tm-clvm setup frontend --yes --run"), "onehost sync")
		assert.FileExists(s, "/var/tmp/one/vmm/one-clvm/deploy")
		s.restartOned()
		s.createLocalDatastores()
		assert.Contains(s, s.root("tm-clvm setup frontend --dry-run"), "nothing to do")
	})
	s.step("one-clvm starts a VM of the clvm datastore", func() {
		web.id = s.createBootSectorVM("web", `CONTEXT = [ NETWORK = "YES" ]`)
		s.admin("onevm deploy web %s %s", frontEnd, san)
		web.awaitNativeBoots(1)
		assert.Equal(s, "kvm", web.is("RUNNING").Last().VMMAD)
		assert.FileExists(s, web.directory()+"/domain.xml")
	})
	s.step("the stock driver operates its VM", func() {
		s.admin("onevm snapshot-create old") // The driver of one-clvm refuses this action.
		old.is("RUNNING")
		assert.Contains(s, s.nativeVirsh("snapshot-list --name one-%d", old.id), "snap-0")
		s.admin("onevm suspend old")
		old.is("SUSPENDED")
		s.admin("onevm resume old")
		assert.Regexp(s, domainUUID, old.is("RUNNING").DeployID)
		assert.NoFileExists(s, old.directory()+"/domain.xml")
	})
	s.step("a live migration runs the stock script on the source host", func() {
		s.file(".ssh/config", "Host closed\nHostName 127.0.0.1\nPort 1\n") // One machine cannot be both ends.
		s.creates("onehost create closed --im dummy --vm kvm")
		s.admin("onevm migrate --live old closed")
		s.await("the migration has failed", 3*time.Minute, func() bool { return strings.Contains(old.readLog(), "[E]") })
		assert.Contains(s, old.readLog(), "Cannot recv data: ssh: connect to host 127.0.0.1 port 1", "the error of virsh migrate")
		log, _ := s.logs(old.id)
		require.NoError(s, os.Truncate(log, 0))
		old.is("RUNNING")
		s.admin("onehost offline closed")
	})
	s.step("monitoring values", web.awaitMonitoringValues)
	s.step("a stock VM that stops is POWEROFF", func() {
		s.nativeVirsh("destroy one-%d", old.id)
		old.is("POWEROFF")
		s.admin("onevm terminate old")
		old.is("DONE")
	})
	s.step("VMM_DRIVER=kvm applies from the next start", func() {
		s.admin("onedatastore update %s %s --append", san, s.file("stock.txt", "VMM_DRIVER = kvm\n"))
		s.admin("onevm poweroff --hard web")
		web.is("POWEROFF")
		s.admin("onevm resume web")
		web.awaitNativeBoots(2)
		assert.NoFileExists(s, web.directory()+"/domain.xml")

		s.admin("onedatastore update %s %s --append", san, s.file("stock.txt", "VMM_DRIVER = rhcs\n"))
		s.admin("onevm poweroff --hard web")
		web.is("POWEROFF")
		s.admin("onevm resume web")
		web.awaitNativeBoots(3)
		assert.FileExists(s, web.directory()+"/domain.xml")
		s.admin("onevm terminate --hard web")
		web.is("DONE")
	})
	s.step("sync by scp", func() {
		s.admin("onehost sync --force --ssh")
		assert.FileExists(s, "/var/tmp/one/im/rhcs.d/one-clvm_control.sh")
	})
	s.step("removal", func() {
		s.root("tm-clvm setup frontend --remove --yes")
		text, err := os.ReadFile(s.etc + "/oned.conf")
		require.NoError(s, err)
		assert.NotContains(s, string(text), "one-clvm")
	})
}

// shortenProbePeriods makes a native host report the states and values of its VMs sooner.
func (s *site) shortenProbePeriods() {
	s.edit(s.etc+"/monitord.conf", `(STATE_VM\s*=) 20`, "${1} 3")
	s.edit(s.etc+"/monitord.conf", `(MONITOR_VM\s*=) 30`, "${1} 10")
	s.edit(s.etc+"/monitord.conf", `(SYNC_STATE_VM\s*=) 180`, "${1} 10")
}

// directory returns the path of the VM directory.
func (v *vm) directory() string {
	v.Helper()
	got, err := v.oned.VM(v.Context(), v.id)
	require.NoError(v, err)
	return fmt.Sprintf("%s/datastores/%d/%d", v.variable, got.Last().DatastoreID, v.id)
}

// awaitMonitoringValues waits until oned has the values that Sunstone shows. OpenNebula's probes compute the rates
// with python3-numpy and python3-scipy, on which the package opennebula-node-kvm depends.
func (v *vm) awaitMonitoringValues() {
	const positive = `(<!\[CDATA\[)?[0-9.]*[1-9]`
	for _, pattern := range []string{
		"<DISK_SIZE>.*<SIZE>" + positive, "<DISKWRBYTES_BW>" + positive, // The guest writes continuously.
		"<VM_QEMU_PING>", "<NETRX_BW>", "<NETTX_BW>", "<DISKRDBYTES_BW>", "<DISKRDIOPS_BW>", "<DISKWRIOPS_BW>",
	} {
		value := regexp.MustCompile("(?s)<MONITORING>.*" + pattern + ".*</MONITORING>")
		v.await("oned has "+pattern, 3*time.Minute, func() bool { return value.MatchString(v.admin("onevm show --xml %d", v.id)) })
	}
}
