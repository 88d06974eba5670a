package opennebula

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
)

// The fake onehost applies the rule of the real CLI (format_file in src/cli/command_parser.rb): the template must be
// a regular file.
func TestFormatUpdateCommand(t *testing.T) {
	bin, tmp := t.TempDir(), t.TempDir()
	const onehost = "#!/bin/sh\ntest -f \"$3\" || exit 255\necho \"$1 $2 $4\"\ncat \"$3\"\nexit \"$STATUS\"\n"
	require.NoError(t, os.WriteFile(filepath.Join(bin, "onehost"), []byte(onehost), 0o700)) //nolint:gosec // The file must be executable.
	command := FormatUpdateCommand("host", 7, Attribute{Name: "A", Value: `it's "$HOME" 100%`}, Attribute{Name: "B"})
	assert.NotContains(t, command, "\n")

	for _, shell := range []string{"sh", "bash"} {
		for status, next := range map[string]string{"0": "succeeded", "3": "failed"} {
			script := "export STATUS=" + status + " TMPDIR=" + tmp + " PATH=" + bin + ":$PATH; " + command + " && echo succeeded || echo failed"
			result, err := run.Exec{}.Run(t.Context(), run.Cmd{Path: shell, Args: []string{"-c", script}})
			require.NoError(t, err)
			assert.Equal(t, "update 7 --append\n"+`A="it's \"$HOME\" 100%"`+"\nB=\n"+next+"\n", string(result.Stdout))
			left, err := os.ReadDir(tmp)
			require.NoError(t, err)
			assert.Empty(t, left)
		}
	}
}
