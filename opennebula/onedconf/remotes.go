package onedconf

import (
	"bytes"
	"os"
	"path/filepath"
)

// ForeignPoll reports whether hosts with IM_MAD kvm use OpenNebula's own poll.sh, which ignores the cluster. Up to
// OpenNebula 5.10, each upgrade of OpenNebula restores that script.
func ForeignPoll(remotes string) bool {
	theirs, err := os.ReadFile(filepath.Join(remotes, "im/kvm-probes.d/poll.sh"))
	own, ownErr := os.ReadFile(filepath.Join(remotes, "im", ClusterDriver+"-probes.d/poll.sh"))
	return err == nil && ownErr == nil && !bytes.Equal(theirs, own)
}
