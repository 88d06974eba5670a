package tm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"one-clvm/agent"
	"one-clvm/disks/steps"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// contextLabel is the volume label that the guest's contextualization packages look for.
const contextLabel = "CONTEXT"

// planContext makes an ISO 9660 image (Joliet, Rock Ridge) of the files and puts it
// into the VM's home. It is a regular file: oned never moves or deletes it by itself,
// it goes with the home.
//
// Since 5.0 oned calls it before it starts a VM, which is the only call before the start of one that
// was off, or suspended: its disks have to be active by then (see activateBeforeStart).
func (d *Driver) planContext(ctx context.Context, call opennebula.Call) ([]steps.Step, error) {
	for _, file := range call.Files {
		if file.IsURL() && !strings.HasPrefix(file.Path, "http://") && !strings.HasPrefix(file.Path, "https://") {
			return nil, fmt.Errorf("context file %s: only http and https are fetched, others are %w: store it in a files datastore", file.Path, ErrNotYet)
		}
	}
	q := d.fileRequest(call)
	send := func(ctx context.Context) (agent.Transfer, error) {
		return agent.Transfer{Send: func(w io.Writer) error { return d.sendISO(ctx, w, call.Files) }}, nil
	}
	before, err := d.activateBeforeStart(ctx, call)
	return append(before, steps.Step{What: fmt.Sprintf("make the context CD %s", call.Home), Host: call.Dest.Host, Request: q, Transfer: send}), err
}

// bootTime is what a node takes, at the least, to be up again.
const bootTime = 30 * time.Second

// activateBeforeStart: a reboot of the node has switched off the disks of the VMs that it has, and
// nobody else sees to those that OpenNebula's own drivers start. The lock manager refuses what another
// node has. A VM whose disks are on starts at once: with SINGLE_WRITER it would else wait for a verb on
// any other VM, and without a lock manager for nodes that are dead.
func (d *Driver) activateBeforeStart(ctx context.Context, call opennebula.Call) ([]steps.Step, error) {
	if !d.Version.AtLeast(5, 0, 0) {
		return nil, nil // the disks were made a moment ago
	}
	vm, err := d.Records.VM(ctx, call.VM)
	if err != nil || !mayBeOff(vm) || vm.Last() != nil && vm.Last().VMMAD == onedconf.ClusterDriver {
		return nil, err // a cluster activates them where it starts the VM, perhaps on another node
	}
	cfg, err := d.DatastoreConfig(ctx, call.Home.Datastore)
	if err != nil {
		return nil, err
	}
	if onedconf.UsesClusterDriver(vm, d.Version) && ownTM(vm) == onedconf.StorageDriver && cfg.String(onedconf.DriverSetting) == onedconf.ClusterDriver {
		return nil, nil // The same applies on a kvm host.
	}
	all := call
	all.Home.Disk = opennebula.None
	step := d.activateOn(all, cfg, call.Dest.Host, lvm.Exclusive)
	step.Unless = func(ctx context.Context) (bool, error) {
		return d.hasDisks(ctx, call.Dest.Host, call, cfg, agent.IsReady)
	}
	return []steps.Step{d.insisting(step, all)}, nil
}

// mayBeOff says whether a VM that is about to start has disks of ours that a reboot may have switched
// off since a verb has last seen to them.
func mayBeOff(vm *opennebula.VM) bool {
	doing := vm.LCMState.String()
	switch {
	case strings.HasPrefix(doing, "HOTPLUG"), vm.LCMState == opennebula.LCMRunning: // a new CD for a VM that runs
		return false
	case slices.Contains([]string{"BOOT", "BOOT_STOPPED", "BOOT_UNDEPLOY"}, doing): // after a verb, or once more after a failure
		last, before := vm.Last(), vm.Previous()
		back := before != nil && before.Hostname != last.Hostname // perhaps, after a move that was given up: MV does not come then
		if last != nil && !back && time.Since(last.Since) < bootTime {
			return false
		}
	}
	return slices.ContainsFunc(vm.Disks, func(disk opennebula.Disk) bool { return disk.TMMAD == "" || disk.TMMAD == ownTM(vm) })
}

// fetched are the files with those that are URLs downloaded into a directory of their own,
// which remove removes.
func (d *Driver) fetched(ctx context.Context, files []opennebula.ContextFile) (local []opennebula.ContextFile, remove func() error, err error) {
	if !slices.ContainsFunc(files, opennebula.ContextFile.IsURL) {
		return files, func() error { return nil }, nil
	}
	failpoint.Hit("context.fetching")
	work, err := makeWorkDirectory(d.Config.String("TMP_ROOT"))
	if err != nil {
		return nil, nil, err
	}
	remove = work.remove
	for i, file := range files {
		if file.IsURL() {
			if file, err = d.fetch(ctx, file.Path, filepath.Join(work.Name(), strconv.Itoa(i))); err != nil {
				return nil, nil, errors.Join(fmt.Errorf("context file: %w", err), remove())
			}
		}
		local = append(local, file)
	}
	return local, remove, nil
}

// fetch downloads a file, which is called by the last part of its address.
func (d *Driver) fetch(ctx context.Context, address, to string) (file opennebula.ContextFile, err error) {
	parsed, err := url.Parse(address)
	if err != nil {
		return file, err
	}
	file = opennebula.ContextFile{Path: to, Name: path.Base(parsed.Path)}
	if slices.Contains([]string{".", "/", ".."}, file.Name) {
		return file, fmt.Errorf("%s names no file", address)
	}
	failpoint.Change("fetch", to)
	f, err := os.Create(to)
	if err != nil {
		return file, err
	}
	_, err = d.Download(ctx, address, f)
	err = errors.Join(err, f.Close())
	failpoint.Hit("context.fetched")
	return file, err
}

// sendISO sends what genisoimage makes of the files, flat, as the guest expects them.
func (d *Driver) sendISO(ctx context.Context, w io.Writer, files []opennebula.ContextFile) (err error) {
	files, remove, err := d.fetched(ctx, files)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	argv := []string{"-quiet", "-V", contextLabel, "-J", "-joliet-long", "-R", "-graft-points"}
	for _, file := range files {
		if _, err := os.Stat(file.Path); err != nil {
			return fmt.Errorf("context file: %w", err)
		}
		argv = append(argv, "/"+grafted(cmp.Or(file.Name, filepath.Base(file.Path)))+"="+grafted(file.Path)) // never an option
	}
	if _, err := d.Runner.Run(ctx, run.Cmd{Path: isoProgram(), Args: argv, Stdout: w}); err != nil {
		return fmt.Errorf("context CD: %w", err)
	}
	return nil
}

// grafted escapes a path for -graft-points (genisoimage(1), "NAME=PATH").
func grafted(path string) string {
	return strings.NewReplacer(`\`, `\\`, `=`, `\=`).Replace(path)
}

// isoProgram is genisoimage, or mkisofs where it has that name.
func isoProgram() string {
	for _, name := range []string{"genisoimage", "mkisofs", "xorrisofs"} {
		if _, err := run.LookPath(name); err == nil {
			return name
		}
	}
	return "genisoimage"
}
