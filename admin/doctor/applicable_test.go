package doctor

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent/facts"
)

// A check whose subject exists on no node must not claim that the subject works.
func TestChecksWithoutSubjectAreNotReportedAsPassed(t *testing.T) {
	v := healthy(t)
	v.Nodes = v.Nodes[:1]
	f := v.Nodes[0].Facts
	*f = facts.Facts{Version: f.Version, Started: f.Started, Finished: f.Finished, Files: f.Files, FileGroups: []string{"vg-one"}}
	found := Run(v)
	require.True(t, Clean(found), "%+v", found)
	for _, check := range []string{"quorum", "members", "host name", "fencing", "hook ssh", "lock manager", "GFS2", "udev", "metadata", "guests", "disks", "time budget", "libvirt"} {
		assert.False(t, slices.ContainsFunc(found, func(f Finding) bool { return f.Check == check }), check)
	}
	last := found[len(found)-1]
	assert.Equal(t, "not applicable", last.Check)
	assert.Contains(t, last.Text, "host name, quorum, members, fencing (no cluster)")
	assert.Contains(t, last.Text, "hook ssh (no hook)")
}
