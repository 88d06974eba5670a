//go:build embedded

package sudoers_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	sudoers "one-clvm/sudoers.d"
	"one-clvm/test/testbed"
)

func TestMain(m *testing.M) { testbed.Main(m.Run) }

// Whole disks go through sudo: where a site has it log input and output, none of them is kept.
func TestNothingIsLogged(t *testing.T) {
	m, err := testbed.Start(t.Context(), testbed.Options{Program: "/usr/bin/wc", GroupSize: "-"})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, m.Stop()) })
	logs := t.TempDir()
	require.NoError(t, os.WriteFile("/etc/sudoers.d/00-site", []byte("Defaults requiretty, log_input, log_output, iolog_dir="+logs+"\n"), 0o440))
	require.NoError(t, os.WriteFile("/etc/sudoers.d/one-clvm-settings", []byte(sudoers.Settings), 0o440))
	r, err := m.Run(t.Context(), testbed.Command{Argv: []string{"sudo", "-n", "/usr/libexec/one-clvm/tm-clvm", "agent"}, Stdin: "a disk"})
	require.NoError(t, err)
	assert.NotEqual(t, 0, r.Status, "wc finds no file agent")
	assert.NotContains(t, r.Stderr, "tty")
	kept, err := os.ReadDir(logs)
	require.NoError(t, err)
	assert.Empty(t, kept)
}
