//go:build embedded

package embedded

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
	"one-clvm/test/fakeoned"
	"one-clvm/test/testbed"
)

// TestResumeAfterAReboot: oned 5.0 and newer has the context CD made, and then starts the domain.
func TestResumeAfterAReboot(t *testing.T) {
	s := start(t, testbed.Options{})
	image := s.tarImage(7, "64M", nil)
	s.pack(smallTree(t), image)
	disk := fakeoned.CloneDisk(0, image, 0)
	s.vm(disk)
	s.clone(image, 0)
	_, err := s.group().Activate(t.Context(), volume(0), lvm.Off)
	require.NoError(t, err)
	require.NoError(t, os.Remove(device(0)))

	const bootPoweroff = 20
	off := fakeoned.VM{ID: vmID, Name: "vm", Host: "node1", LCMState: bootPoweroff, Disks: []fakeoned.Disk{disk}}.Document()
	stock := strings.NewReplacer("rhcs", "kvm", "<DEPLOY_ID>one-42", "<DEPLOY_ID>4a9f7553-7c43-41c3-96dc-73ea370c3c3e") // OpenNebula's own driver
	s.oned.Put(fakeoned.VMs, vmID, stock.Replace(off))
	script := filepath.Join(testbed.Home, "vms/42/context.sh")
	require.NoError(t, os.MkdirAll(filepath.Dir(script), 0o755))
	require.NoError(t, os.WriteFile(script, []byte("A=b\n"), 0o644))
	s.ok("context", append([]string{script, at("node1", 4)}, ofSystem...)...)
	s.complete(0, lvm.Exclusive)
	s.deleteHome()
}

// The first of BRIDGE_LIST is a host that was deleted, and has no address any more.
func TestNextOfTheBridgeList(t *testing.T) {
	s := start(t, testbed.Options{})
	s.settings(nil, map[string]string{"BRIDGE_LIST": "node9 node2"})
	document := "<DS_DRIVER_ACTION_DATA>" + s.oned.Document(fakeoned.Datastores, fakeoned.SystemDS) + "</DS_DRIVER_ACTION_DATA>"
	result, err := s.machine.Run(t.Context(), testbed.Command{Argv: []string{testbed.Verb("monitor"), "101"}, Stdin: encoded(document)})
	require.NoError(t, err)
	require.Zero(t, result.Status, result.Stderr)
	assert.Contains(t, result.Stdout, "TOTAL_MB=")
	assert.Contains(t, result.Stderr, "node9")
}
