package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// checkHosts checks that the VMs of each cluster node become cluster resources, and that Sunstone can operate them.
func checkHosts(j *judge) {
	if j.Oned.Daemon == nil {
		j.ok("not reported by this version of oned")
		return
	}
	for _, h := range j.Oned.Hosts {
		f := j.factsOf(h.Name)
		switch {
		case h.VMMAD == onedconf.ClusterDriver:
			checkRHCSHost(j, h)
		case f != nil && f.Pacemaker != nil && h.VMMAD != "" && !j.isRoutedHost(h):
			checkUnroutedHost(j, h)
		}
	}
	checkRunningVMs(j)
}

// isRoutedHost reports whether h is a kvm host whose driver actions go through the scripts of one-clvm.
func (v *View) isRoutedHost(h opennebula.Host) bool {
	return h.VMMAD == onedconf.StockDriver && v.Oned.Daemon != nil && onedconf.IsRouted(v.Oned.Daemon)
}

// usesClusterDriver reports whether the VMM driver of one-clvm starts VMs on h.
func (v *View) usesClusterDriver(h opennebula.Host) bool {
	return h.VMMAD == onedconf.ClusterDriver || v.isRoutedHost(h) && v.hasDatastoreWithDriver(h, onedconf.ClusterDriver)
}

// usesStockDriver reports whether OpenNebula's own driver starts VMs of a clvm system datastore on h.
func (v *View) usesStockDriver(h opennebula.Host) bool {
	return h.VMMAD != onedconf.ClusterDriver && (!v.isRoutedHost(h) || v.hasDatastoreWithDriver(h, onedconf.StockDriver))
}

// hasDatastoreWithDriver reports whether h has a clvm system datastore whose VMM_DRIVER is driver.
func (v *View) hasDatastoreWithDriver(h opennebula.Host, driver string) bool {
	return slices.ContainsFunc(v.Oned.Datastores, func(ds opennebula.Datastore) bool {
		return v.has(Node{Name: h.Name}, ds) && v.readDriverSetting(ds) == driver
	})
}

// readDriverSetting returns VMM_DRIVER of a clvm system datastore, and "" for any other datastore.
func (v *View) readDriverSetting(ds opennebula.Datastore) string {
	cfg, ours := v.serves(ds)
	if !ours || cfg == nil || !ds.IsSystem() || ds.TMMAD != onedconf.StorageDriver {
		return ""
	}
	return cfg.String(onedconf.DriverSetting)
}

// supportsKVMHosts reports whether kvm hosts use the scripts of one-clvm, or can use them after setup.
func (v *View) supportsKVMHosts() bool {
	return onedconf.SupportsRouting(v.FrontEnd.OpenNebula) && v.Oned.Daemon != nil && onedconf.CanRoute(v.Oned.Daemon)
}

// formatDriverChange returns the command that gives a host other drivers. The host's VMs keep running.
func formatDriverChange(h opennebula.Host, im, vmm string) string {
	return opennebula.FormatUpdateCommand("host", h.ID, opennebula.Attribute{Name: "IM_MAD", Value: im}, opennebula.Attribute{Name: "VM_MAD", Value: vmm})
}

// formatKVMConversion returns the command after which h is a kvm host that uses the scripts of one-clvm.
func (v *View) formatKVMConversion(h opennebula.Host) string {
	var commands []string
	if !onedconf.IsRouted(v.Oned.Daemon) {
		commands = append(commands, v.FrontEnd.Program+" setup frontend --yes --run")
	}
	if h.VMMAD != onedconf.StockDriver {
		commands = append(commands, formatDriverChange(h, onedconf.StockDriver, onedconf.StockDriver))
	}
	return strings.Join(commands, " && ")
}

func checkRHCSHost(j *judge, h opennebula.Host) {
	const problem = "Sunstone offers no actions for the VMs of this host, because its VM_MAD is rhcs"
	f := j.factsOf(h.Name)
	switch {
	case !j.supportsKVMHosts() || f == nil:
	case f.Suite["vmm-rhcs"] != "" && f.Suite["vmm-rhcs"] != j.FrontEnd.Version:
		// With an earlier release on the node, OpenNebula's own scripts would operate cluster resources.
		j.warn(h.Name, nil, "%s. Upgrade one-clvm-node on this host, then run doctor again to get the command that converts the host", problem)
	default:
		j.warn(h.Name, fix("", "%s", j.formatKVMConversion(h)), "%s. Convert the host to kvm. Its VMs keep running, and each VM gets its actions after its next migration", problem)
	}
}

func checkUnroutedHost(j *judge, h opennebula.Host) {
	command := formatDriverChange(h, j.chooseIM(onedconf.ClusterDriver), onedconf.ClusterDriver)
	if j.supportsKVMHosts() {
		command = j.formatKVMConversion(h)
	}
	if slices.ContainsFunc(j.Oned.VMs, func(vm opennebula.VM) bool {
		return vm.State == opennebula.StateActive && onedconf.UsesClusterDriver(&vm, j.FrontEnd.OpenNebula) && vm.Last().Hostname == h.Name && vm.Last().VMMAD == onedconf.StockDriver
	}) {
		j.fail(h.Name, fix("", "%s", command), "OpenNebula's own scripts operate the cluster resources of this host, because oned.conf has the original VM_MAD kvm: the cluster restarts a VM that OpenNebula stops")
		return
	}
	j.warn(h.Name, fix("", "%s", command), "the host runs Pacemaker, but its VM_MAD %s does not create cluster resources: the cluster does not restart its VMs on another node", h.VMMAD)
}

// checkRunningVMs reports the running VMs that still have the driver from before setup or before a host's conversion.
func checkRunningVMs(j *judge) {
	rhcs, stock := map[string][]string{}, map[string][]string{}
	for _, vm := range j.Oned.VMs {
		last := vm.Last()
		if last == nil || vm.State != opennebula.StateActive || vm.LCMState != opennebula.LCMRunning || !j.isRoutedHost(j.host(last.Hostname)) {
			continue
		}
		f := j.factsOf(last.Hostname)
		wantsCluster := f != nil && f.Pacemaker != nil && slices.ContainsFunc(j.Oned.Datastores, func(ds opennebula.Datastore) bool {
			return ds.ID == last.DatastoreID && j.readDriverSetting(ds) == onedconf.ClusterDriver
		})
		switch {
		case last.VMMAD == onedconf.ClusterDriver:
			rhcs[last.Hostname] = append(rhcs[last.Hostname], strconv.Itoa(vm.ID))
		case wantsCluster && vm.DeployID != "" && !onedconf.UsesClusterDriver(&vm, j.FrontEnd.OpenNebula):
			stock[last.Hostname] = append(stock[last.Hostname], strconv.Itoa(vm.ID))
		}
	}
	for _, host := range sortedKeys(rhcs) {
		j.warn(host, nil, "Sunstone offers no actions for these VMs, because they still have the VM_MAD rhcs: %s. Migrate each VM once to another kvm host (onevm migrate --live VM HOST)", strings.Join(rhcs[host], ", "))
	}
	for _, host := range sortedKeys(stock) {
		j.warn(host, nil, "the cluster does not restart these VMs, because they are not cluster resources: %s. Power each VM off and resume it once (onevm poweroff VM, onevm resume VM)", strings.Join(stock[host], ", "))
	}
}

// chooseIM returns the IM_MAD that goes with a VM_MAD. The IM_MAD rhcs exists since OpenNebula 5.12.
func (v *View) chooseIM(vmm string) string {
	if vmm == onedconf.ClusterDriver && v.FrontEnd.OpenNebula.AtLeast(5, 12, 0) {
		return vmm
	}
	return onedconf.StockDriver
}

// createHost returns the command that registers a node as a host, with the drivers and in the cluster of its peer.
func (v *View) createHost(node string, peer opennebula.Host) string {
	vmm := cmp.Or(peer.VMMAD, onedconf.ClusterDriver)
	command := fmt.Sprintf("onehost create %s -i %s -v %s", node, v.chooseIM(vmm), vmm)
	if peer.ClusterID > 0 {
		command += fmt.Sprintf(" -c %d", peer.ClusterID)
	}
	return command
}
