//go:build oned

package oned

import (
	"encoding/xml"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/lab/cluster"
)

// oned stores only the first 100 bytes of a VM's error. Those bytes must state the cause and the remedy, and the VM's
// log must have the complete message.
func TestErrorAttribute(t *testing.T) {
	s := startAlone(t)
	const smallDisk = `DISK = [ TYPE = "fs", SIZE = 8, FORMAT = "raw" ]`
	s.step("no space in the VG", func() {
		id, stored, log := s.failDeployment(frontEnd, `DISK = [ TYPE = "fs", SIZE = 100000, FORMAT = "raw" ]`)
		assert.Contains(s, stored, "script: not enough space in the VG; run vgextend or delete disks")
		assert.Contains(s, log, fmt.Sprintf("[mkimage of VM %d disk 0: fe: create %s/lv-one-%[1]d-0]", id, cluster.Group))
	})
	s.step("an unreachable node", func() {
		s.file("/etc/ssh/ssh_config.d/node2.conf", "Host node2\nHostName 127.0.0.1\nPort 2222\n") // nothing listens on the test's loopback
		s.creates("onehost create node2 --im dummy --vm rhcs")
		_, stored, log := s.failDeployment("node2", smallDisk)
		assert.Contains(s, stored, "script: node unreachable; as oneadmin, test: ssh node2")
		assert.Contains(s, log, "Connection refused")
	})
	s.step("a refused domain", func() {
		id, stored, log := s.failDeployment(frontEnd, smallDisk+`
RAW = [ TYPE = "kvm", VALIDATE = "no", DATA = "<devices><hostdev mode='subsystem' type='usb'/></devices>" ]`)
		assert.Regexp(s, "DEPLOY: domain refused: .*hostdev", stored)
		assert.Contains(s, log, fmt.Sprintf("[deploy of VM %d on fe: ", id))
	})
	s.step("no agent", func() {
		s.edit(s.variable+"/remotes/etc/tm/clvm/cxmrc", `\z`, "AGENT=/usr/libexec/one-clvm/missing\n")
		_, stored, log := s.failDeployment(frontEnd, smallDisk)
		assert.Regexp(s, "script: [^;]*agent[^;]*; install one-clvm on fe", stored)
		assert.Contains(s, log, "/usr/libexec/one-clvm/missing")
	})
}

// failDeployment deploys a new VM with the given template lines on a host, and waits for the failure. It returns the
// VM's ID, ERROR attribute and log.
func (s *site) failDeployment(host, lines string) (id int, stored, log string) {
	s.Helper()
	id = s.creates("onevm create --hold %s", s.file("vm.txt", "CPU = 0.1\nMEMORY = 32\n"+lines+"\n"))
	s.admin("onevm deploy %d %s %s", id, host, san)
	s.await("the deployment fails", 2*time.Minute, func() bool {
		vm, err := s.oned.VM(s.Context(), id)
		require.NoError(s, err)
		return vm.LCMState.Failed()
	})
	stored = s.storedError(id)
	path, _ := s.logs(id)
	text, err := os.ReadFile(path)
	require.NoError(s, err)
	s.Logf("ERROR=%s", stored)
	return id, stored, string(text)
}

// storedError returns the ERROR attribute of a VM's user template, or "".
func (s *site) storedError(id int) string {
	s.Helper()
	var vm struct {
		Error string `xml:"USER_TEMPLATE>ERROR"`
	}
	require.NoError(s, xml.Unmarshal([]byte(s.admin("onevm show --xml %d", id)), &vm))
	return vm.Error
}
