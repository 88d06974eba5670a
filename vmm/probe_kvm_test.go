package vmm

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/vmm/cluster"
)

const stockUUID = "4a9f7553-7c43-41c3-96dc-73ea370c3c3e"

// formatStockLine returns a line in the format of OpenNebula's state.rb.
func formatStockLine(vm int, state string) string {
	return fmt.Sprintf("VM = [ ID=\"%d\", DEPLOY_ID=\"%s\",  STATE=\"%s\" ]\n", vm, stockUUID, state)
}

func formatOwnLine(vm int, state string) string {
	return fmt.Sprintf("VM = [ ID=\"%d\", DEPLOY_ID=\"one-%[1]d\", STATE=\"%s\" ]\n", vm, state)
}

// statusHost is a cluster node on which the status probe runs repeatedly.
type statusHost struct {
	*testing.T
	directory string
	now       time.Time
}

func newStatusHost(t *testing.T) *statusHost { return &statusHost{t, t.TempDir(), time.Now()} }

// probe returns the probe's output, given the output of state.rb and the agent's answer.
func (h *statusHost) probe(stock string, answer Line) (string, error) {
	text, err := json.Marshal(answer)
	require.NoError(h, err)
	d, stdout, _ := front(&peer{says: string(text) + "\n"}, "")
	d.StatusDir, d.Client = h.directory, 1
	err = KVMStatus{Driver: d, ClusterNode: true, Now: h.now, RunStockProbe: func(context.Context) (string, error) { return stock, nil }}.Print(h.Context())
	return stdout.String(), err
}

func (h *statusHost) report(stock string, vms ...Sight) string {
	output, err := h.probe(stock, Line{Done: true, Survey: &Survey{Clustered: true, VMs: vms}})
	require.NoError(h, err)
	return output
}

var (
	runningResource = Sight{VM: 42, Report: cluster.ReportRunning, Here: true, Resource: true}
	runningStockVM  = Sight{VM: 7, Report: cluster.ReportRunning, Here: true}
)

const stockFullReport = "SYNC_STATE=yes\nMISSING_STATE=POWEROFF\n"

func TestKVMStatusMergesBothDrivers(t *testing.T) {
	h := newStatusHost(t)
	assert.Equal(t, "SYNC_STATE=yes\nMISSING_STATE=UNKNOWN\n"+formatOwnLine(42, "RUNNING")+formatOwnLine(7, "UNKNOWN")+formatStockLine(7, "RUNNING"),
		h.report(stockFullReport+formatStockLine(42, "RUNNING")+formatStockLine(7, "RUNNING"), runningStockVM, runningResource))

	moved := Sight{VM: 42, Report: cluster.ReportUnknown, Resource: true}
	assert.Empty(t, h.report(stockFullReport+formatStockLine(42, "POWEROFF"), runningStockVM, moved), "a VM that the cluster moves is not POWEROFF")
	assert.Equal(t, formatStockLine(7, "POWEROFF"), h.report(formatStockLine(7, "POWEROFF"), moved))
}

// state.rb loses its database when the scripts are synchronized, and then never reports a VM that has stopped.
func TestKVMStatusReportsAStockVMThatHasDisappeared(t *testing.T) {
	h := newStatusHost(t)
	h.report("", runningStockVM, runningResource)
	assert.Empty(t, h.report("", runningResource))
	h.now = h.now.Add(lately)
	assert.Equal(t, formatOwnLine(7, "POWEROFF"), h.report("", runningResource))
	h.now = h.now.Add(stockRetention)
	assert.Empty(t, h.report(formatStockLine(7, "POWEROFF"), runningResource))
}

func TestKVMStatusOfAVMThatBecomesAResource(t *testing.T) {
	h := newStatusHost(t)
	h.report("", runningStockVM)
	starting := Sight{VM: 7, Report: cluster.ReportUnknown, Here: true, Busy: true}
	assert.Empty(t, h.report(formatStockLine(7, "RUNNING"), starting))
	started := Sight{VM: 7, Report: cluster.ReportRunning, Here: true, Resource: true}
	assert.Equal(t, formatOwnLine(7, "RUNNING"), h.report(formatStockLine(7, "RUNNING"), started))
}

func TestKVMStatusWhileTheClusterIsDown(t *testing.T) {
	h, down := newStatusHost(t), Line{Done: true, Error: "the cluster is down"}
	stock := stockFullReport + formatStockLine(7, "RUNNING") + formatStockLine(42, "POWEROFF")
	output, err := h.probe(stock, down)
	require.ErrorContains(t, err, down.Error)
	assert.Empty(t, output)

	h.report("", runningStockVM, runningResource)
	output, err = h.probe(stock, down)
	require.NoError(t, err)
	assert.Equal(t, formatStockLine(7, "RUNNING"), output)
}
