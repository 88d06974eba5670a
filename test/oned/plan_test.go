//go:build oned

package oned

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/test/lab/labtest"
	"one-clvm/test/testbed"
)

// plannedCLICommands matches the parts of the plan that use OpenNebula's CLI.
var plannedCLICommands = regexp.MustCompile(`(?ms)^export ONE_AUTH=.*?^onedatastore create san.txt\n|^onehost [^\n]*\n`)

// The CLI accepts the commands that "tm-clvm setup plan" prints for the front-end.
func TestPlan(t *testing.T) {
	s := newSite(t, labtest.Cluster{})
	s.step("oned starts", func() {
		s.knowsItself()
		s.installFrontEnd("frontend")
		s.startOned()
	})
	s.step("the plan creates the datastores and hosts", func() {
		plan := s.root("tm-clvm setup plan --nodes %s --disk /dev/mapper/san", "node1,node2")
		script := ""
		for _, part := range plannedCLICommands.FindAllString(plan, -1) {
			script += part
		}
		output := s.typed(run.Cmd{Path: "sh", Args: []string{"-ec", script}, Env: s.environment("root", testbed.Scratch), Dir: testbed.Scratch})
		assert.Equal(s, "ID: 100\nID: 101\nID: 0\nID: 1\n", output)
		assert.Contains(s, s.admin("onedatastore show san"), `BRIDGE_LIST="node1 node2"`)
	})
	// The plan and the playbook wait for this command after a restart of oned.
	s.step("oneacl list fails without a Raft leader", func() {
		s.admin("onezone server-add 0 --name fe --rpc http://127.0.0.1:2633/RPC2")
		s.edit(s.etc+"/oned.conf", `(SERVER_ID\s*=) -1`, "${1} 0")
		s.admin("onezone server-add 0 --name absent --rpc http://127.0.0.1:2733/RPC2")
		s.restartOned()
		assert.Contains(s, s.admin("onehost list"), "node1")
		_, err := run.Exec{}.Run(s.Context(), s.asOneadmin("oneacl", "list"))
		require.Error(s, err)
	})
}
