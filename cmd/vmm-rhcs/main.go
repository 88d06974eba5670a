// vmm-rhcs is OpenNebula's VMM driver for VMs that a cluster keeps running: what its scripts
// do on a node, the privileged end behind one sudo rule, and Pacemaker's resource agent.
package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/hook/entrance"
	"one-clvm/internal/command"
	"one-clvm/internal/syslog"
	"one-clvm/opennebula"
	"one-clvm/vmm"
)

func main() {
	argv := os.Args[1:]
	if isLibvirtHook(os.Args[0]) {
		argv = os.Args // the program itself is linked there, not its script
	}
	os.Exit(vmmrhcs(argv, command.Stdio{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}))
}

// vmmrhcs is the whole program but for the process around it. As the interpreter of a
// driver's script, or of the resource agent, it gets the script's path first. What other
// programs call starts in milliseconds, without a tree of commands.
func vmmrhcs(argv []string, io command.Stdio) int {
	ctx, argv := command.Context(), command.HelpOf(argv)
	if len(argv) == 0 {
		return command.Run(ctx, program(), argv, io)
	}
	if script, args, ok := parseRoutedCall(argv); ok {
		return runRouted(ctx, script, args, io)
	}
	script, args, verb := argv[0], argv[1:], verbOf(argv[0])
	for _, e := range entrances {
		if strings.Fields(e.use)[0] == verb && e.takes(args) {
			return e.run(ctx, args, io)
		}
	}
	asksForHelp := len(args) > 0 && (args[0] == "--help" || args[0] == "-h") // a VM may be called help
	if slices.Contains(opennebula.VMMVerbs, verb) && !asksForHelp {
		return runVerb(ctx, script, verb, args, io)
	}
	return command.Run(ctx, program(), append([]string{verb}, args...), io)
}

// verbOf is the verb that a script is for; a word that is none stays as it is.
func verbOf(script string) string {
	probe, _ := vmm.ProbeOf(script)
	switch name := filepath.Base(script); {
	case strings.Contains(script, "/resource.d/"):
		return "resource"
	case isLibvirtHook(script):
		return "libvirt-hook"
	case probe != "":
		return "poll"
	case slices.Contains(opennebula.VMMVerbs, name):
		return name
	}
	return script
}

// isLibvirtHook: the script's path, as /etc/libvirt/hooks/qemu or below qemu.d.
func isLibvirtHook(script string) bool { return strings.Contains(script, "/libvirt/hooks/") }

// program is all that is said about vmm-rhcs, and what people call.
func program() *cobra.Command {
	root := &cobra.Command{
		Use: "vmm-rhcs", Short: "OpenNebula's VMs as services of a cluster",
		Long: "OpenNebula's VMM driver for VMs that a cluster keeps running, on its nodes, and what people call on a front-end.",
		Annotations: map[string]string{
			cxmrc.AgentPath: "the node's stack, and what may be done there; only root writes it",
			cxmrc.HookPath:  "NODES, the nodes that are asked where VMs are",
		},
	}
	root.AddCommand(recoverCommand(), frontendCommand())
	root.AddGroup(&cobra.Group{ID: command.Verbs, Title: "Verbs that oned has called on a node, and what sudo, Pacemaker and libvirt start there"})
	for _, verb := range opennebula.VMMVerbs {
		root.AddCommand(command.NewVerb(opennebula.VMMUsage(verb), ""))
	}
	for _, e := range entrances {
		root.AddCommand(&cobra.Command{Use: e.use, Short: e.sentence, Args: cobra.RangeArgs(e.least, e.most), GroupID: command.Verbs, Run: command.Elsewhere})
	}
	return command.Program(root)
}

// entry is a word that another program than oned starts this one with.
type entry struct {
	use, sentence string
	least, most   int // arguments
	run           func(ctx context.Context, argv []string, io command.Stdio) int
}

var entrances = []entry{
	{"agent", "Serves one request on standard input; the verbs start it by sudo.", 0, 0, runAgent},
	{"resource start|stop|monitor|migrate_to|migrate_from|validate-all|meta-data", "Pacemaker's resource agent, ocf:one-clvm:VirtualDomain.", 1, 1,
		func(ctx context.Context, argv []string, io command.Stdio) int {
			return runResource(ctx, cxmrc.AgentPath, programs(), argv, io)
		}},
	{"libvirt-hook DOMAIN OPERATION PART [MORE]", "libvirt's hook, where the cluster manager activates no volumes.", 3, 64,
		func(ctx context.Context, argv []string, io command.Stdio) int {
			return runLibvirtHook(ctx, cxmrc.AgentPath, argv, io)
		}},
	{"choose-driver", "Prints the driver of the VM whose action data is on standard input: rhcs or kvm.", 0, 0, runChooseDriver},
	{"networks post|clean DOMAIN", "What that hook leaves behind for network drivers.", 2, 2, runNetworks},
	{vmm.SyncClockCommand + " DOMAIN [NODE]", "Sets a guest's clock; started in the background after a resume or a migration.", 1, 2, runSyncClock},
	{"peer", "Serves another node's live migration; the forced SSH command of MIGRATION_KEY.", 0, 0, runPeer},
}

// takes says whether it is called as it should be; else the tree of commands has the answer.
func (e entry) takes(args []string) bool {
	asksForHelp := len(args) == 1 && command.IsHelp(args[0])
	return !asksForHelp && len(args) >= e.least && len(args) <= e.most
}

// hostRemotes is the default directory of the drivers' scripts on a host.
const hostRemotes = "/var/tmp/one"

// remotesOf is the directory of the drivers' scripts that a script is in:
// REMOTES/vmm/rhcs/deploy; by hand, that of a host.
func remotesOf(script string) string {
	if !filepath.IsAbs(script) {
		return hostRemotes
	}
	return filepath.Join(filepath.Dir(script), "../..")
}

// runVerb does what a script of the drivers is for.
func runVerb(ctx context.Context, script, verb string, argv []string, io command.Stdio) int {
	probe, remotes := vmm.ProbeOf(script)
	switch {
	case probe == vmm.ProbePoll:
		return pollAll(ctx, remotes, io, systemLog())
	case probe != "":
		return runDriver(remotes, io, func(d *vmm.Driver) error {
			useClientDir(d)
			return d.Monitor(ctx, probe)
		})
	case vmm.IsPollAll(verb, argv):
		return pollAll(ctx, remotesOf(script), io, systemLog())
	}
	dryRun := len(argv) > 0 && argv[0] == "--dry-run" // ours alone, oned gives none
	if dryRun {
		argv = argv[1:]
	}
	return runDriver(remotesOf(script), io, func(d *vmm.Driver) error {
		d.DryRun = dryRun
		return d.Do(ctx, verb, argv)
	})
}

// clientDir is made by OpenNebula's client on a node, which calls the probes (monitord-client.rb).
const clientDir = "/var/tmp/one_db"

// useClientDir lets the status probe keep its state in clientDir, if that directory belongs to this user.
func useClientDir(d *vmm.Driver) {
	if st, err := os.Stat(clientDir); err == nil && st.Sys().(*syscall.Stat_t).Uid == uint32(os.Getuid()) { //nolint:errcheck // what Linux gives
		d.StatusDir, d.Client = clientDir, os.Getppid()
	}
}

// runDriver has the driver do it, with an answer in the form of its release.
func runDriver(remotes string, io command.Stdio, do func(*vmm.Driver) error) int {
	release, versionErr := opennebula.DetectVersion(remotes)
	report := opennebula.NewReporter(io.Err, release)
	report.Syslog = logWarning
	if versionErr != nil {
		report.Warn("%v", versionErr)
	}
	err := drive(remotes, release, report, io, do)
	report.Error(err)
	report.Close()
	return opennebula.ExitStatus(err)
}

// pollAll answers hosts up to 5.10. There one whose probe fails is in ERROR and its VMs are UNKNOWN, and
// what is said on standard error is taken for figures. Without an answer oned keeps what it knows.
func pollAll(ctx context.Context, remotes string, io command.Stdio, log entrance.Journal) int {
	release, versionErr := opennebula.DetectVersion(remotes)
	err := drive(remotes, release, opennebula.NewReporter(new(bytes.Buffer), release), io, func(d *vmm.Driver) error { return d.PollAll(ctx) })
	if err = errors.Join(versionErr, err); err != nil {
		log.Alarm("%s", opennebula.Sanitize(err.Error()))
	}
	return 0
}

// logWarning writes a warning to the system log.
func logWarning(line string) error {
	return syslog.Send(syslog.Socket, "vmm-rhcs", syslog.Warning, line)
}

// addVMWarnings adds warnings to the user template of a VM. It needs oneadmin's credentials on the front-end.
func addVMWarnings(ctx context.Context, vm int, warnings []string) error {
	oned, err := opennebula.NewClient(opennebula.Config{})
	if err != nil {
		return err
	}
	return oned.AddVMWarnings(ctx, vm, warnings)
}

// systemLog is for what nobody reads on standard error.
func systemLog() entrance.Journal {
	return &entrance.Syslog{Program: "vmm-rhcs", Stderr: new(bytes.Buffer), Socket: syslog.Socket}
}

func drive(remotes string, release opennebula.Version, report *opennebula.Reporter, io command.Stdio, do func(*vmm.Driver) error) error {
	cfg, err := cxmrc.LoadBelow(remotes)
	if err != nil {
		return err
	}
	return do(newDriver(cfg, remotes, release, report, io))
}

func newDriver(cfg *cxmrc.Config, remotes string, release opennebula.Version, report *opennebula.Reporter, io command.Stdio) *vmm.Driver {
	return &vmm.Driver{
		Config: cfg, Release: release, Remotes: remotes, Agent: agent.Local("", installed).Argv, Remote: remoteArgv, FrontEnd: caller(os.Getenv), Runner: programs(), Report: report, Stdin: io.In, Stdout: io.Out,
		AddVMWarnings: addVMWarnings,
	}
}

// caller is the address of the machine that called this one by ssh.
func caller(env func(string) string) string {
	address, _, _ := strings.Cut(env("SSH_CLIENT"), " ")
	return address
}

// installed is the program as the nodes' sudo rule names it.
const installed = "/usr/libexec/one-clvm/vmm-rhcs"

// remoteArgv is the privileged end of another node; the remote shell sees fixed words only.
func remoteArgv(host string) []string {
	return agent.Remote(host, "ssh", nil, connectTimeout, installed).Argv
}
