// Package remotes makes the scripts by which OpenNebula starts the drivers. Most are one line that
// names the program, which derives the driver action from the script's name.
package remotes

import (
	_ "embed"
	"errors"
	"os"
	"path/filepath"

	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// Directories of scripts, below OpenNebula's remotes.
const (
	TransferManager = "tm/clvm"
	Datastore       = "datastore/clvm"
	VMs             = "vmm/rhcs"
	Router          = "vmm/" + onedconf.RouterDirectory
	KVMProbes       = "im/kvm-probes.d" // OpenNebula's directory, to which one-clvm adds two probes
	MonitorClient   = "im/rhcs.d"
	Probes          = "im/rhcs-probes.d"
)

// All are the directories of the whole suite.
var All = []string{TransferManager, Datastore, VMs, Router, KVMProbes, MonitorClient, Probes}

const (
	tmclvm  = "#!/usr/libexec/one-clvm/tm-clvm\n"
	vmmrhcs = "#!/usr/libexec/one-clvm/vmm-rhcs\n"
)

// These scripts are shell scripts, because they also run on hosts that do not have one-clvm.
var (
	//go:embed action.sh
	action string
	//go:embed status.sh
	status string
	//go:embed monitor.sh
	monitor string
	//go:embed client.sh
	client string
)

// listScripts returns the content of each script of a directory, by name.
func listScripts(directory string) map[string]string {
	switch directory {
	case TransferManager:
		return repeatScript(opennebula.Verbs, tmclvm)
	case Datastore:
		return repeatScript(opennebula.DatastoreVerbs, tmclvm)
	case VMs:
		return repeatScript(opennebula.VMMVerbs, vmmrhcs)
	case Router:
		scripts := repeatScript(opennebula.VMMVerbs, action)
		scripts["migrate_local"], scripts[onedconf.MigrateFromFrontEnd] = vmmrhcs, vmmrhcs // They run on the front-end.
		return scripts
	case KVMProbes:
		return map[string]string{"vm/status/one-clvm": status, "vm/monitor/one-clvm": monitor}
	case MonitorClient:
		return map[string]string{"one-clvm_control.sh": client}
	case Probes:
		// Up to OpenNebula 5.10 poll.sh takes the place of the stock script of that name.
		return map[string]string{"poll.sh": vmmrhcs}
	}
	panic("no scripts for " + directory)
}

func repeatScript(names []string, content string) map[string]string {
	scripts := map[string]string{}
	for _, name := range names {
		scripts[name] = content
	}
	return scripts
}

// Write makes the scripts of some directories below root, as OpenNebula's remotes have them.
func Write(root string, directories ...string) error {
	for _, directory := range directories {
		for name, content := range listScripts(directory) {
			path := filepath.Join(root, directory, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o755)); err != nil {
				return err
			}
		}
	}
	return nil
}
