package tm

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An image that may be torn must not become READY without its warning. No other action fails because of a warning.
func TestWarningThatCannotBeStored(t *testing.T) {
	for line, fails := range map[string]bool{
		"cpds node1:" + home + "/disk.0 lv-oneimg-9 -1 0 100": true,
		"mvds node1:" + home + "/disk.0 lv-oneimg-9 0 100":    false,
	} {
		b := newBench(t)
		b.oned.warningErr = io.ErrClosedPipe
		b.Report.Warn("the saved image may be torn")
		err := b.call(line)
		require.Equal(t, fails, err != nil, "%s: %v", line, err)
		assert.Contains(t, b.oned.warnings["image 9"], "may be torn", line)
		assert.Contains(t, b.oned.warnings["VM 0"], "may be torn", line)
	}

	b := newBench(t)
	b.oned.warningErr = io.ErrClosedPipe
	b.Report.Warn("something")
	require.NoError(t, b.call("postbackup node1:"+home+" 0 one-0 - 0 101"))
	assert.Contains(t, b.stderr.String(), "cannot store the warnings")
}

func TestDryRunStoresNoWarning(t *testing.T) {
	b := newBench(t)
	b.DryRun = true
	b.Report.Warn("something")
	require.NoError(t, b.call("cpds node1:"+home+"/disk.0 lv-oneimg-9 -1 0 100"))
	assert.Empty(t, b.oned.warnings)
}
