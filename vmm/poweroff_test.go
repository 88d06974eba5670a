package vmm

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/vmm/cluster"
	"one-clvm/vmm/cluster/clustertest"
)

const (
	disableResource = "cibadmin -M -o resources --timeout=86400 -p"
	vmResource      = `<primitive id="one-42" class="ocf" provider="one-clvm" type="VirtualDomain"><instance_attributes id="one-42-params"><nvpair id="x" name="definition" value="/srv/101/42/domain.xml"/></instance_attributes></primitive>`
)

// newStoppedNode returns a node whose domain has ended. The recorded log is cut after the first line that has reason.
func newStoppedNode(t *testing.T, reason string) *node {
	t.Helper()
	text, err := os.ReadFile("cluster/virsh/testdata/qemu-log.txt")
	require.NoError(t, err)
	log, _, found := strings.Cut(string(text), "reason="+reason)
	require.True(t, found)
	n := defined(t)
	n.rootFiles = map[string]string{"var/log/libvirt/qemu/one-42.log": log + "reason=" + reason + "\n"}
	return n
}

func TestMonitorDisablesTheResourceAfterAGuestShutdown(t *testing.T) {
	n := newStoppedNode(t, "shutdown")
	status, stderr := n.call(t, "monitor", nil)
	assert.Equal(t, ocfSuccess, status, "a failure would be shown in crm_mon and reported to oned")
	assert.Contains(t, stderr, "has powered off")
	assert.Equal(t, []string{disableResource}, n.calls)
	assert.Contains(t, strings.Join(n.configured, ""), `name="target-role" value="Stopped"`)
}

func TestMonitorLetsPacemakerRestartTheVM(t *testing.T) {
	for name, c := range map[string]struct {
		reason, interval string
		change           func(*testing.T, *node)
	}{
		"crash":          {reason: "crashed"},
		"virsh destroy":  {reason: "destroyed"},
		"probe":          {reason: "shutdown", interval: "0"},
		"setting":        {reason: "shutdown", change: func(_ *testing.T, n *node) { n.restarts = true }},
		"no log":         {reason: "shutdown", change: func(_ *testing.T, n *node) { n.rootFiles = nil }},
		"driver action":  {reason: "shutdown", change: func(t *testing.T, n *node) { n.otherVerb(t) }},
		"bad agent.conf": {reason: "shutdown", change: func(_ *testing.T, n *node) { n.unconfigured = errors.New("unknown variable") }},
		"cibadmin fails": {reason: "shutdown", change: func(_ *testing.T, n *node) { n.report = "down" }},
	} {
		t.Run(name, func(t *testing.T) {
			n := newStoppedNode(t, c.reason)
			if c.change != nil {
				c.change(t, n)
			}
			status, stderr := n.call(t, "monitor", map[string]string{"OCF_RESKEY_CRM_meta_interval": cmp.Or(c.interval, "10000")})
			assert.Equal(t, ocfNotRunning, status, stderr)
			assert.Empty(t, n.calls)
		})
	}
}

// pollCluster polls while Pacemaker has the named report. It returns the VMs that are reported as powered off, and
// whether the poll has removed the resource.
func (n *node) pollCluster(t *testing.T, report string) (off []int, removed bool) {
	t.Helper()
	n.skip()
	n.calls, n.report, n.resources = nil, clustertest.Report(t, report), vmResource
	if report == "without the VM" {
		n.resources = ""
	}
	answer := answerOf(t, n.clustered(), n.request(VerbPoll))
	require.Empty(t, answer.Error)
	for _, sight := range answer.Survey.poweredOff() {
		off = append(off, sight.VM)
	}
	return off, strings.Contains(strings.Join(n.calls, "\n"), "cibadmin --delete-all")
}

// newPoweredOffNode returns a node on which the monitor has found that the guest powered off.
func newPoweredOffNode(t *testing.T) *node {
	t.Helper()
	n := newStoppedNode(t, "shutdown")
	status, stderr := n.call(t, "monitor", nil)
	require.Equal(t, ocfSuccess, status, stderr)
	return n
}

func TestPollRemovesTheResourceAndReportsThePowerOff(t *testing.T) {
	n := newPoweredOffNode(t)
	for _, step := range []struct {
		after   time.Duration
		report  string
		off     []int
		removed bool
	}{
		{0, "started on node1", nil, false},
		{0, "stopping on node1", nil, false},
		{2 * poweroffRetention, "stopped", nil, true},
		{0, "without the VM", []int{42}, false},
		{poweroffRetention / 2, "without the VM", []int{42}, false},
		{poweroffRetention / 2, "without the VM", nil, false},
	} {
		n.now = n.now.Add(step.after)
		off, removed := n.pollCluster(t, step.report)
		assert.Equal(t, []any{step.off, step.removed}, []any{off, removed}, "%+v", step)
	}
	assert.NoFileExists(t, n.agent().poweroffFile("one-42"))
}

func TestPollForgetsThePowerOffOfAVMThatRunsAgain(t *testing.T) {
	for report, state := range map[string]string{"started on node1": "running", "started on node2": "", "without the VM": "running"} {
		n := newPoweredOffNode(t)
		n.state = state
		off, _ := n.pollCluster(t, report)
		assert.Empty(t, off, report)
		n.state = ""
		_, removed := n.pollCluster(t, "stopped")
		assert.False(t, removed, "an administrator has disabled the resource: %s", report)
	}
}

func TestPollLeavesTheResourceToADriverAction(t *testing.T) {
	n := newPoweredOffNode(t)
	n.otherVerb(t)
	_, removed := n.pollCluster(t, "stopped")
	assert.False(t, removed)
}

// The VM can be deployed on another node between the poll's survey and the removal.
func TestOnlyAStoppedResourceIsRemoved(t *testing.T) {
	for _, report := range []string{"recovering", "starting", "started on node1", "started on node2"} {
		n := defined(t)
		n.report = clustertest.Report(t, report)
		require.ErrorIs(t, n.clustered().removeStoppedResource(t.Context(), n.request(VerbPoll), t.Logf), cluster.ErrRefused, report)
		assert.Empty(t, n.calls, report)
	}
}

// The monitor dies right after it has disabled the resource, and the first poll dies right after the removal.
func TestPowerOffSurvivesDeadProcesses(t *testing.T) {
	n := newStoppedNode(t, "shutdown")
	n.dies = 1
	require.PanicsWithValue(t, death{}, func() { n.call(t, "monitor", nil) })
	require.Equal(t, []string{disableResource}, n.calls)
	n.dies = 1
	require.PanicsWithValue(t, death{}, func() { n.pollCluster(t, "stopped") })
	require.Contains(t, n.calls[0], "cibadmin --delete-all")
	off, _ := n.pollCluster(t, "without the VM")
	assert.Equal(t, []int{42}, off)
}

// While other VMs are cluster resources, oned treats a VM that the probe does not name as UNKNOWN.
func TestStatusProbesReportAPowerOff(t *testing.T) {
	poweredOff := Sight{VM: 43, Report: cluster.ReportOff, PoweredOff: true}
	line := formatOwnLine(43, "POWEROFF")
	h := newStatusHost(t)
	assert.NotContains(t, h.report("", runningResource, poweredOff), line, "a full report would make the VM a zombie")
	assert.Equal(t, line, h.report("", runningResource, poweredOff))
	assert.Empty(t, h.report("", runningResource, poweredOff))

	answer, err := json.Marshal(Line{Done: true, Survey: &Survey{Clustered: true, VMs: []Sight{runningResource, poweredOff}}})
	require.NoError(t, err)
	d, stdout, _ := front(&peer{says: string(answer) + "\n"}, "")
	require.NoError(t, d.Monitor(t.Context(), ProbeStatus))
	assert.Contains(t, stdout.String(), line, "an rhcs host whose probe has no state directory")
}
