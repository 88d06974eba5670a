package pacemaker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/errtext"
	"one-clvm/internal/run"
	"one-clvm/vmm/cluster"
	"one-clvm/vmm/cluster/virsh"
)

func clean(text string) string { return strings.Join(strings.Fields(text), " ") }

// create is what a start ends with whose domain libvirt refuses.
func create(stderr string) error {
	return fmt.Errorf("create: %w", &run.Error{Argv: strings.Fields("virsh -c qemu:///system create /dev/stdin"), Status: 1, Err: errors.New("exit status 1"), Stderr: stderr})
}

func TestReasonInTheRoomThatPacemakerHas(t *testing.T) {
	const failed = "error: Failed to create domain from /dev/stdin\n"
	for told, err := range map[string]error{
		"volume vg-one/lv-one-42-0 is locked by another node": errors.New("volume vg-one/lv-one-42-0 is locked by another node"),
		"create: Cannot check QEMU binary /usr/bin/qemu-kvm: No such file or directory": create(failed +
			"error: Cannot check QEMU binary /usr/bin/qemu-kvm: No such file or directory\n"),
		"create: Could not open '/dev/vg-one/lv-one-42-0': Permission denied": create(failed + "error: internal error: process exited while connecting to monitor: " +
			"2026-02-03T10:00:00.000000Z qemu-system-x86_64: -blockdev {\"driver\":\"host_device\",\"filename\":\"/dev/vg-one/lv-one-42-0\"}: Could not open '/dev/vg-one/lv-one-42-0': Permission denied\n"),
		strings.Repeat("ä", 64):       errors.New(strings.Repeat("ä", 200)),
		"a" + strings.Repeat("ä", 63): errors.New("a" + strings.Repeat("ä", 200)),
	} {
		r := ReasonOf(err, clean)
		assert.Equal(t, told, r.Told)
		assert.Equal(t, clean(errtext.CauseFirst(err)), r.Whole)
	}
}

// reporting is a node whose cluster manager has a start that failed.
type reporting struct{ node, reason string }

func (r reporting) Run(_ context.Context, c run.Cmd) (run.Result, error) {
	if c.Path == "crm_node" {
		return run.Result{Stdout: []byte("node1\n")}, nil
	}
	return run.Result{Stdout: fmt.Appendf(nil, `<pacemaker-result><summary/><nodes/><resources/><failures>
<failure op_key="one-42_start_0" node=%q exitreason=%q/></failures></pacemaker-result>`, r.node, r.reason)}, nil
}

func TestVerbsOnTheNodeKnowTheWholeReason(t *testing.T) {
	dir := t.TempDir()
	reason := ReasonOf(create(strings.Repeat("error: no ", 50)+"\nerror: no memory"), clean)
	require.Equal(t, "create: no memory", reason.Told)
	require.NoError(t, reason.Keep(dir, "one-42"))
	for failure, want := range map[reporting]string{
		{"node1", reason.Told}:           reason.Whole,
		{"node2", reason.Told}:           reason.Told,
		{"node1", "create: out of time"}: "create: out of time",
	} {
		stack := &Stack{Runner: failure, Virsh: &virsh.Client{Runner: failure}, Shared: dir}
		state, err := stack.Observe(t.Context(), cluster.Service{Name: "one-42"})
		require.NoError(t, err)
		require.Len(t, state.Service.Failures, 1)
		assert.Equal(t, want, state.Service.Failures[0].Reason)
	}
	require.NoError(t, os.Chmod(dir, 0o777))
	require.ErrorIs(t, reason.Keep(dir, "one-42"), errNotOurs)
}
