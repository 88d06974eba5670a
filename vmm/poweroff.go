package vmm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"one-clvm/agent"
	"one-clvm/internal/failpoint"
	"one-clvm/opennebula"
	"one-clvm/vmm/cluster"
	"one-clvm/vmm/cluster/pacemaker"
	"one-clvm/vmm/cluster/virsh"
)

// A guest that powers itself off under Pacemaker reaches POWEROFF in three steps:
//
//  1. The resource agent's monitor writes a power-off file and disables the resource. Pacemaker stops the resource,
//     which deactivates the volumes.
//  2. A poll removes the resource, because oned calls no VMM action when it terminates a VM in POWEROFF.
//  3. Later polls report the VM as powered off. Without the file, a VM that is absent could be on another node.

// poweroffPrefix and the VM's name form the name of a power-off file in LOCK_DIR.
const poweroffPrefix = "poweroff-"

// poweroffRetention is how long a VM is reported as powered off. A node cannot tell when oned has received a report.
const poweroffRetention = time.Hour

// keepsPoweredOff disables the resource if its guest has powered off, and reports whether it has done so. The domain
// must be absent. After any error it returns false, so that Pacemaker restarts the VM.
func (c *resourceCall) keepsPoweredOff(ctx context.Context) bool {
	// Pacemaker runs the recurring monitor only where the VM was running. A probe could find the log of an old run.
	interval := c.Env("OCF_RESKEY_CRM_meta_interval")
	if interval == "" || interval == "0" || c.Unconfigured != nil || c.Config.RestartsAfterShutdown {
		return false
	}
	disabled, err := c.disableAfterGuestShutdown(ctx)
	if err != nil {
		c.log("%s is treated as crashed: %v", c.service.Name, err)
	}
	return disabled
}

// disableAfterGuestShutdown is keepsPoweredOff with its error. It leaves a VM to a driver action that is in progress.
func (c *resourceCall) disableAfterGuestShutdown(ctx context.Context) (disabled bool, err error) {
	if byGuest, err := virsh.WasShutDownByGuest(c.Root, c.service); !byGuest {
		return false, err
	}
	if err := pacemaker.OwnDirectory(c.Config.LockDir); err != nil {
		return false, err
	}
	locks, err := agent.MachineLocks(c.Config.LockDir)
	if err != nil || slices.ContainsFunc(locks, func(l agent.MachineLock) bool { return l.VM == c.service.VM && l.Holder > 0 }) {
		return false, err
	}
	if err := c.job.writePoweroffFile(c.service.Name); err != nil {
		return false, err
	}
	failpoint.Hit("poweroff.recorded")
	ctx, cancel := context.WithTimeout(ctx, c.left())
	defer cancel()
	if err := (&pacemaker.Stack{Runner: c.Runner}).Disable(ctx, c.service.Name); err != nil {
		return false, fmt.Errorf("cannot disable the resource after the guest's shutdown: %w", err)
	}
	c.log("the guest of %s has powered off, so the resource is disabled", c.service.Name)
	return true, nil
}

// poweroffFile returns the path of a VM's power-off file.
func (a *Agent) poweroffFile(name string) string {
	return filepath.Join(a.Config.LockDir, poweroffPrefix+name)
}

// writePoweroffFile creates a VM's power-off file, or renews its retention.
func (a *Agent) writePoweroffFile(name string) error {
	file, now := a.poweroffFile(name), a.Clock.Now()
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		return err
	}
	return os.Chtimes(file, now, now)
}

// collectPoweredOff returns the VMs whose guests have powered off on this node and whose resources are removed. Unless
// the request is a dry run, it also removes the resources that have stopped and the files that are obsolete.
func (a *Agent) collectPoweredOff(ctx context.Context, q Request, seen cluster.Survey, domains map[string]cluster.Sighting, log func(string, ...any)) (off []Sight) {
	files, _ := filepath.Glob(a.poweroffFile("one-*")) // The pattern is valid.
	if len(files) == 0 || pacemaker.OwnDirectory(a.Config.LockDir) != nil {
		return nil // Another user could have written the files.
	}
	resources := map[string]cluster.Condition{}
	for _, v := range seen.VMs {
		resources[v.Name] = v.Condition
	}
	for _, file := range files {
		name := strings.TrimPrefix(filepath.Base(file), poweroffPrefix)
		vm, valid := vmOf(name)
		info, err := os.Stat(file)
		if !valid || err != nil { // A concurrent poll has removed the file.
			continue
		}
		resource, defined := resources[name]
		runsAgain := domains[name].State.Alive() || len(resource.Running) > 0 && !resource.On(seen.Self)
		obsolete := runsAgain || !defined && a.Clock.Now().Sub(info.ModTime()).Abs() >= poweroffRetention
		switch {
		case !obsolete && !defined:
			off = append(off, Sight{VM: vm, Report: cluster.ReportOff, CPU: -1, PoweredOff: true})
		case q.DryRun:
		case obsolete:
			err = os.Remove(file)
		case resource.Stopped && len(resource.Running) == 0:
			q.VM, q.Node = vm, seen.Self
			err = a.removeStoppedResource(ctx, q, log)
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			log("cannot clean up after the guest of %s powered off: %v; the next poll tries again", name, err)
		}
	}
	return off
}

// removeStoppedResource removes the resource of the request's VM if the resource is still disabled and stopped. It
// does nothing while a driver action on the VM is in progress.
func (a *Agent) removeStoppedResource(ctx context.Context, q Request, log func(string, ...any)) error {
	name := opennebula.ServiceName(q.VM)
	lock, err := agent.LockMachine(ctx, a.Config.LockDir, name, 0, false)
	if errors.Is(err, agent.ErrBusy) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unlock(lock, a.Clock)
	stack, err := a.Stack(nil)
	if err != nil {
		return err
	}
	if err := a.writePoweroffFile(name); err != nil { // The retention starts now, however long no poll has run.
		return err
	}
	q.Verb = cluster.VerbRemove
	x := &cluster.Executor{Stack: stack, Runner: a.Runner, Clock: a.Clock, Log: log}
	return x.Do(ctx, q.order(&a.Config))
}
