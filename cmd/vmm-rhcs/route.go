package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"one-clvm/cxmrc"
	"one-clvm/internal/command"
	"one-clvm/internal/run"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
	"one-clvm/vmm"
	"one-clvm/vmm/cluster/standalone"
)

// parseRoutedCall returns the script and its arguments if argv is a call for a kvm host. On a node, the script starts
// this program through the node package's file "route". On the front-end, this program interprets the script.
func parseRoutedCall(argv []string) (script string, args []string, ok bool) {
	switch {
	case len(argv) > 1 && filepath.IsAbs(argv[0]) && filepath.Base(argv[0]) == "route":
		return argv[1], argv[2:], true
	case strings.HasSuffix(filepath.Dir(argv[0]), "/vmm/"+onedconf.RouterDirectory):
		return argv[0], argv[1:], true
	}
	return "", nil, false
}

// runRouted runs a probe or a driver action of a kvm host, and returns the exit status. For a VM of OpenNebula's own
// driver, that driver's script replaces this process.
func runRouted(ctx context.Context, script string, args []string, stdio command.Stdio) int {
	stdin, err := io.ReadAll(stdio.In)
	if err != nil {
		return reportFailure(hostRemotes, stdio, fmt.Errorf("cannot read standard input: %w", err))
	}
	stdio.In = bytes.NewReader(stdin)
	switch probe, remotes := vmm.ProbeOf(script); probe {
	case vmm.ProbeStatus:
		return runKVMStatus(ctx, remotes, stockProbe{filepath.Join(filepath.Dir(script), "state.rb"), args, stdin}, stdio)
	case vmm.ProbeMonitor:
		// This probe never fails, because the monitor client would then skip OpenNebula's probes for all VMs. The
		// status probe reports a node that does not answer.
		_ = runProbe(remotes, stdio, func(d *vmm.Driver) error { return d.PrintDiskSizes(ctx, "/sys") })
		return 0
	}
	action, remotes := filepath.Base(script), remotesOf(script)
	if action == onedconf.MigrateFromFrontEnd || action == "migrate_local" {
		return runMigration(ctx, script, args, stdin, stdio)
	}
	driver, err := chooseDriver(ctx, remotes, action, args, stdin)
	switch {
	case err != nil:
	case driver == onedconf.StockDriver:
		err = run.Replace(filepath.Join(remotes, "vmm", driver, action), args, stdin)
	case slices.Contains(opennebula.VMMVerbs, action):
		return runVerb(ctx, script, action, args, stdio)
	default:
		err = fmt.Errorf("%s: %w", action, vmm.ErrNotYet)
	}
	return reportFailure(remotes, stdio, err)
}

// reportFailure reports err in the format that oned expects, and returns the exit status.
func reportFailure(remotes string, stdio command.Stdio, err error) int {
	release, _ := opennebula.DetectVersion(remotes) // Only the format of the message depends on the version.
	report := opennebula.NewReporter(stdio.Err, release)
	report.Error(err)
	report.Close()
	return opennebula.ExitStatus(err)
}

// newQueryDriver returns a driver for queries to the agent. It uses the default settings if cxmrc is invalid, because
// that file must not affect the VMs of OpenNebula's own driver.
func newQueryDriver(remotes string, stdio command.Stdio) *vmm.Driver {
	release, _ := opennebula.DetectVersion(remotes) // Only the format of messages depends on the version.
	report := opennebula.NewReporter(stdio.Err, release)
	cfg, err := cxmrc.LoadBelow(remotes)
	if err != nil {
		report.Warn("using the default settings: %v", err)
		cfg = cxmrc.Defaults(cxmrc.Driver)
	}
	return newDriver(cfg, remotes, release, report, stdio)
}

// runProbe runs a probe of a kvm host, and returns the exit status.
func runProbe(remotes string, stdio command.Stdio, probe func(*vmm.Driver) error) int {
	d := newQueryDriver(remotes, stdio)
	err := probe(d)
	d.Report.Error(err)
	d.Report.Close()
	return opennebula.ExitStatus(err)
}

// chooseDriver returns the driver of an action on this host.
func chooseDriver(ctx context.Context, remotes, action string, args []string, stdin []byte) (string, error) {
	router := vmm.Router{
		LoadConfig: func() (*cxmrc.Config, error) { return cxmrc.LoadBelow(remotes) },
		IsResource: func(ctx context.Context, vm int) (bool, error) {
			if !isClusterNode() {
				return false, nil
			}
			return newQueryDriver(remotes, command.Stdio{Err: io.Discard}).IsResource(ctx, vm)
		},
	}
	if action == "deploy" && len(args) > 0 {
		return router.ChooseDeployDriver(ctx, args[0])
	}
	return router.ChooseDriver(ctx, stdin)
}

// isClusterNode reports whether this host is configured for a cluster manager.
func isClusterNode() bool {
	configured := cxmrc.Defaults(cxmrc.Agent).String("STACK")
	if cfg, err := cxmrc.LoadAgent(cxmrc.AgentPath); err == nil {
		configured = cfg.String("STACK")
	}
	mayExist := func(path string) bool { _, err := os.Stat(path); return !errors.Is(err, fs.ErrNotExist) }
	return vmm.ChooseStack(configured, mayExist, run.Installed) != standalone.Name
}

// runChooseDriver prints the driver of the VM whose action data is on standard input.
func runChooseDriver(ctx context.Context, _ []string, stdio command.Stdio) int {
	stdin, err := io.ReadAll(stdio.In)
	driver := ""
	if err == nil {
		driver, err = chooseDriver(ctx, hostRemotes, "migrate", nil, stdin)
	}
	if err != nil {
		return reportFailure(hostRemotes, stdio, err)
	}
	fmt.Fprintln(stdio.Out, driver)
	return 0
}

// stockProbe is a call of OpenNebula's own status probe.
type stockProbe struct {
	path  string
	args  []string
	stdin []byte
}

// run returns the output of the probe.
func (p stockProbe) run(ctx context.Context) (string, error) {
	result, err := run.Exec{}.Run(ctx, run.Cmd{Path: "env", Args: append([]string{"ruby", p.path}, p.args...), Env: os.Environ(), Stdin: bytes.NewReader(p.stdin), Reads: true})
	return string(result.Stdout), err
}

// disable keeps the monitor client from running the probe directly. Each onehost sync makes the probe executable
// again.
func (p stockProbe) disable() error {
	info, err := os.Stat(p.path)
	if err != nil || info.Mode()&0o111 == 0 {
		return err
	}
	return os.Chmod(p.path, info.Mode()&^0o111)
}

// runKVMStatus runs the status probe of a kvm host, and returns the exit status.
func runKVMStatus(ctx context.Context, remotes string, stock stockProbe, stdio command.Stdio) int {
	return runProbe(remotes, stdio, func(d *vmm.Driver) error {
		if os.Getuid() != 0 {
			_ = os.Mkdir(clientDir, 0o755) // Older monitor clients do not create the directory. useClientDir checks the result.
		}
		useClientDir(d)
		err := vmm.KVMStatus{Driver: d, RunStockProbe: stock.run, ClusterNode: isClusterNode(), Now: time.Now()}.Print(ctx)
		return errors.Join(err, stock.disable()) // This step is last, so that a concurrent sync does not undo it.
	})
}
