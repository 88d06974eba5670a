package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent/facts"
	"one-clvm/opennebula"
)

func TestCheckHosts(t *testing.T) {
	const (
		setup = "/usr/libexec/one-clvm/tm-clvm setup frontend --yes --run"
		uuid  = "4a9f7553-7c43-41c3-96dc-73ea370c3c3e"
	)
	setArguments := func(v *View, arguments string) {
		v.Oned.Daemon = must(opennebula.ParseDaemonConfig(strings.NewReader(strings.Replace(daemonConf, "-l migrate=migrate_frontend -t 15 -r 0 one-clvm -p", arguments, 1))))
	}
	toKVM, toRHCS := formatDriverChange(opennebula.Host{}, "kvm", "kvm"), formatDriverChange(opennebula.Host{}, "rhcs", "rhcs")
	for _, c := range []struct {
		name     string
		edit     func(v *View, running *opennebula.VM)
		severity Severity
		text     string
		fix      string
	}{
		{"cluster resource on a kvm host", func(*View, *opennebula.VM) {}, OK, "", ""},
		{"rhcs host", func(v *View, _ *opennebula.VM) { v.Oned.Hosts[0].VMMAD = "rhcs" }, Warn, "Convert the host to kvm", toKVM},
		{"rhcs host before setup", func(v *View, _ *opennebula.VM) {
			v.Oned.Hosts[0].VMMAD = "rhcs"
			setArguments(v, "-t 15 -r 0 kvm -p")
		}, Warn, "Convert the host to kvm", setup + " && " + toKVM},
		{"rhcs host with an earlier release", func(v *View, _ *opennebula.VM) {
			v.Oned.Hosts[0].VMMAD, v.Nodes[0].Facts.Suite = "rhcs", map[string]string{"vmm-rhcs": "0.9"}
		}, Warn, "Upgrade one-clvm-node", ""},
		{"rhcs host under OpenNebula 5.12", func(v *View, _ *opennebula.VM) {
			v.Oned.Hosts[0].VMMAD, v.FrontEnd.OpenNebula = "rhcs", opennebula.Version{Major: 5, Minor: 12}
		}, OK, "", ""},
		{"kvm host before setup", func(v *View, running *opennebula.VM) {
			running.DeployID = uuid
			setArguments(v, "-t 15 -r 0 kvm -p")
		}, Warn, "does not create cluster resources", setup},
		{"an upgrade has restored the VM_MAD", func(v *View, _ *opennebula.VM) { setArguments(v, "-t 15 -r 0 kvm -p") }, Fail, "original VM_MAD kvm", setup},
		{"VM_MAD with other scripts", func(v *View, running *opennebula.VM) {
			running.DeployID = uuid
			setArguments(v, "-t 15 -r 0 custom")
		}, Warn, "does not create cluster resources", toRHCS},
		{"VM from before the conversion", func(_ *View, running *opennebula.VM) { running.Last().VMMAD = "rhcs" }, Warn, "still have the VM_MAD rhcs: 42.", ""},
		{"VM from before setup", func(_ *View, running *opennebula.VM) { running.DeployID = uuid }, Warn, "not cluster resources: 42.", ""},
		{"VM of another datastore", func(_ *View, running *opennebula.VM) { running.DeployID, running.Last().DatastoreID = uuid, 7 }, OK, "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := healthy(t)
			v.Nodes[0].Facts.Pacemaker = &facts.Pacemaker{}
			running := &v.Oned.VMs[0]
			running.LCMState, running.DeployID, running.Last().VMMAD, running.Last().DatastoreID = opennebula.LCMRunning, "one-42", "kvm", 0
			c.edit(v, running)
			found := slices.DeleteFunc(Run(v), func(f Finding) bool { return f.Check != "hosts" })
			require.Len(t, found, 1)
			assert.Equal(t, c.severity, found[0].Severity)
			assert.Contains(t, found[0].Text, c.text)
			if c.fix == "" {
				assert.Nil(t, found[0].Fix)
				return
			}
			require.NotNil(t, found[0].Fix)
			assert.Equal(t, c.fix, found[0].Fix.Command)
		})
	}
}
