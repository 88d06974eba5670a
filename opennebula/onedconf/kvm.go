package onedconf

import (
	"regexp"
	"slices"
	"strings"

	"one-clvm/internal/lazyregexp"
	"one-clvm/opennebula"
)

const (
	// StockDriver is the name of OpenNebula's own VM_MAD and IM_MAD for KVM, and of their script directories.
	StockDriver = "kvm"
	// RouterDirectory is the directory below remotes/vmm that the VM_MAD kvm uses after setup. Its scripts pass each
	// driver action to ClusterDriver or to StockDriver.
	RouterDirectory = "one-clvm"
	// MigrateFromFrontEnd is the script in RouterDirectory that starts a live migration on the front-end. For a VM of
	// StockDriver it runs that driver's migrate script on the source host, as OpenNebula does by default.
	MigrateFromFrontEnd = "migrate_frontend"
	// DriverSetting is the setting of cxmrc and of a system datastore that selects the driver of new VMs.
	DriverSetting = "VMM_DRIVER"

	migrateOption = "-l migrate=" + MigrateFromFrontEnd + " "
)

// SupportsRouting reports whether kvm hosts can run VMs of both drivers in this release. OpenNebula 6.0 is the first
// release that writes ds.xml before a deployment, and whose own driver returns a UUID as DEPLOY_ID.
func SupportsRouting(release opennebula.Version) bool { return release.AtLeast(6, 0, 0) }

// IsRouted reports whether the VM_MAD kvm uses RouterDirectory.
func IsRouted(c *opennebula.DaemonConfig) bool {
	settings, _ := c.Driver("VM_MAD", StockDriver)
	return slices.Contains(strings.Fields(settings["ARGUMENTS"]), RouterDirectory)
}

// UsesClusterDriver reports whether ClusterDriver started the VM most recently, according to oned's record. On a kvm
// host, only ClusterDriver sets a DEPLOY_ID of the form one-ID.
func UsesClusterDriver(vm *opennebula.VM, release opennebula.Version) bool {
	last := vm.Last()
	return last != nil && (last.VMMAD == ClusterDriver ||
		last.VMMAD == StockDriver && SupportsRouting(release) && vm.DeployID == opennebula.ServiceName(vm.ID))
}

// localOption matches one_vmm_exec's option that lists the actions to run on the front-end.
var localOption = lazyregexp.New(`(?:^|\s)(?:-l\s*|--local[\s=]+)(\S+)`)

// routeArguments returns the ARGUMENTS of the VM_MAD kvm with RouterDirectory in place of OpenNebula's directory. ok
// is false if the administrator has configured other scripts, or other actions that run on the front-end.
func routeArguments(arguments string) (routed string, ok bool) {
	routed = replaceWord(arguments, StockDriver, RouterDirectory)
	if !slices.Contains(strings.Fields(routed), RouterDirectory) {
		return "", false
	}
	local := localOption.FindStringSubmatch(routed)
	if local == nil {
		return migrateOption + routed, true
	}
	return routed, local[1] == migrateLocal || local[1] == "migrate="+MigrateFromFrontEnd
}

func replaceWord(text, from, to string) string {
	return regexp.MustCompile(`(^|\s)`+regexp.QuoteMeta(from)+`(\s|$)`).ReplaceAllString(text, "${1}"+to+"${2}")
}

// CanRoute reports whether setup can point the VM_MAD kvm at RouterDirectory.
func CanRoute(c *opennebula.DaemonConfig) bool {
	settings, _ := c.Driver("VM_MAD", StockDriver)
	_, ok := routeArguments(settings["ARGUMENTS"])
	return ok
}

// findRoutingGaps returns the change that points the VM_MAD kvm at RouterDirectory, if that change is wanted.
func (w Wiring) findRoutingGaps(c *opennebula.DaemonConfig) []Gap {
	settings, _ := c.Driver("VM_MAD", StockDriver)
	routed, ok := routeArguments(settings["ARGUMENTS"])
	if !w.KVMHosts || w.Xen || !SupportsRouting(w.Release) || !ok || routed == settings["ARGUMENTS"] {
		return nil
	}
	return []Gap{{"VM_MAD kvm does not use the scripts of one-clvm: VMs on kvm hosts do not become cluster resources", func(f *File) (*File, error) {
		return f.set(f.find("VM_MAD", StockDriver), "ARGUMENTS", routed)
	}}}
}

// RestoreStockDriver returns oned.conf with the VM_MAD kvm pointing at OpenNebula's own scripts again.
func RestoreStockDriver(f *File) (*File, error) {
	if !IsRouted(f.Config()) {
		return f, nil
	}
	i := f.find("VM_MAD", StockDriver)
	arguments := strings.Replace(f.attributes[i].get("ARGUMENTS")+" ", migrateOption, "", 1)
	return f.set(i, "ARGUMENTS", replaceWord(strings.TrimSuffix(arguments, " "), RouterDirectory, StockDriver))
}

// FindStockDatastores returns the clvm system datastores that must keep StockDriver when setup first changes the
// VM_MAD kvm. These datastores were in use with an earlier release of one-clvm, on kvm hosts only.
func FindStockDatastores(datastores []opennebula.Datastore, hosts []opennebula.Host) []Datastore {
	var found []Datastore
	for _, ds := range datastores {
		hasHost := func(driver string) bool {
			return slices.ContainsFunc(hosts, func(h opennebula.Host) bool {
				return h.VMMAD == driver && slices.Contains(ds.ClusterIDs, h.ClusterID)
			})
		}
		if ds.IsSystem() && ds.TMMAD == StorageDriver && ds.Template[DriverSetting] == "" && hasHost(StockDriver) && !hasHost(ClusterDriver) {
			found = append(found, Datastore{Datastore: ds, Missing: []opennebula.Attribute{{Name: DriverSetting, Value: StockDriver}}})
		}
	}
	return found
}
