package facts

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"one-clvm/internal/run"
)

// threeMembers is the output of corosync-cmapctl for a cluster in which node3 is down.
const threeMembers = `nodelist.node.0.name (str) = node1
nodelist.node.0.nodeid (u32) = 1
nodelist.node.1.name (str) = node2
nodelist.node.1.nodeid (u32) = 2
nodelist.node.2.name (str) = node3
nodelist.node.2.nodeid (u32) = 3
runtime.members.1.status (str) = joined
runtime.members.2.status (str) = joined
runtime.members.3.status (str) = left
`

func TestProbeMigration(t *testing.T) {
	others := programs{"corosync-cmapctl": threeMembers, "corosync-quorumtool": "Quorate: Yes\n"}
	runner := run.Func(func(ctx context.Context, c run.Cmd) (run.Result, error) {
		if c.Path != "virsh" || c.Args[0] != "-c" {
			return others.Run(ctx, c)
		}
		_, limited := ctx.Deadline()
		assert.True(t, limited)
		switch strings.Join(c.Args, " ") {
		case "-c qemu+tls://node2/system version":
			return run.Result{}, nil
		case "-c qemu+tls://silent/system version":
			return run.Result{}, &run.Error{Err: context.DeadlineExceeded}
		}
		return run.Result{}, errors.New("refused")
	})
	probe := func(installed ...string) []Reach {
		return Collector{
			Runner: runner, Root: node(t, nodeFiles, nil), Now: time.Now, Installed: func(name string) bool { return slices.Contains(installed, name) },
			MigrationURI: "qemu+tls://%s/system", Peers: []string{"node2", "closed", "silent"}, Timeout: 20 * time.Second,
		}.Collect(t.Context()).Migration
	}
	assert.Empty(t, probe("corosync-cmapctl"), "without libvirt")
	assert.Equal(t, []Reach{{Host: "node2"}}, probe("virsh", "corosync-cmapctl"), "in a cluster")
	assert.ElementsMatch(t, []Reach{
		{Host: "node2"},
		{Host: "closed", Error: "refused"},
		{Host: "silent", Error: "virsh -c qemu+tls://silent/system version: no answer within 15s"},
	}, probe("virsh"), "without a cluster")
}
