//go:build lab

package lab

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/lab/cluster"
	"one-clvm/test/lab/image"
	"one-clvm/test/lab/labtest"
	"one-clvm/test/lab/profile"
)

// "tm-clvm recover-locks" is killed after each of its steps. The next run completes the recovery.
func TestLockRecoverySurvivesKills(t *testing.T) {
	t.Setenv(image.ReleaseVariable, "13") // With the LVM of Debian 12, the command changes nothing.
	c := labtest.Start(t, profile.Cluster)
	one, two := c.Nodes[0], c.Nodes[1]
	const running, stopped = "lv-one-1-0", "lv-one-2-0"
	for _, name := range []string{running, stopped} {
		c.Output(t, one, "lvcreate", "--yes", "-aey", "--size", "4m", "--name", name, cluster.Group)
	}
	c.Output(t, one, "lvcreate", "--snapshot", "--size", "4m", "--name", running+"_s0", cluster.Group+"/"+running)
	killCommand := c.HoldLocks(t, one)
	c.KillLVMLockd(t, one)
	killCommand()
	c.Output(t, one, "dmsetup", "remove", "/dev/"+cluster.Group+"/"+stopped)
	c.RestartLVMLockd(t, one, "--adopt", "1")

	killAt := killer(t, one, "recover-locks")
	for _, point := range []string{"locks.rejoined", "locks.released", "locks.adopted", "locks.released"} {
		killAt(point)
	}
	assert.Contains(t, c.Output(t, one, cluster.Program, "recover-locks"), cluster.Group+": the lockspace is started")
	c.Output(t, two, "lvchange", "-aey", cluster.Group+"/"+stopped)
	_, err := two.Output(t.Context(), "lvchange", "-aey", cluster.Group+"/"+running)
	require.ErrorContains(t, err, "locked by other host")
}
