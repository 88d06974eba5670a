package opennebula

import (
	"bytes"
	"os"
	"path"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const recordedCancel = "testdata/calls/run1-0170-vmm-rhcs-cancel.stdin.xml"

func TestReadVMLocation(t *testing.T) {
	recorded, err := os.ReadFile(recordedCancel)
	require.NoError(t, err)
	location, err := ReadVMLocation(bytes.NewReader(recorded))
	require.NoError(t, err)
	assert.Equal(t, "/var/lib/one/datastores/101/0", location.Directory())

	_, err = ReadVMLocation(strings.NewReader("<VMM_DRIVER_ACTION_DATA><VM><ID>1</ID></VM></VMM_DRIVER_ACTION_DATA>"))
	assert.ErrorIs(t, err, ErrDocument)
}

func FuzzReadVMLocation(f *testing.F) {
	recorded, err := os.ReadFile(recordedCancel)
	require.NoError(f, err)
	f.Add(recorded)
	f.Fuzz(func(t *testing.T, data []byte) {
		if location, err := ReadVMLocation(bytes.NewReader(data)); err == nil {
			require.Equal(t, strconv.Itoa(location.VM), path.Base(location.Directory()))
		}
	})
}
