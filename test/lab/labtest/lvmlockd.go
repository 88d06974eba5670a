package labtest

import (
	"testing"

	"one-clvm/test/lab/cluster"
)

// KillLVMLockd kills the node's lvmlockd, if it is running, and waits until the process has exited.
func (c Cluster) KillLVMLockd(t *testing.T, n *cluster.Node) {
	t.Helper()
	c.Output(t, n, "sh", "-c", "pkill -KILL -x lvmlockd; while pgrep -x lvmlockd; do :; done")
}

// RestartLVMLockd kills the node's lvmlockd and starts a new lvmlockd with the options. The caller recovers the locks.
func (c Cluster) RestartLVMLockd(t *testing.T, n *cluster.Node, options ...string) {
	t.Helper()
	c.KillLVMLockd(t, n)
	c.Output(t, n, cluster.Program, "recover-locks", "--prepare")
	const start = `lvmlockd "$@" </dev/null >/dev/null 2>&1 && timeout 120 sh -c 'until lvmlockctl --info; do :; done'`
	c.Output(t, n, append([]string{"sh", "-c", start, "sh", "-g", c.Profile.LockManager}, options...)...)
}

// HoldLocks starts an LVM command that holds the global lock and the VG lock exclusively, and stops that command before
// it has changed anything. It returns a function that kills the command.
func (c Cluster) HoldLocks(t *testing.T, n *cluster.Node) (kill func()) {
	t.Helper()
	return c.blockCommand(t, n, "ex", "pvchange --all --deltag none")
}

// HoldSharedLocks is HoldLocks with a report, which holds both locks in shared mode.
func (c Cluster) HoldSharedLocks(t *testing.T, n *cluster.Node) (kill func()) {
	t.Helper()
	return c.blockCommand(t, n, "sh", "vgs")
}

// blockCommand lets an LVM command wait for the VG's local file lock, which LVM takes after the locks of lvmlockd.
func (c Cluster) blockCommand(t *testing.T, n *cluster.Node, mode, command string) (kill func()) {
	t.Helper()
	const script = `exec 9>/run/lock/lvm/V_` + cluster.Group + `; flock 9
sleep 1000 >/dev/null 2>&1 & holder=$!
$2 9>&- >/dev/null 2>&1 & printf '%s ' $! $holder
timeout 120 sh -c "until lvmlockctl --info | grep -q '^LK VG $1'; do :; done"`
	processes := c.Output(t, n, "sh", "-ec", script, "sh", mode, command)
	return func() { c.Output(t, n, "sh", "-c", "kill -KILL "+processes) }
}
