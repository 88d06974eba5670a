package sudoers_test

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	sudoers "one-clvm/sudoers.d"
)

// The visudo of sudo-rs 0.2.5 and 0.2.15 accepts exactly this form. It rejects requiretty, log_input and log_output.
// Release 0.2.5 also rejects !setenv, and release 0.2.15 rejects the tags NOLOG_INPUT and NOLOG_OUTPUT.
var portable = regexp.MustCompile(`^(?:#.*\n|\n)*Defaults!(\S+) !use_pty, env_reset\n\noneadmin ALL = \(root:root\) NOPASSWD: NOSETENV: (\S+) \w+\n$`)

func TestRulesUseOnlyWhatSudoRSAccepts(t *testing.T) {
	for _, rule := range []string{sudoers.Rule, sudoers.VMMRule, sudoers.HookRule} {
		m := portable.FindStringSubmatch(rule)
		require.NotNil(t, m, rule)
		assert.Equal(t, m[1], m[2])
		assert.Contains(t, sudoers.Settings, "\nDefaults!"+m[1]+" !requiretty, !log_input, !log_output\n")
	}
}
