package setup

import (
	"context"
	"time"

	"one-clvm/agent/facts"
	sudoers "one-clvm/sudoers.d"
)

// planSudoSettings returns the change that installs sudoers.Settings for the original sudo, or that empties the file
// for sudo-rs, which rejects the settings.
func (n Node) planSudoSettings() (Change, error) {
	if !n.isFile("/usr/bin/sudo") {
		return Change{}, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	isRS, err := facts.IsSudoRS(ctx, n.Runner)
	if err != nil {
		return Change{}, err
	}
	if !isRS {
		return n.sudoRule(rule{facts.SudoersSettings, sudoers.Settings, ""})
	}
	c, err := n.read(facts.SudoersSettings)
	if c.Before != "" {
		c.After, c.Why = "", []string{facts.SudoersSettings + " contains settings that sudo-rs rejects"}
	}
	return c, err
}
