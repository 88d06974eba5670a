package domain

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// After a cold migration, the checkpoint and the stored definition name the devices of the former VG.
func TestDiskFollowsItsVolumeToAnotherVG(t *testing.T) {
	devices := []string{
		"/dev/vg-one/lv-one-0-0", "/dev/vg-two/lv-one-0-0",
		"/var/lib/one-clvm/vg/vg-one/dev/lv-one-0-0", "/var/lib/one-clvm/vg/vg-two/dev/lv-one-0-0",
	}
	for _, from := range devices {
		for _, to := range devices {
			moved := owner()
			moved.Volumes[0] = to
			d, err := ReadSaved(strings.NewReader(edit(t, firstSource, "<source dev='"+from+"'/>")), moved)
			require.NoError(t, err, "from %s to %s", from, to)
			assert.Equal(t, to, d.Disks[0].Path)
		}
	}
	_, err := ReadSaved(strings.NewReader(edit(t, firstSource, "<source dev='/var/lib/one-clvm/vg/vg-one/dev/lv-one-1-0'/>")), owner())
	require.ErrorIs(t, err, ErrRefused, "the volume of another VM")
}
