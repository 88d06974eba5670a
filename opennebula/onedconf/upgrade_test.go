package onedconf

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// migrator has the layouts that "onecfg generate" writes: quoted and folded values, and keys in varying order.
const migrator = `patches:
    /etc/one/oned.conf:
        change:
        -   path:
            - TM_MAD
            key: ARGUMENTS
            value: '"-t 15 -d a,b,c"'
            old: '"-t 15 -d a,b"'
            state: set
        -   path:
            - DATASTORE_MAD
            key: ARGUMENTS
            value: >-
                "-t 15 -d d,e
                -s a,c"
            old: >-
                "-t 15 -d d -s a"
        -   path:
            - MARKET_MAD
            key: ARGUMENTS
            value: '"-t 15 -d x,y"'
            old: '"-t 15 -d x"'
        -   path:
            - TM_MAD
            key: ARGUMENTS
            value: '"-t 15 -d z"'
            state: ins
    /etc/one/vmm_exec/vmm_execrc:
        change:
        -   path: []
            key: LIVE_DISK_SNAPSHOTS
            state: set
            extra: {}
            value: >-
                "kvm-a
                kvm-c"
            old: '"kvm-a"'
`

func TestReadListUpgrades(t *testing.T) {
	directory := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(directory, "7.0.0_to_7.2.0.yaml"), []byte(migrator), 0o644))
	upgrades, err := ReadListUpgrades(directory)
	require.NoError(t, err)
	assert.Equal(t, []ListUpgrade{
		{DriverList{"TM_MAD", "-d"}, []string{"a", "b"}, []string{"a", "b", "c"}},
		{DriverList{"DATASTORE_MAD", "-d"}, []string{"d"}, []string{"d", "e"}},
		{DriverList{"DATASTORE_MAD", "-s"}, []string{"a"}, []string{"a", "c"}},
		{LiveSnapshots, []string{"kvm-a"}, []string{"kvm-a", "kvm-c"}},
	}, upgrades)

	upgrades, err = ReadListUpgrades(filepath.Join(directory, "missing"))
	require.NoError(t, err)
	assert.Empty(t, upgrades)
}

func TestFindSkippedDrivers(t *testing.T) {
	list := DriverList{"TM_MAD", "-d"}
	upgrades := []ListUpgrade{
		{list, []string{"a", "c"}, []string{"a", "c", "d"}},
		{list, []string{"a", "b"}, []string{"a", "c"}},
		{LiveSnapshots, []string{"a"}, []string{"a", "x"}},
	}
	assert.Equal(t, []string{"c", "d"}, FindSkippedDrivers(upgrades, list, []string{"a", "b", "clvm"}), "two upgrades")
	assert.Empty(t, FindSkippedDrivers(upgrades, list, []string{"a", "c", "d", "clvm"}), "a current list")
	assert.Empty(t, FindSkippedDrivers(upgrades, list, []string{"a", "clvm"}), "the administrator has shortened the list")
	assert.Empty(t, FindSkippedDrivers(upgrades, list, nil), "without a list, all drivers are allowed")
}

func FuzzParseListUpgrades(f *testing.F) {
	f.Add(migrator)
	f.Fuzz(func(t *testing.T, text string) {
		upgrades := parseListUpgrades(text)
		for _, upgrade := range upgrades {
			skipped := FindSkippedDrivers(upgrades, upgrade.List, upgrade.Old)
			require.Empty(t, FindSkippedDrivers(upgrades, upgrade.List, append(skipped, upgrade.Old...)))
		}
	})
}
