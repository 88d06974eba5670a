package tm

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/diskimage/diskimagetest"
	"one-clvm/internal/run"
)

// CLONE refuses a truncated file before it contacts the node, which may have a cached copy of the damaged disk.
func TestCloneOfTruncatedFiles(t *testing.T) {
	const prefix, shown = "Error executing image transfer script: ", 100 // of the VM's ERROR in oned
	const line = "clone frontend:IMAGE node1:" + home + "/disk.0 0 100"
	disk := diskimagetest.NewDisk(4 << 20)
	for variant, args := range diskimagetest.Variants {
		t.Run(variant, func(t *testing.T) {
			whole := diskimagetest.Read(t, diskimagetest.Convert(t, disk, variant))
			b, _ := qcow2Bench(t, whole[:len(bytes.TrimRight(whole, "\x00"))-2000])
			b.Runner = run.Exec{}
			for _, image := range b.oned.images {
				image.Format = args[0]
			}
			err := b.call(line)
			require.ErrorContains(t, err, b.image)
			assert.Contains(t, (prefix + err.Error())[:shown], "is truncated")
			assert.Empty(t, b.nodes.asked)

			require.NoError(t, os.WriteFile(b.image, whole, 0o600))
			require.NoError(t, b.call(line))
			assert.Contains(t, string(b.nodes.sent["create"]), string(disk[len(disk)-5000:]))
		})
	}
}
