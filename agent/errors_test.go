package agent

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/errtext"
	"one-clvm/internal/run"
	"one-clvm/lvm"
)

// storedByOned returns the part of a transfer manager's error that oned stores in the VM's ERROR attribute.
func storedByOned(err error) string {
	text := errtext.CauseFirst(errtext.WithContext(err, "clone of VM 42 disk 0"))
	return text[:min(len(text), errtext.MaxSummary)]
}

func TestStoredErrorOfAnAgentThatDoesNotStart(t *testing.T) {
	for stderr, want := range map[string]string{
		"ssh: connect to host node1 port 22: No route to host":             "node unreachable; as oneadmin, test: ssh node1.",
		"ssh: Could not resolve hostname node1: Name or service not known": "node unreachable; as oneadmin, test: ssh node1.",
		"sudo: /usr/libexec/one-clvm/tm-clvm: command not found":           "the agent is missing; install one-clvm on node1.",
		"sudo: a password is required":                                     "sudo refuses the agent; install one-clvm on node1.",
		"Host key verification failed.":                                    "bad SSH host key; fix known_hosts for node1.",
		"oneadmin@node1: Permission denied (publickey).":                   "SSH login refused; add oneadmin's key on node1.",
		"Killed": "no answer; run tm-clvm doctor --node node1.",
	} {
		n := newNode(t)
		n.client.Runner = run.Func(func(context.Context, run.Cmd) (run.Result, error) {
			return run.Result{Status: 255}, &run.Error{Argv: []string{"ssh", "node1"}, Status: 255, Stderr: stderr}
		})
		_, err := n.do(n.request(OpMonitor), Transfer{})
		assert.Contains(t, storedByOned(err), want)
		assert.Contains(t, errtext.CauseFirst(err), stderr)
	}
}

func TestStoredErrorOfAnAgentThatFails(t *testing.T) {
	for want, cause := range map[string]error{
		"not enough space in the VG; run vgextend or delete disks": lvm.ErrNoSpace,
		"LV locked by another node; release it there, then retry":  lvm.ErrLocked,
		"Input/output error": errors.Join(errors.New("Input/output error"), lvm.ErrLocked), // a failed rollback is not the cause
	} {
		n := newNode(t)
		n.server.OpenGroup = func(string) (lvm.Group, error) {
			return nil, &lvm.Error{Op: "create", Group: "vg-one", Volume: "lv-one-42-0", Err: cause}
		}
		_, err := n.do(n.request(OpRemove), Transfer{})
		assert.Regexp(t, "^"+want, storedByOned(err))
		assert.Contains(t, errtext.CauseFirst(err), cause.Error()+" [node1: create vg-one/lv-one-42-0]")
	}
}

func TestErrorOfAnAgentWithoutHints(t *testing.T) {
	remote := &RemoteError{Host: "node1"}
	require.NoError(t, decode([]byte(`{"kind":"exists","text":"create vg/lv: volume already exists"}`), remote))
	assert.Equal(t, "create vg/lv: volume already exists [node1]", errtext.CauseFirst(remote))
}

func TestLongErrorsFitAFrame(t *testing.T) {
	for _, size := range []int{maxErrorContext, maxFrame} {
		err := errtext.WithContext(errors.New(strings.Repeat("\x01", maxFrame)), "%s", strings.Repeat("\x01", size))
		payload, err := json.Marshal(newRemoteError(err))
		require.NoError(t, err)
		assert.Less(t, len(payload), maxFrame)
	}
}
