//go:build oned

package oned

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/admin/doctor"
	"one-clvm/agent"
	"one-clvm/agent/facts"
	"one-clvm/cxmrc"
	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/test/lab/cluster"
)

// recordedCluster has the steps of TestFixes that need a cluster. oned and the CLI are real. The facts of the hosts
// node1 and node2 were recorded in the lab, and these hosts are never reached.
type recordedCluster struct{ *site }

// collectView returns doctor's view of oned and of the named hosts.
func (c *recordedCluster) collectView(hosts ...string) *doctor.View {
	remotes := c.variable + "/remotes"
	config, err := cxmrc.LoadBelow(remotes)
	require.NoError(c, err)
	front := doctor.FrontEnd{Name: frontEnd, OpenNebula: c.version, Remotes: remotes, Config: config, Program: cluster.Program, Installed: run.Installed}
	view, err := doctor.Look(c.Context(), front, c.oned, c.readFacts, hosts)
	require.NoError(c, err)
	return view
}

func (c *recordedCluster) readFacts(_ context.Context, host string, _ agent.Request) (agent.Result, error) {
	node, _, _ := strings.Cut(host, ".")
	data, err := os.ReadFile(filepath.Join(c.checkout, "admin/doctor/testdata", node+".json"))
	if err != nil {
		return agent.Result{}, err
	}
	result := agent.Result{Facts: new(facts.Facts)}
	return result, json.Unmarshal(data, result.Facts)
}

// diagnoseWith returns a function that runs doctor's checks after it has applied change to the facts of each node.
func (c *recordedCluster) diagnoseWith(change func(*facts.Facts)) func() []doctor.Finding {
	return func() []doctor.Finding {
		view := c.collectView("node1", "node2")
		for _, n := range view.Nodes {
			change(n.Facts)
		}
		return doctor.Run(view)
	}
}

func (c *recordedCluster) diagnose() []doctor.Finding {
	return doctor.Run(c.collectView("node1", "node2"))
}

func (c *recordedCluster) fixHostName() {
	c.file(".ssh/config", "Host node*\nHostName 127.0.0.1\nPort 1\n")
	c.creates("onecluster create rack")
	c.admin("onecluster adddatastore rack %s", san)
	c.creates("onehost create node1.example.com --im kvm --vm kvm --cluster rack")
	c.pasteFix(doctor.Run(c.collectView("node1.example.com")), "the cluster knows no such node")
	assert.Contains(c, c.admin("onehost show --xml node1"), "<NAME>node1</NAME>")
}

func (c *recordedCluster) fixMissingHost() {
	c.requireFixWorks(c.diagnose, "the cluster has a node node2")
	assert.Contains(c, c.admin("onehost show --xml node2"), "<CLUSTER>rack</CLUSTER>")
}

func (c *recordedCluster) fixWipe() {
	c.updateDatastore(san, "WIPE = discard")
	c.requireFixWorks(c.diagnoseWith(func(f *facts.Facts) {
		for i := range f.Disks {
			f.Disks[i].DiscardMax = 0
		}
	}), "has WIPE=discard")
}

const hostErrorHook = `NAME      = host_error
TYPE      = state
RESOURCE  = HOST
STATE     = ERROR
COMMAND   = "ft/host_error.rb"
ARGUMENTS = "$TEMPLATE -m -p 5"
`

// fixFenceScript configures OpenNebula's fence script as its comments describe, with "true" as the fence agent.
func (c *recordedCluster) fixFenceScript() {
	c.creates("onehook create %s", c.file("hook.txt", hostErrorHook))
	script := c.variable + "/remotes/hooks/ft/fence_host.sh"
	c.edit(script, `(?m)^echo .*not configured.*$`, "")
	c.edit(script, `(?m)^# fence_ilo .* && `, "true && ")
	c.requireFixWorks(c.diagnoseWith(func(f *facts.Facts) {
		f.Cluster, f.DLM, f.LVM.Groups[0].LockManager = nil, nil, lvm.NoLockManager
	}), "must run onehost offline")

	c.admin("onehost update node2 %s --append", c.file("fence.txt", "FENCE_IP = 127.0.0.1\n"))
	fence := c.asOneadmin(script)
	fence.Stdin = strings.NewReader(base64.StdEncoding.EncodeToString([]byte(c.admin("onehost show --xml node2"))))
	c.typed(fence)
	assert.Regexp(c, `STATE +: OFFLINE`, c.admin("onehost show node2"))
}

func (c *recordedCluster) fixHostHook() {
	c.requireFixWorks(c.diagnose, "acts on lost hosts")
}

func (c *recordedCluster) runQueries() {
	view := c.collectView("node1", "node2")
	for i := range view.Oned.Hosts {
		view.Oned.Hosts[i].MemUsage = 1 << 20
	}
	assert.Contains(c, c.pasteFix(doctor.Run(view), "not all could be started again"), "node1")
	var found []doctor.Finding
	for _, drill := range doctor.Drills() {
		found = append(found, drill.Judge(doctor.Subject{Node: "node2", VM: 0}, view, view)...)
	}
	assert.Contains(c, c.pasteFix(found, "does not have VM 0 running"), "VIRTUAL MACHINE 0")
}

// fixOldProbe runs the fix for OpenNebula 5.10 with the installed CLI.
func (c *recordedCluster) fixOldProbe() {
	c.admin("onehost offline node1")
	c.file(c.variable+"/remotes/im/kvm-probes.d/poll.sh", "#!/bin/sh\n")
	old, err := opennebula.ParseVersion("5.10.5")
	require.NoError(c, err)
	c.requireFixWorks(func() []doctor.Finding {
		view := c.collectView("node1")
		view.FrontEnd.OpenNebula, view.Oned.Hosts[0].VMMAD = old, "rhcs"
		return doctor.Run(view)
	}, "OpenNebula's own poll.sh")
	assert.FileExists(c, "/var/tmp/one/im/kvm-probes.d/poll.sh")
}
