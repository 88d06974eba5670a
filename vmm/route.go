package vmm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"one-clvm/cxmrc"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// Router chooses the driver of each action on a kvm host: onedconf.ClusterDriver, which is this package, or
// onedconf.StockDriver, which is OpenNebula's own scripts. It runs as oneadmin.
//
// The system datastore selects the driver when a VM is deployed. The VM keeps that driver until its next deployment.
// The VM directory records the choice: this package writes domain.xml before it creates a cluster resource, and
// OpenNebula's driver writes deployment.N.
type Router struct {
	// LoadConfig reads cxmrc. The router calls it only for clvm datastores, so that an error in that file does not
	// affect other VMs.
	LoadConfig func() (*cxmrc.Config, error)
	// IsResource reports whether the VM is a resource of this node's cluster.
	IsResource func(ctx context.Context, vm int) (bool, error)
}

// ChooseDriver returns the driver of an action other than deploy. stdin is the action's VMM_DRIVER_ACTION_DATA.
func (r Router) ChooseDriver(ctx context.Context, stdin []byte) (string, error) {
	location, err := opennebula.ReadVMLocation(bytes.NewReader(stdin))
	if err != nil {
		return "", fmt.Errorf("cannot choose the VM's driver: %w", err)
	}
	entries, _ := os.ReadDir(location.Directory()) // An unreadable directory is handled like an empty directory.
	switch {
	case slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == definitionName }):
		return onedconf.ClusterDriver, nil
	case slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), "deployment.") }):
		return onedconf.StockDriver, nil
	}
	// The VM has never started, or its datastore is not mounted.
	resource, err := r.IsResource(ctx, location.VM)
	if resource {
		return onedconf.ClusterDriver, nil
	}
	if err != nil && location.Datastore.TMMAD == onedconf.StorageDriver {
		return onedconf.ClusterDriver, nil // That driver queries the cluster again, and reports the error.
	}
	return r.readConfiguredDriver(location.Datastore)
}

// ChooseDeployDriver returns the driver that deploys the VM, given the path of its deployment file. Before it returns
// the stock driver, it removes the domain.xml of an earlier deployment.
func (r Router) ChooseDeployDriver(ctx context.Context, deploymentFile string) (string, error) {
	directory := filepath.Dir(deploymentFile)
	datastore, err := readDatastoreIn(directory)
	if err != nil {
		return "", fmt.Errorf("cannot choose the VM's driver: %w", err)
	}
	driver, err := r.readConfiguredDriver(datastore)
	if err != nil || driver == onedconf.ClusterDriver {
		return driver, err
	}
	definition := filepath.Join(directory, definitionName)
	if _, err := os.Lstat(definition); errors.Is(err, fs.ErrNotExist) {
		return driver, nil
	}
	if hasInactiveDisk(directory) {
		return onedconf.ClusterDriver, nil
	}
	vm, err := opennebula.ParseID(filepath.Base(directory))
	if err != nil {
		return "", fmt.Errorf("%s is not a VM directory: %w", directory, err)
	}
	resource, err := r.IsResource(ctx, vm)
	switch {
	case err != nil:
		return "", fmt.Errorf("cannot check whether VM %d is still a cluster resource: %w", vm, err)
	case resource:
		return onedconf.ClusterDriver, nil
	}
	return driver, os.Remove(definition)
}

// hasInactiveDisk reports whether a disk link in a VM directory points at an inactive logical volume. OpenNebula's own
// driver cannot start such a VM. This package deactivates the volumes at power-off, and the transfer manager activates
// them before a resume only if the VM has a CONTEXT.
func hasInactiveDisk(directory string) bool {
	entries, _ := os.ReadDir(directory) // The chosen driver reports an unreadable directory.
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		if e.Type() != fs.ModeSymlink || !strings.HasPrefix(e.Name(), "disk.") {
			return false
		}
		_, err := os.Stat(filepath.Join(directory, e.Name()))
		return errors.Is(err, fs.ErrNotExist)
	})
}

// readConfiguredDriver returns the driver of VMs that are deployed in a system datastore.
func (r Router) readConfiguredDriver(datastore *opennebula.Datastore) (string, error) {
	if datastore.TMMAD != onedconf.StorageDriver {
		return onedconf.StockDriver, nil
	}
	cfg, err := r.LoadConfig()
	if err == nil {
		cfg, err = cfg.WithDatastore(datastore.Template, datastore.Origin())
	}
	if err != nil {
		return "", err
	}
	return cfg.String(onedconf.DriverSetting), nil
}

// readDatastoreIn reads the system datastore's XML, which one_vmm_exec writes into the VM directory before it calls
// deploy.
func readDatastoreIn(directory string) (*opennebula.Datastore, error) {
	text, err := os.ReadFile(filepath.Join(directory, "ds.xml"))
	if err != nil {
		return nil, err
	}
	return opennebula.ParseDatastore(bytes.NewReader(text))
}

// IsResource reports whether the VM is a resource of this node's cluster.
func (d *Driver) IsResource(ctx context.Context, vm int) (bool, error) {
	survey, err := d.survey(ctx)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(survey.VMs, func(s Sight) bool { return s.VM == vm && s.Resource }), nil
}
