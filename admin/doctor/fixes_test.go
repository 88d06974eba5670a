package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// OpenNebula sets up SSH keys only for oneadmin.
func TestNoFixNeedsRootSSH(t *testing.T) {
	for _, c := range faults {
		v := healthy(t)
		c.inject(v, v.Nodes[0].Facts, v.Nodes[1].Facts)
		for _, f := range Run(v) {
			if f.Fix != nil {
				assert.NotContains(t, f.Fix.Command, "root@", c.name)
			}
		}
	}
}
