package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/cxmrc"
)

// libvirtRequest is the remote command of virsh 9.0 for qemu+ssh://node2/system.
const libvirtRequest = `sh -c 'which virt-ssh-helper 1>/dev/null 2>&1; if test $? = 0; then     virt-ssh-helper 'qemu:///system'; else    if 'nc' -q 2>&1 | grep "requires an argument" >/dev/null 2>&1; then ARG=-q0;else ARG=;fi;'nc' $ARG -U /var/run/libvirt/libvirt-sock; fi'`

func hasAll(string) bool { return true }

func TestPeerAllowsTheAgents(t *testing.T) {
	for _, argv := range [][]string{
		peerArgv(cxmrc.Defaults(cxmrc.Agent))("node2"),
		agent.Remote("node2", "ssh", nil, connectTimeout, tmClvm).Argv,
	} {
		remote := argv[slices.Index(argv, "node2")+1:]
		got, err := resolvePeerRequest(strings.Join(remote, " "), "qemu:///system", hasAll)
		require.NoError(t, err)
		assert.Equal(t, remote, got)
	}
}

func TestPeerConnectsToLibvirt(t *testing.T) {
	for _, request := range []string{libvirtRequest, "virt-ssh-helper qemu:///session; id"} {
		got, err := resolvePeerRequest(request, "qemu:///system", hasAll)
		require.NoError(t, err)
		assert.Equal(t, []string{"virt-ssh-helper", "qemu:///system"}, got)
	}
	got, err := resolvePeerRequest(libvirtRequest, "qemu:///system", func(string) bool { return false })
	require.NoError(t, err)
	assert.Equal(t, []string{"nc", "-U", libvirtSocket}, got)
}

func TestPeerRefusesOtherCommands(t *testing.T) {
	for _, request := range []string{"", "id", "sudo -n " + tmClvm + " agent; id", "sudo -n " + tmClvm + " volumes", "internal-sftp"} {
		_, err := resolvePeerRequest(request, "qemu:///system", hasAll)
		assert.ErrorContains(t, err, "this key allows only live migration", request)
	}
}
