package onedconf

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"one-clvm/opennebula"
)

// ForeignPoll reports whether hosts with IM_MAD kvm use OpenNebula's own poll.sh, which ignores the cluster. Up to
// OpenNebula 5.10, each upgrade of OpenNebula restores that script.
func ForeignPoll(remotes string) bool {
	theirs, err := os.ReadFile(filepath.Join(remotes, "im/kvm-probes.d/poll.sh"))
	own, ownErr := os.ReadFile(filepath.Join(remotes, "im", ClusterDriver+"-probes.d/poll.sh"))
	return err == nil && ownErr == nil && !bytes.Equal(theirs, own)
}

// findUnlistedDrivers returns a gap for each driver that has a section in oned.conf and scripts below w.Remotes, but
// is missing from its list. An upgrade of OpenNebula causes this: onecfg adds the sections of new drivers, but skips
// a list that contains clvm.
func (w Wiring) findUnlistedDrivers(c *opennebula.DaemonConfig) []Gap {
	if w.Remotes == "" {
		return nil
	}
	var gaps []Gap
	for _, list := range []struct{ kind, option, section, script string }{
		{"TM_MAD", "-d", "TM_MAD_CONF", "tm/%s"},
		{"DATASTORE_MAD", "-d", "DS_MAD_CONF", "datastore/%s"},
		{"DATASTORE_MAD", "-s", "TM_MAD_CONF", "tm/%s/monitor"},
	} {
		listed := c.Argument(list.kind, list.option)
		if len(listed) == 0 { // Without a list, all drivers are allowed.
			continue
		}
		for _, name := range c.DriverNames(list.section) {
			if _, err := os.Stat(filepath.Join(w.Remotes, fmt.Sprintf(list.script, name))); err != nil || name == StorageDriver || slices.Contains(listed, name) {
				continue
			}
			listed = append(listed, name)
			problem := fmt.Sprintf("%s in oned.conf does not list the installed driver %s after %s: datastores cannot use that driver", list.kind, name, list.option)
			gaps = append(gaps, Gap{problem, func(f *File) (*File, error) { return f.setArgument(list.kind, list.option, name, "-d") }})
		}
	}
	return gaps
}
