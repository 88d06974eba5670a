package vmm

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/cxmrc"
)

// routeCase is the state of a kvm host for VM 42.
type routeCase struct {
	name         string
	tm, template string   // of the system datastore
	files        []string // in the VM directory; "NAME->TARGET" is a symbolic link
	resource     bool
	clusterErr   error
	configErr    error
	want         string // the driver, or "" for an error
}

var errNoCluster, errBadConfig = errors.New("the cluster does not answer"), errors.New("invalid cxmrc")

// prepare returns the router, the VM directory and the datastore's XML.
func (c routeCase) prepare(t *testing.T) (router Router, directory, datastore string) {
	t.Helper()
	directory = filepath.Join(t.TempDir(), "101/42")
	datastore = fmt.Sprintf("<DATASTORE><ID>101</ID><TYPE>1</TYPE><TM_MAD>%s</TM_MAD><BASE_PATH>%s</BASE_PATH><TEMPLATE>%s</TEMPLATE></DATASTORE>",
		c.tm, filepath.Dir(directory), c.template)
	require.NoError(t, os.MkdirAll(directory, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(directory, "ds.xml"), []byte(datastore), 0o644))
	for _, file := range c.files {
		if name, target, isLink := strings.Cut(file, "->"); isLink {
			require.NoError(t, os.Symlink(target, filepath.Join(directory, name)))
		} else {
			require.NoError(t, os.WriteFile(filepath.Join(directory, name), nil, 0o644))
		}
	}
	return Router{
		LoadConfig: func() (*cxmrc.Config, error) { return cxmrc.Defaults(cxmrc.Driver), c.configErr },
		IsResource: func(_ context.Context, vm int) (bool, error) { return c.resource && vm == 42, c.clusterErr },
	}, directory, datastore
}

const stockSetting = "<VMM_DRIVER>kvm</VMM_DRIVER>"

func TestChooseDeployDriver(t *testing.T) {
	for _, c := range []routeCase{
		{name: "clvm datastore", tm: "clvm", want: "rhcs"},
		{name: "VM of the stock driver", tm: "clvm", files: []string{"deployment.0"}, want: "rhcs"},
		{name: "other datastore", tm: "local", configErr: errBadConfig, clusterErr: errNoCluster, want: "kvm"},
		{name: "VMM_DRIVER", tm: "clvm", template: stockSetting, want: "kvm"},
		{name: "former resource", tm: "clvm", template: stockSetting, files: []string{"domain.xml", "disk.0->/dev/null"}, want: "kvm"},
		{name: "former resource with an inactive disk", tm: "clvm", template: stockSetting, files: []string{"domain.xml", "disk.0->/dev/vg-none/lv"}, want: "rhcs"},
		{name: "still a resource", tm: "clvm", template: stockSetting, files: []string{"domain.xml"}, resource: true, want: "rhcs"},
		{name: "perhaps still a resource", tm: "clvm", template: stockSetting, files: []string{"domain.xml"}, clusterErr: errNoCluster},
		{name: "invalid cxmrc", tm: "clvm", configErr: errBadConfig},
		{name: "invalid VMM_DRIVER", tm: "clvm", template: "<VMM_DRIVER>../x</VMM_DRIVER>"},
	} {
		t.Run(c.name, func(t *testing.T) {
			router, directory, _ := c.prepare(t)
			driver, err := router.ChooseDeployDriver(t.Context(), filepath.Join(directory, "deployment.1"))
			assert.Equal(t, c.want, driver)
			assert.Equal(t, c.want == "", err != nil, "%v", err)
			if c.want == "kvm" {
				assert.NoFileExists(t, filepath.Join(directory, definitionName), "later actions would go to the cluster driver")
			}
		})
	}
}

func TestChooseDriver(t *testing.T) {
	for _, c := range []routeCase{
		{name: "started by the cluster driver", tm: "clvm", template: stockSetting, files: []string{"deployment.0", "domain.xml"}, want: "rhcs"},
		{name: "started by the stock driver", tm: "clvm", files: []string{"deployment.0"}, clusterErr: errNoCluster, configErr: errBadConfig, want: "kvm"},
		{name: "resource without a directory", tm: "clvm", template: stockSetting, resource: true, want: "rhcs"},
		{name: "perhaps a resource", tm: "clvm", template: stockSetting, clusterErr: errNoCluster, want: "rhcs"},
		{name: "never started", tm: "clvm", want: "rhcs"},
		{name: "never started in another datastore", tm: "local", clusterErr: errNoCluster, want: "kvm"},
	} {
		t.Run(c.name, func(t *testing.T) {
			router, _, datastore := c.prepare(t)
			data := []byte("<VMM_DRIVER_ACTION_DATA><VM><ID>42</ID></VM>" + datastore + "</VMM_DRIVER_ACTION_DATA>")
			for _, stdin := range [][]byte{data, base64.StdEncoding.AppendEncode(nil, data)} {
				driver, err := router.ChooseDriver(t.Context(), stdin)
				require.NoError(t, err)
				assert.Equal(t, c.want, driver)
			}
		})
	}
}

// Every action that the real one_vmm_exec calls carries the data from which the router finds the VM directory.
func TestChooseDriverOfRecordedActions(t *testing.T) {
	files, err := filepath.Glob("../opennebula/testdata/calls/*-vmm-rhcs-*.stdin.xml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	router, _, _ := routeCase{}.prepare(t)
	for _, file := range files {
		stdin, err := os.ReadFile(file)
		require.NoError(t, err)
		driver, err := router.ChooseDriver(t.Context(), stdin)
		if strings.Contains(file, "-deploy.") { // Its input is the domain XML.
			require.ErrorContains(t, err, "cannot choose the VM's driver")
			continue
		}
		require.NoError(t, err, file)
		assert.Equal(t, "rhcs", driver, file)
	}
}
