package tm

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/cxmrc"
	"one-clvm/internal/diskimage"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
)

// OpenNebula's datastore driver fs records the format that qemu-img detects, also for a restored raw backup.
func TestFormatOfARestoredBackup(t *testing.T) {
	const backup = "rsync://110//0:6da1c7/backups/110/13/6da1c7/disk.0.0"
	for _, c := range []struct {
		path, recorded string
		want           diskimage.Format
	}{
		{backup, "qcow2", diskimage.QCOW2},
		{backup, "vmdk", ""},
		{backup, "qed", ""},
		{"restic://110//0:6da1c7/var/lib/one/datastores/0/13/backup/disk.0.0", "vpc", ""},
		{"https://example.com/disk.vmdk", "vmdk", diskimage.VMDK},
	} {
		form, err := formOf(&opennebula.Disk{}, &opennebula.Image{Path: c.path, Format: c.recorded}, cxmrc.Defaults(cxmrc.Driver))
		require.NoError(t, err)
		assert.Equal(t, imageForm{mode: tarmode.RAW, format: c.want}, form, "%s as %s", c.path, c.recorded)
	}
}
