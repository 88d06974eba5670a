package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"one-clvm/agent/facts"
)

func TestSudoRSNeedsNoSettings(t *testing.T) {
	v := healthy(t)
	f := v.Nodes[0].Facts
	f.SudoRS, f.Files[facts.SudoersSettings] = true, facts.File{Missing: true}
	assert.True(t, Clean(Run(v)))
}

func TestOlderNodeKeepsItsSudoRule(t *testing.T) {
	const released = `# An earlier comment.

Defaults!/usr/libexec/one-clvm/tm-clvm !requiretty, !use_pty, !log_input, !log_output, env_reset, !setenv

oneadmin ALL = (root:root) NOPASSWD: NOSETENV: /usr/libexec/one-clvm/tm-clvm agent
`
	for content, clean := range map[string]bool{released: true, released + "#include /tmp/more\n": false} {
		v := healthy(t)
		change(v.Nodes[0].Facts, facts.SudoersFile, func(f *facts.File) { f.Content = content })
		assert.Equal(t, clean, Clean(Run(v)), content)
	}
}
