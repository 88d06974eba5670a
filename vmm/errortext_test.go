package vmm

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/errtext"
	"one-clvm/internal/run"
	"one-clvm/vmm/cluster"
)

// reportFailedDeploy returns the message that oned receives for a deploy whose agent is p.
func reportFailedDeploy(t *testing.T, p *peer) string {
	t.Helper()
	d, _, _ := front(p, "<domain/>")
	err := d.Do(t.Context(), "deploy", []string{"/var/lib/one/datastores/101/42/deployment.0", "node1", "42", "node1"})
	require.Error(t, err)
	return errtext.CauseFirst(err)
}

func TestFailedDeployBeginsWithTheCauseOfLibvirt(t *testing.T) {
	const cause = "Could not open '/dev/vg-one/lv-one-42-0': Permission denied"
	n := newNode(t)
	n.fail["virsh create"] = &run.Error{
		Argv: strings.Fields("virsh -c qemu:///system create /dev/stdin"), Status: 1,
		Stderr: "error: Failed to create domain from /dev/stdin\nerror: internal error: process exited while connecting to monitor: " + cause + "\n",
	}
	answer, err := json.Marshal(serveUntil(t.Context(), t, n.agent(), n.request(cluster.VerbStart)))
	require.NoError(t, err)
	message := reportFailedDeploy(t, &peer{says: string(answer) + "\n"})
	assert.Regexp(t, "^"+cause, message)
	assert.Contains(t, message, "[deploy of VM 42 on node1: create: virsh -c qemu:///system create /dev/stdin]")
}

func TestFailedDeployBeginsWithTheMissingAgent(t *testing.T) {
	missing := &run.Error{Argv: []string{"sudo"}, Status: 1, Err: errors.New("exit status 1"), Stderr: "sudo: /usr/libexec/one-clvm/vmm-rhcs: command not found\n"}
	assert.Regexp(t, "^the agent is missing; install one-clvm on node1", reportFailedDeploy(t, &peer{err: missing}))
}

func TestFailedDeployOfAnAgentWithoutHints(t *testing.T) {
	assert.Equal(t, "refused: no quorum [deploy of VM 42 on node1]", reportFailedDeploy(t, &peer{says: `{"done":true,"error":"refused: no quorum"}` + "\n"}))
}
