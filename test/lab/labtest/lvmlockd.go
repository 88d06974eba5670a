package labtest

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/lab/cluster"
)

// KillLVMLockd kills the node's lvmlockd, if it is running, and waits until the process has exited.
func (c Cluster) KillLVMLockd(t *testing.T, n *cluster.Node) {
	t.Helper()
	c.Output(t, n, "start-stop-daemon", "--stop", "--oknodo", "--name", "lvmlockd", "--retry", "KILL/120")
}

// RestartLVMLockd kills the node's lvmlockd and starts a new lvmlockd with the options. The caller recovers the locks.
func (c Cluster) RestartLVMLockd(t *testing.T, n *cluster.Node, options ...string) {
	t.Helper()
	c.KillLVMLockd(t, n)
	c.MountDebugfs(t, n)
	c.Output(t, n, cluster.Program, "recover-locks", "--prepare")
	c.startInBackground(t, n, append([]string{"lvmlockd", "-g", c.Profile.LockManager}, options...)...)
	awaitOutput(t, n, "", "lvmlockctl", "--info")
}

// MountDebugfs mounts debugfs unless it is mounted. dlm lists its locks there. On a real node, systemd mounts debugfs.
func (c Cluster) MountDebugfs(t *testing.T, n *cluster.Node) {
	t.Helper()
	if !strings.Contains(c.Output(t, n, "cat", "/proc/mounts"), " /sys/kernel/debug ") {
		c.Output(t, n, "mount", "-t", "debugfs", "debugfs", "/sys/kernel/debug")
	}
}

// HoldLocks starts an LVM command that holds the global lock and the VG lock exclusively, and stops that command before
// it has changed anything. It returns a function that kills the command.
func (c Cluster) HoldLocks(t *testing.T, n *cluster.Node) (kill func()) {
	t.Helper()
	return c.blockCommand(t, n, "ex", "pvchange", "--all", "--deltag", "none")
}

// HoldSharedLocks is HoldLocks with a report, which holds both locks in shared mode.
func (c Cluster) HoldSharedLocks(t *testing.T, n *cluster.Node) (kill func()) {
	t.Helper()
	return c.blockCommand(t, n, "sh", "vgs")
}

// blockCommand lets an LVM command wait for the VG's local file lock, which LVM takes after the locks of lvmlockd.
func (c Cluster) blockCommand(t *testing.T, n *cluster.Node, lockMode string, argv ...string) (kill func()) {
	t.Helper()
	holder := c.startInBackground(t, n, "flock", "--no-fork", "/run/lock/lvm/V_"+cluster.Group, "sleep", "1000")
	awaitOutput(t, n, "sleep", "cat", "/proc/"+holder+"/comm")
	command := c.startInBackground(t, n, argv...)
	awaitOutput(t, n, "LK VG "+lockMode, "lvmlockctl", "--info")
	return func() { c.Output(t, n, "kill", "-KILL", command, holder) }
}

// startInBackground starts a program on the node, detached from the test, and returns its process ID.
func (c Cluster) startInBackground(t *testing.T, n *cluster.Node, argv ...string) string {
	t.Helper()
	const pidFile = "/run/labtest.pid"
	start := []string{"start-stop-daemon", "--start", "--background", "--make-pidfile", "--pidfile", pidFile, "--startas", "/usr/bin/env", "--"}
	c.Output(t, n, append(start, argv...)...)
	pid := c.Output(t, n, "cat", pidFile)
	c.Output(t, n, "rm", pidFile)
	return strings.TrimSpace(pid)
}

// awaitOutput repeats a command on the node until the command succeeds and its output contains text.
func awaitOutput(t *testing.T, n *cluster.Node, text string, argv ...string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		output, err := n.Output(t.Context(), argv...)
		require.NoError(c, err)
		assert.Contains(c, output, text)
	}, 2*time.Minute, 100*time.Millisecond)
}
