package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/hook/entrance"
	"one-clvm/internal/clock"
	"one-clvm/internal/command"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/run"
	"one-clvm/internal/syslog"
	"one-clvm/internal/version"
	"one-clvm/opennebula"
	"one-clvm/vmm"
	"one-clvm/vmm/cluster"
	"one-clvm/vmm/cluster/cxm"
	"one-clvm/vmm/cluster/pacemaker"
	"one-clvm/vmm/cluster/rgmanager"
	"one-clvm/vmm/cluster/standalone"
	"one-clvm/vmm/cluster/virsh"
	"one-clvm/vmm/cluster/xen"
)

func runAgent(ctx context.Context, _ []string, io command.Stdio) int {
	var name, xen string
	cfg, err := cxmrc.LoadAgent(cxmrc.AgentPath)
	if err == nil {
		name, xen, err = chosen(cfg)
	}
	if err != nil {
		_ = json.NewEncoder(io.Out).Encode(vmm.Line{Done: true, Error: err.Error()}) // a peer that is gone has no use for it
		return 1
	}
	runner, config := pacemaker.Queue{Runner: programs(), Dir: cfg.String("LOCK_DIR")}, settings(cfg)
	config.Xen = xen
	warnDriver := func(text string) { _ = json.NewEncoder(io.Out).Encode(vmm.Line{Log: text, Warn: true}) } // Serve notices a lost driver
	a := &vmm.Agent{
		Config: config, Groups: cfg.List("ALLOWED_VGS"), Agents: volumeAgents(cfg, warnDriver), Runner: runner, Clock: clock.Real{},
		StartDetached: startDetached(programs(), run.HasSystemd()),
		Stack:         func(document func() (string, error)) (cluster.Stack, error) { return stack(cfg, runner, document) },
	}
	if name == pacemaker.Name {
		a.Peer = peerArgv(cfg)
	}
	if err := a.Serve(ctx, io.In, io.Out); err != nil {
		return 1 // it has been told
	}
	return 0
}

// runResource is Pacemaker's resource agent. Not every action needs a configuration.
func runResource(ctx context.Context, config string, runner run.Runner, argv []string, io command.Stdio) int {
	r := &vmm.Resource{Runner: runner, Clock: clock.Real{}, Root: "/", Env: os.Getenv, Stdout: io.Out, Stderr: io.Err}
	cfg, err := cxmrc.LoadAgent(config)
	if err != nil {
		cfg, r.Unconfigured = cxmrc.Defaults(cxmrc.Agent), err
	}
	r.Config, r.Groups = settings(cfg), cfg.List("ALLOWED_VGS")
	r.Agents, r.Peer = volumeAgents(cfg, warnLocally(io)), peerArgv(cfg)
	r.StartDetached = startDetached(runner, run.HasSystemd())
	return r.Do(ctx, argv[0])
}

// programs are started with what this one was given by a test.
func programs() run.Runner { return run.Exec{Env: failpoint.Environment()} }

func settings(cfg *cxmrc.Config) vmm.Config {
	return vmm.Config{
		HomeBases: cfg.List("HOME_BASE"), Hypervisor: cfg.String("LIBVIRT_URI"), MigrationURI: cfg.MigrationURI(),
		MigrateOptions: cfg.List("MIGRATE_OPTIONS"), After: cfg.String("PACEMAKER_AFTER"), LockDir: cfg.String("LOCK_DIR"),
		XenFiles: cfg.String("CFG_DIR"), Remotes: cfg.String("REMOTES"), Owner: cfg.String("OWNER"),
		RestartsAfterShutdown: cfg.String("ON_GUEST_SHUTDOWN") == "restart",
	}
}

// chosen are the stack of this node, and the program that runs VMs under Xen.
func chosen(cfg *cxmrc.Config) (stack, xen string, err error) {
	exists := func(path string) bool { _, err := os.Stat(path); return err == nil }
	stack = vmm.ChooseStack(cfg.String("STACK"), exists, run.Installed)
	xen, err = vmm.ChooseHypervisor(cfg.String("HYPERVISOR"), stack, exists)
	return stack, xen, err
}

func stack(cfg *cxmrc.Config, runner run.Runner, document func() (string, error)) (cluster.Stack, error) {
	name, program, err := chosen(cfg)
	if err != nil {
		return nil, err
	}
	client := &virsh.Client{Runner: runner, MigrationURI: cfg.MigrationURI(), MigrateOptions: cfg.List("MIGRATE_OPTIONS"), Document: document}
	underXen := &xen.Client{Runner: runner, Program: program}
	switch {
	case name == pacemaker.Name:
		return &pacemaker.Stack{Runner: runner, Virsh: client, Shared: cfg.String("LOCK_DIR")}, nil
	case name == rgmanager.Name:
		return rhcs(cfg, runner, client)
	case name == cxm.Name:
		self, err := os.Hostname()
		return &cxm.Stack{
			Runner: runner, Hypervisor: underXen, Self: self, AutoDir: cfg.String("AUTO_DIR"), Files: cfg.String("CFG_DIR"),
			Config: func() ([]byte, error) { return os.ReadFile("/etc/xen/cxm.conf") },
		}, err
	case program != "":
		return &standalone.Stack{Hypervisor: underXen, Manager: standalone.Xen(program)}, nil
	}
	return &standalone.Stack{Hypervisor: client}, nil
}

func rhcs(cfg *cxmrc.Config, runner run.Runner, client *virsh.Client) (cluster.Stack, error) {
	scratch := cfg.String("TMP_ROOT")
	if err := os.MkdirAll(scratch, 0o700); err != nil {
		return nil, err
	}
	config := func() ([]byte, error) { return os.ReadFile(rgmanager.ConfigFile) }
	return &rgmanager.Stack{
		Runner: runner, Virsh: client, Clock: clock.Real{}, Scratch: scratch, RHEL5: !run.Installed("ccs"),
		Config: config,
		Lock: func(ctx context.Context) (func(), error) {
			return rgmanager.LockConfig(ctx, cfg.List("HOME_BASE")[0], config)
		},
	}, nil
}

// runLibvirtHook is the program as libvirt's hook. It fails only where libvirt then starts no
// domain: guests that run are killed when their hook fails, whatever is broken here and
// whosever they are.
func runLibvirtHook(ctx context.Context, config string, argv []string, io command.Stdio) int {
	call := vmm.ParseHookCall(argv)
	switch err := doHook(ctx, config, call, io); {
	case err != nil && call.MayRefuse():
		fmt.Fprintln(io.Err, opennebula.Sanitize(err.Error())) // libvirt logs it
		return 1
	case err != nil:
		journal := &entrance.Syslog{Program: "vmm-rhcs", Stderr: io.Err, Socket: syslog.Socket}
		journal.Alarm("%s; its disks may be active here still, or its networks not be set up; tm-clvm audit on the front-end finds the former", opennebula.Sanitize(err.Error()))
	}
	tell(cxmrc.HookPath, argv, io)
	return 0
}

func doHook(ctx context.Context, config string, call vmm.HookCall, io command.Stdio) (err error) {
	if call.Idle() {
		return nil // whether or not there is a configuration
	}
	defer func() {
		if broken := recover(); broken != nil {
			err = fmt.Errorf("a defect of vmm-rhcs: %v; please report it", broken)
		}
	}()
	h, err := libvirtHook(config, io)
	if err != nil {
		return err
	}
	return h.Do(ctx, call, io.In)
}

// tell passes on to one-migrate-hook what libvirt says, where that is configured: libvirt
// calls one program alone before 6.5. It reads the document of other calls than LibvirtHook.
func tell(config string, argv []string, io command.Stdio) {
	if _, err := os.Stat(config); err == nil {
		_ = entrance.Take(entrance.Libvirt, argv, entrance.Process{Stdin: io.In, Stderr: io.Err, Config: config}) // the journal has its failures
	}
}

// nodes reach tm-clvm's agent, on this node and on others.
type nodes struct {
	client     *agent.Client
	sshOptions []string
}

// tmClvm is the program on every node.
const tmClvm = "/usr/libexec/one-clvm/tm-clvm"

// warnLocally returns a function that writes a warning to standard error and to this node's system log. The cluster
// manager and libvirt discard the standard error of a successful call.
func warnLocally(io command.Stdio) func(text string) {
	return func(text string) {
		fmt.Fprintln(io.Err, text)
		if err := logWarning(opennebula.Sanitize(text)); err != nil {
			fmt.Fprintln(io.Err, "cannot write the warning to the system log:", err)
		}
	}
}

// volumeAgents returns a client of tm-clvm's agents that passes their warnings to warn.
func volumeAgents(cfg *cxmrc.Config, warn func(text string)) vmm.Agents {
	return nodes{sshOptions: cfg.MigrationSSHOptions(), client: &agent.Client{
		Runner: programs(), Version: version.String(), StallTimeout: agent.StallTimeout,
		OnLog: func(l agent.LogLine) {
			if l.Level == "warn" {
				warn(l.Text)
			}
		},
	}}
}

// Do implements vmm.Agents.
func (n nodes) Do(ctx context.Context, host string, q agent.Request) (agent.Result, error) {
	to := agent.Local("this node", tmClvm)
	if host != vmm.Here {
		to = agent.Remote(host, "ssh", n.sshOptions, connectTimeout, tmClvm)
	}
	return n.client.Do(ctx, to, q, agent.Transfer{})
}

// libvirtHook is what this node's configuration makes of libvirt's hook.
func libvirtHook(config string, io command.Stdio) (*vmm.LibvirtHook, error) {
	cfg, err := cxmrc.LoadAgent(config)
	if err != nil {
		return nil, err
	}
	runner := programs()
	return &vmm.LibvirtHook{
		Agent:  &vmm.Agent{Config: settings(cfg), Groups: cfg.List("ALLOWED_VGS"), Agents: volumeAgents(cfg, warnLocally(io)), Runner: runner, Clock: clock.Real{}},
		Stderr: io.Err, Later: later(runner, run.HasSystemd()),
	}, nil
}

// later returns a function that starts the command networks of this program in the background.
func later(runner run.Runner, systemd bool) func(ctx context.Context, phase, name string) error {
	return func(ctx context.Context, phase, name string) error {
		return startDetached(runner, systemd)(ctx, "networks", phase, name)
	}
}

// startDetached returns a function that starts a command of this program, which outlives its caller. With systemd,
// the command runs as a unit and its output goes to the journal. Without systemd, it runs in its own session.
func startDetached(runner run.Runner, systemd bool) func(ctx context.Context, args ...string) error {
	return func(ctx context.Context, args ...string) error {
		ctx, cancel := context.WithTimeout(ctx, starting)
		defer cancel()
		_, err := runner.Run(ctx, run.Detached(systemd, append([]string{installed}, args...)...))
		return err
	}
}

// starting is how long it may take to start a program that is not waited for.
const starting = 15 * time.Second

// runNetworks is what libvirt's hook leaves behind.
func runNetworks(ctx context.Context, argv []string, io command.Stdio) int {
	h, err := libvirtHook(cxmrc.AgentPath, io)
	if err == nil {
		err = h.Networks(ctx, argv[0], argv[1])
	}
	if err != nil {
		fmt.Fprintln(io.Err, opennebula.Sanitize(err.Error()))
		return 1
	}
	return 0
}

// runSyncClock sets the clock of a guest that has resumed or migrated. It exits with 0 even if the guest has no agent,
// because systemd would otherwise keep a failed unit for each such guest.
func runSyncClock(ctx context.Context, argv []string, io command.Stdio) int {
	cfg, err := cxmrc.LoadAgent(cxmrc.AgentPath)
	if err != nil {
		fmt.Fprintln(io.Err, err)
		return 1
	}
	node := vmm.Here
	if len(argv) > 1 {
		node = argv[1]
	}
	a := &vmm.Agent{Config: settings(cfg), Runner: programs(), Clock: clock.Real{}}
	if err := a.SyncClock(ctx, argv[0], node); err != nil {
		fmt.Fprintln(io.Err, opennebula.Sanitize(err.Error()))
	}
	return 0
}
