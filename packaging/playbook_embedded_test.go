//go:build embedded

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
)

// distributionPlay runs the playbook's check on every host, with the facts that the inventory gives.
const distributionPlay = `- hosts: all
  gather_facts: false
  tasks:
    - ansible.builtin.include_role: {name: settings, tasks_from: distributions}
      vars: {ansible_facts: "{{ facts }}"}
`

func TestPlaybookRefusesDistributions(t *testing.T) {
	cases := []struct{ group, family, name, version, lockManager, refusal string }{
		{"node", "Debian", "Debian", "13.1", "dlm", ""},
		{"node", "Debian", "Ubuntu", "24.04", "dlm", ""},
		{"node", "Debian", "Ubuntu", "22.04", "dlm", "cannot create a cluster on Ubuntu 22.04"},
		{"node", "Debian", "Ubuntu", "22.04", "sanlock", ""},
		{"node", "RedHat", "AlmaLinux", "9.6", "dlm", ""},
		{"node", "RedHat", "AlmaLinux", "10.0", "dlm", "neither dlm nor GFS2"},
		{"node", "RedHat", "AlmaLinux", "10.0", "sanlock", ""},
		{"node", "RedHat", "Fedora", "42.0", "dlm", ""},
		{"node", "Suse", "SLES", "15.6", "sanlock", "cannot install on SLES"},
		{"frontend", "RedHat", "AlmaLinux", "10.0", "dlm", ""},
	}
	var inventory strings.Builder
	for i, c := range cases {
		major, _, _ := strings.Cut(c.version, ".")
		fmt.Fprintf(&inventory, "[%s]\nhost%d one_clvm_lock_manager=%s facts=\"{'os_family': '%s', 'distribution': '%s', "+
			"'distribution_version': '%s', 'distribution_major_version': '%s'}\"\n", c.group, i, c.lockManager, c.family, c.name, c.version, major)
	}
	directory := t.TempDir()
	require.NoError(t, os.WriteFile(directory+"/inventory", []byte(inventory.String()), 0o600))
	require.NoError(t, os.WriteFile(directory+"/play.yml", []byte(distributionPlay), 0o600))
	roles, err := filepath.Abs("ansible/roles")
	require.NoError(t, err)

	result, err := run.Exec{}.Run(t.Context(), run.Cmd{
		Path: "ansible-playbook", Args: []string{"--connection", "local", "--inventory", "inventory", "play.yml"}, Dir: directory,
		Env: []string{"ANSIBLE_ROLES_PATH=" + roles, "HOME=" + directory, "LC_ALL=C.UTF-8"},
	})
	require.Error(t, err)
	for i, c := range cases {
		if c.refusal == "" {
			assert.Regexp(t, fmt.Sprintf(`(?m)^host%d .* failed=0 `, i), string(result.Stdout), "%v", c)
		} else {
			assert.Regexp(t, fmt.Sprintf(`(?m)^fatal: \[host%d\].*%s`, i, c.refusal), string(result.Stdout), "%v", c)
		}
	}
}
