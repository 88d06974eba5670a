package setup

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent/facts"
	"one-clvm/internal/run"
	sudoers "one-clvm/sudoers.d"
)

// The versions are the recorded output of "sudo --version".
func TestSudoSettingsFollowTheImplementation(t *testing.T) {
	original := run.Result{Stdout: []byte("Sudo version 1.9.13p3\n")}
	for _, sudoRS := range []run.Result{{Stderr: []byte("sudo-rs 0.2.5\n")}, {Stdout: []byte("sudo-rs 0.2.15\n")}} {
		root := t.TempDir()
		put(t, filepath.Join(root, "usr/bin/sudo"), "", 0o755)
		settings := filepath.Join(root, facts.SudoersSettings)
		setUp := func(version run.Result) {
			n := Node{Root: root, Groups: []string{"vg-one"}, Runner: run.Func(func(context.Context, run.Cmd) (run.Result, error) { return version, nil })}
			changes, err := n.Changes()
			require.NoError(t, err)
			makeAll(t, changes)
			changes, err = n.Changes()
			require.NoError(t, err)
			assert.Empty(t, changes)
		}
		setUp(sudoRS)
		assert.NoFileExists(t, settings)
		setUp(original)
		assert.Equal(t, sudoers.Settings, get(t, settings))
		setUp(sudoRS)
		assert.Empty(t, get(t, settings))
	}
}
