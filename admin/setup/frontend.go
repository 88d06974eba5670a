package setup

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"one-clvm/internal/assignment"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// FrontEnd is the machine that oned runs on.
type FrontEnd struct {
	OnedConf string // path; the other files of oned are beside it
	HookConf string // path of the hook's configuration
	Remotes  string // directory of the drivers' scripts; "" is not looked at
	Wiring   onedconf.Wiring
}

// Changes are those that its files need; none where nothing is missing.
func (f FrontEnd) Changes() ([]Change, error) {
	files, err := changes(f.onedConf, f.monitor, f.snapshots, f.xen, f.hook)
	if err != nil {
		return nil, err
	}
	scripts, err := f.planHostScripts()
	return append(scripts, files...), err // The hosts get the scripts before oned restarts and uses them.
}

// PlanRemoval returns the change that makes kvm hosts independent of the package one-clvm-frontend.
func (f FrontEnd) PlanRemoval() ([]Change, error) {
	return changes(func() (Change, error) {
		c, err := read(f.OnedConf)
		if err != nil || c.Missing {
			return Change{}, err
		}
		return c.edited(func(conf *onedconf.File) (*onedconf.File, []string, error) {
			if !onedconf.IsRouted(conf.Config()) {
				return conf, nil, nil
			}
			after, err := onedconf.RestoreStockDriver(conf)
			return after, []string{"VM_MAD kvm uses the scripts of one-clvm"}, err
		})
	})
}

const restart = "systemctl restart opennebula"

// edited is one of oned's own files with what edit makes of it, and why.
func (c Change) edited(edit func(*onedconf.File) (after *onedconf.File, why []string, err error)) (Change, error) {
	parsed, err := onedconf.Parse(c.Before)
	if err == nil {
		parsed, c.Why, err = edit(parsed)
	}
	if err != nil {
		return c, fmt.Errorf("%s: %w", c.Path, err)
	}
	c.After, c.Then = parsed.String(), restart
	return c, nil
}

func (f FrontEnd) onedConf() (Change, error) {
	c, err := read(f.OnedConf)
	if err != nil {
		return c, err
	}
	if c.Missing {
		return c, fmt.Errorf("%s: there is no such file: is OpenNebula installed here? --oned-conf names another one", f.OnedConf)
	}
	return c.edited(func(conf *onedconf.File) (*onedconf.File, []string, error) {
		after, gaps, err := f.completeWiring().Edit(conf)
		var why []string
		for _, gap := range gaps {
			why = append(why, gap.Problem)
		}
		return after, why, err
	})
}

// monitor: since 5.12 the drivers that ask hosts are in a file of their own. One that is not there
// is not made: with the suite's section alone no other host would be asked.
func (f FrontEnd) monitor() (Change, error) {
	c, err := read(filepath.Join(filepath.Dir(f.OnedConf), "monitord.conf"))
	if err != nil || c.Missing {
		return Change{}, err
	}
	return c.edited(func(conf *onedconf.File) (*onedconf.File, []string, error) {
		after, problem, err := f.Wiring.EditMonitor(conf)
		if problem == "" {
			return after, nil, err
		}
		return after, []string{problem}, err
	})
}

// snapshots: since 4.14 oned takes snapshots of running VMs for those pairs of a VMM and a TM
// only that vmm_execrc names.
func (f FrontEnd) snapshots() (Change, error) {
	if !f.Wiring.Release.AtLeast(4, 14, 0) {
		return Change{}, nil
	}
	pairs := []string{"kvm-" + onedconf.StorageDriver}
	if f.Wiring.Clusters {
		pairs = append(pairs, onedconf.ClusterDriver+"-"+onedconf.StorageDriver)
	}
	c, err := read(filepath.Join(filepath.Dir(f.OnedConf), "vmm_exec/vmm_execrc"))
	if err != nil {
		return c, err
	}
	listed, _ := assignment.Find(c.Before, onedconf.LiveSnapshots.Attribute)
	pairs = append(pairs, onedconf.FindSkippedDrivers(f.Wiring.Upgrades, onedconf.LiveSnapshots, strings.Fields(listed.Text))...)
	var missing []string
	c.After, missing = assignment.AddWords(c.Before, onedconf.LiveSnapshots.Attribute, pairs...)
	if len(missing) > 0 {
		c.Why = []string{fmt.Sprintf("LIVE_DISK_SNAPSHOTS does not name %s: no snapshots of running VMs' disks", strings.Join(missing, ", "))}
	}
	c.Then = restart
	return c, nil
}

// xen: disks are block devices.
func (f FrontEnd) xen() (Change, error) {
	if !f.Wiring.Clusters || !f.Wiring.Xen {
		return Change{}, nil
	}
	c, err := read(filepath.Join(filepath.Dir(f.OnedConf), f.Wiring.XenDefaults()))
	if err != nil {
		return c, err
	}
	return c.edited(func(conf *onedconf.File) (*onedconf.File, []string, error) {
		after, err := onedconf.BlockDisks(conf)
		if err != nil || after.String() == conf.String() {
			return after, nil, err
		}
		return after, []string{`DISK has no driver "phy:": Xen takes a disk for a file`}, nil
	})
}

// hook: it tells of VMs that have left a dead node, if it knows that oned can hear that.
func (f FrontEnd) hook() (Change, error) {
	c, err := read(f.HookConf)
	if err != nil || c.Missing || !f.Wiring.Clusters || !f.Wiring.MigrateLocal {
		return Change{}, err
	}
	if local, _ := assignment.Find(c.Before, "LOCAL_MIGRATE"); local.Text != "True" {
		c.After = assignment.Set(c.Before, "LOCAL_MIGRATE", "True", assignment.Tight)
		c.Why = []string{"LOCAL_MIGRATE in " + f.HookConf + " does not say what oned.conf does: failovers are told late"}
	}
	return c, nil
}

// Records are what oned is asked for, and told; *opennebula.Client has them.
type Records interface {
	Datastores(ctx context.Context) ([]opennebula.Datastore, error)
	Files(ctx context.Context) (opennebula.Files, error)
	Hosts(ctx context.Context) ([]opennebula.Host, error)
	VMs(ctx context.Context) ([]opennebula.VM, error)
	DaemonConfig(ctx context.Context) (*opennebula.DaemonConfig, error)
	UpdateDatastore(ctx context.Context, id int, attributes []opennebula.Attribute) error
}

// Datastores are those whose templates lack something.
func (f FrontEnd) Datastores(ctx context.Context, records Records) ([]onedconf.Datastore, error) {
	all, err := records.Datastores(ctx)
	if err != nil {
		return nil, err
	}
	files, err := records.Files(ctx)
	if err != nil {
		return nil, err
	}
	stock, err := f.findStockDatastores(ctx, records, all)
	return append(f.Wiring.Datastores(all, files), stock...), err
}

// findStockDatastores returns the datastores whose VMs must keep OpenNebula's own driver when this run changes the
// VM_MAD kvm.
func (f FrontEnd) findStockDatastores(ctx context.Context, records Records, all []opennebula.Datastore) ([]onedconf.Datastore, error) {
	isOurs := func(ds opennebula.Datastore) bool { return ds.IsSystem() && ds.TMMAD == onedconf.StorageDriver }
	if !f.completeWiring().KVMHosts || !onedconf.SupportsRouting(f.Wiring.Release) || !slices.ContainsFunc(all, isOurs) {
		return nil, nil
	}
	running, err := records.DaemonConfig(ctx)
	if err != nil || onedconf.IsRouted(running) || !onedconf.CanRoute(running) {
		return nil, err
	}
	// An upgrade of OpenNebula may have restored the VM_MAD kvm of an installation that uses the cluster driver.
	vms, err := records.VMs(ctx)
	if err != nil || slices.ContainsFunc(vms, func(vm opennebula.VM) bool {
		return onedconf.UsesClusterDriver(&vm, f.Wiring.Release) && vm.Last().VMMAD == onedconf.StockDriver
	}) {
		return nil, err
	}
	hosts, err := records.Hosts(ctx)
	return onedconf.FindStockDatastores(all, hosts), err
}
