package setup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"one-clvm/internal/clock"
	"one-clvm/internal/run"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

const onehost = "runuser -u oneadmin -- onehost "

// SyncCommand copies the drivers' scripts to the hosts.
const SyncCommand = onehost + "sync --force"

// routerScript is one of the identical scripts that the VM_MAD kvm runs after setup, relative to remotes.
const routerScript = "vmm/" + onedconf.RouterDirectory + "/deploy"

// completeWiring returns f.Wiring for the scripts that are installed. The VM_MAD kvm is left alone if the scripts
// that it would point at are missing.
func (f FrontEnd) completeWiring() onedconf.Wiring {
	w := f.Wiring
	w.KVMHosts = w.KVMHosts && !w.Xen && f.hasScripts()
	return w
}

func (f FrontEnd) hasScripts() bool {
	_, err := os.Stat(filepath.Join(f.Remotes, routerScript))
	return f.Remotes != "" && err == nil
}

// planHostScripts returns the changes below remotes after which the hosts must be synchronized.
func (f FrontEnd) planHostScripts() ([]Change, error) {
	if !f.hasScripts() || !onedconf.SupportsRouting(f.Wiring.Release) {
		return nil, nil
	}
	actions, err := f.planNewActions()
	if err != nil {
		return nil, err
	}
	stamp, err := changes(f.planSyncStamp)
	return append(actions, stamp...), err
}

// planNewActions returns a script for each action of OpenNebula's kvm driver that this release of one-clvm does not
// know, so that the action keeps working for the VMs of that driver.
func (f FrontEnd) planNewActions() ([]Change, error) {
	script, err := os.ReadFile(filepath.Join(f.Remotes, routerScript))
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(filepath.Join(f.Remotes, "vmm", onedconf.StockDriver))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var all []Change
	for _, entry := range entries {
		if entry.IsDir() || strings.Contains(entry.Name(), ".") { // a library, or a helper such as save.ceph
			continue
		}
		c, err := read(filepath.Join(f.Remotes, "vmm", onedconf.RouterDirectory, entry.Name()))
		if err != nil {
			return nil, err
		}
		if c.Missing {
			c.After, c.Mode, c.Then = string(script), 0o755, SyncCommand
			c.Why = []string{"OpenNebula's kvm driver has the new action " + entry.Name()}
			all = append(all, c)
		}
	}
	return all, nil
}

// planSyncStamp returns the change of the file that records which scripts setup last had copied to the hosts.
func (f FrontEnd) planSyncStamp() (Change, error) {
	digest := sha256.New()
	for _, name := range []string{"VERSION", routerScript, "im/kvm-probes.d/vm/status/one-clvm", "im/kvm-probes.d/vm/monitor/one-clvm", "im/rhcs.d/one-clvm_control.sh"} {
		text, err := os.ReadFile(filepath.Join(f.Remotes, name))
		if err != nil {
			return Change{}, fmt.Errorf("%w; reinstall one-clvm-frontend", err)
		}
		digest.Write(text)
	}
	c, err := read(filepath.Join(f.Remotes, ".one-clvm-synced"))
	c.After, c.Mode, c.Then, c.generated = fmt.Sprintf("%x\n", digest.Sum(nil)), 0o644, SyncCommand, true
	if c.After != c.Before {
		c.Why = []string{"the hosts do not have the current scripts"}
	}
	return c, err
}

// MoveSyncLast returns commands with SyncCommand after the restart of oned. onehost sync needs a running oned.
func MoveSyncLast(commands []string) []string {
	i := slices.Index(commands, SyncCommand)
	if i < 0 {
		return commands
	}
	return slices.Concat(commands[:i], commands[i+1:], commands[i:i+1])
}

// HostSync runs SyncCommand.
type HostSync struct {
	Runner run.Runner
	Clock  clock.Clock
	Hosts  func(ctx context.Context) ([]opennebula.Host, error)
}

const (
	syncAttempts = 24 // With syncInterval, oned has two minutes to start.
	syncInterval = 5 * time.Second
)

// Run copies the scripts to all hosts, and restarts the monitor clients that need a restart. It retries the copy while
// oned is starting. A host that is not monitored is only reported on out, because OpenNebula copies the scripts
// whenever it starts to monitor a host.
func (s HostSync) Run(ctx context.Context, out io.Writer) error {
	var err error
	for range syncAttempts {
		if err = s.syncOnce(ctx, out); err == nil {
			return s.restartMonitorClients(ctx, out)
		}
		if stopped := s.Clock.Sleep(ctx, syncInterval); stopped != nil {
			return errors.Join(err, stopped)
		}
	}
	return fmt.Errorf("cannot copy the scripts to the hosts: %w", err)
}

// restartMonitorClients restarts the monitor client of each rhcs host, because the client of an earlier release reads
// probes that the copy has removed. The client of a kvm host finds new probes without a restart. Only monitored hosts
// are restarted, because onehost forceupdate also enables a disabled host.
func (s HostSync) restartMonitorClients(ctx context.Context, out io.Writer) error {
	hosts, err := s.Hosts(ctx)
	if err != nil {
		return fmt.Errorf("cannot list the hosts: %w", err)
	}
	for _, host := range hosts {
		if host.VMMAD != onedconf.ClusterDriver || host.State != opennebula.HostMonitored {
			continue
		}
		command := onehost + "forceupdate " + strconv.Itoa(host.ID)
		fmt.Fprintln(out, "running:", command)
		if _, err := s.runOnehost(ctx, command); err != nil {
			return fmt.Errorf("cannot restart the monitor client of host %s; if the host is now offline, run \"onehost enable %d\": %w", host.Name, host.ID, err)
		}
	}
	return nil
}

func (s HostSync) runOnehost(ctx context.Context, command string) (run.Result, error) {
	words := strings.Fields(command)
	if location := os.Getenv("ONE_LOCATION"); location != "" {
		words[slices.Index(words, "onehost")] = filepath.Join(location, "bin/onehost")
	}
	return s.Runner.Run(ctx, run.Cmd{Path: words[0], Args: words[1:], Env: listSyncEnv(), Dir: "/"})
}

func (s HostSync) syncOnce(ctx context.Context, out io.Writer) error {
	result, syncErr := s.runOnehost(ctx, SyncCommand)
	_, list, found := strings.Cut(string(result.Stderr), "Failed to update the following hosts:\n")
	if !found {
		return syncErr
	}
	hosts, err := s.Hosts(ctx)
	if err != nil {
		return errors.Join(syncErr, err)
	}
	var skipped []string
	for _, host := range hosts {
		if !slices.Contains(strings.Split(list, "\n"), "* "+host.Name) {
			continue
		}
		if host.State == opennebula.HostMonitored {
			return fmt.Errorf("oneadmin cannot copy files to host %s; check \"ssh %[1]s\" and rsync: %w", host.Name, syncErr)
		}
		skipped = append(skipped, host.Name)
	}
	_, err = fmt.Fprintf(out, "not reachable: %s; OpenNebula copies the scripts when it monitors these hosts again\n", strings.Join(skipped, ", "))
	return err
}

// listSyncEnv returns the environment of onehost sync. ONE_AUTH is left out, because it may name a file that only
// root can read.
func listSyncEnv() []string {
	env := slices.DeleteFunc(opennebula.CommandEnv(), func(v string) bool { return strings.HasPrefix(v, "ONE_AUTH=") })
	const agentSocket = "/var/run/one/ssh-agent.sock" // of opennebula-ssh-agent.service
	if _, err := os.Stat(agentSocket); err == nil {
		env = append(env, "SSH_AUTH_SOCK="+agentSocket)
	}
	return env
}
