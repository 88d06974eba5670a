package setup

import (
	"fmt"

	"one-clvm/agent/facts"
)

const fenceLibraryFile = "/etc/tmpfiles.d/one-clvm-dlm.conf"

// planFenceLibrary returns the change that links the library name that dlm_stonith needs to Pacemaker's installed
// library. dlm_stonith calls only stonith_api_kick and stonith_api_time, whose signatures are the same in both versions.
func (n Node) planFenceLibrary() (Change, error) {
	missing, err := facts.FindMissingFenceLibrary(n.Root)
	if missing == nil {
		return Change{}, err
	}
	c, err := n.read(fenceLibraryFile)
	c.After = fmt.Sprintf("# dlm_stonith loads Pacemaker's library under an outdated name.\nL+ %s - - - - %s\n", missing.Path, missing.Installed)
	c.Why = []string{"dlm_stonith cannot load " + missing.Path + ": after a node failure, dlm would block all locks"}
	c.Mode, c.Then, c.generated = 0o644, "systemd-tmpfiles --create "+fenceLibraryFile, true
	return c, err
}
