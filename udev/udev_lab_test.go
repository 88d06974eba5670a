//go:build lab

package udev

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"one-clvm/test/lab/cluster"
	"one-clvm/test/lab/labtest"
	"one-clvm/test/lab/profile"
)

// The real udev gives exactly the volumes that are ours to oneadmin, takes them back when
// they are deleted, and leaves everybody else's alone.
func TestRulesOnARealNode(t *testing.T) {
	t.Parallel()
	c := labtest.Start(t, profile.Single)
	n := c.Nodes[0]
	owner := func(name string) string {
		c.Output(t, n, "udevadm", "settle")
		return strings.TrimSpace(c.Output(t, n, "stat", "-L", "-c", "%U:%G %a", "/dev/"+cluster.Group+"/"+name))
	}
	create := func(name string) {
		c.Output(t, n, "lvcreate", "-y", "-Wn", "-Zn", "-L", "8m", "-n", name, cluster.Group)
	}
	for _, name := range []string{"lv-one-42-0", "lv-oneimg-7", "other", "lv-one-x-0"} {
		create(name)
	}
	c.Output(t, n, "lvcreate", "-y", "-s", "-L", "4m", "-n", "lv-one-42-0_s1", cluster.Group+"/lv-one-42-0")
	foreign := owner("other")
	assert.NotContains(t, foreign, "oneadmin")
	assert.Equal(t, foreign, owner("lv-one-x-0"))
	for _, name := range []string{"lv-one-42-0", "lv-one-42-0_s1", "lv-oneimg-7"} {
		assert.Equal(t, "oneadmin:oneadmin 660", owner(name), name)
	}
	hidden := c.Output(t, n, "stat", "-L", "-c", "%U", "/dev/mapper/"+strings.ReplaceAll(cluster.Group, "-", "--")+"-lv--one--42--0-real")
	assert.Equal(t, "root", strings.TrimSpace(hidden))
	// A guest may write anything: what would have the node start it is not even seen.
	for name, want := range map[string]bool{"lv-oneimg-7": false, "other": true} {
		device := "/dev/" + cluster.Group + "/" + name
		c.Output(t, n, "mkswap", device)
		c.Output(t, n, "udevadm", "trigger", "--action=change", device)
		c.Output(t, n, "udevadm", "settle")
		assert.Equal(t, want, strings.Contains(c.Output(t, n, "udevadm", "info", device), "ID_FS_TYPE=swap\n"), name)
	}
	c.Output(t, n, "lvremove", "-y", cluster.Group+"/lv-one-42-0_s1")
	c.Output(t, n, "lvrename", cluster.Group, "lv-one-42-0", "lv-onedel-00112233aabb")
	assert.Equal(t, "root:root 600", owner("lv-onedel-00112233aabb"))
	c.Output(t, n, "lvchange", "-an", cluster.Group+"/lv-oneimg-7")
	c.Output(t, n, "lvchange", "-ay", cluster.Group+"/lv-oneimg-7")
	assert.Equal(t, "oneadmin:oneadmin 660", owner("lv-oneimg-7"))
}
