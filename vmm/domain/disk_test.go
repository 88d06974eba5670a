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

// attachDriver attaches disk 5 with the given driver attributes, and returns the XML that libvirt receives. settings
// are further elements of the domain.
func attachDriver(t *testing.T, settings, target, attributes string) string {
	t.Helper()
	vm := owner()
	vm.Volumes[5] = "/dev/vg-one/lv-one-0-5"
	d, err := Read(strings.NewReader(`<domain type="kvm"><name>one-0</name><vcpu>3</vcpu>`+settings+`</domain>`), vm)
	require.NoError(t, err)
	require.NoError(t, d.Attach(`<disk type="file" device="disk"><driver name="qemu" type="raw" `+attributes+`/><source file="`+home+`/disk.5"/><target dev="`+target+`"/></disk>`))
	return d.Device(target, "").Document
}

func TestCacheModeOfAVolume(t *testing.T) {
	for given, want := range map[string]string{
		``: "none", `cache="default"`: "none", `cache="none"`: "none", `cache="directsync"`: "directsync",
		`cache="writeback"`: "writeback", `cache="writethrough"`: "writethrough", `cache="unsafe"`: "unsafe",
		`cache="writeback" io="threads"`: "writeback", `cache="writeback" io="native"`: "none", `cache="directsync" io="native"`: "directsync",
	} {
		assert.Contains(t, attachDriver(t, "", "vdb", given), `cache="`+want+`"`, given)
		d, err := Read(strings.NewReader(edit(t, "cache='none'", given)), owner())
		require.NoError(t, err)
		assert.Contains(t, d.Device("vda", "").Document, `cache="`+want+`"`, given)
	}
}
