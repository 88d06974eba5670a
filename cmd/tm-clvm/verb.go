package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"one-clvm/admin/audit"
	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/disks/datastore"
	"one-clvm/disks/steps"
	"one-clvm/disks/tm"
	"one-clvm/internal/command"
	"one-clvm/internal/run"
	"one-clvm/internal/syslog"
	"one-clvm/internal/version"
	"one-clvm/opennebula"
)

// datastoreVerb begins the names of the datastore driver's verbs: some are also the transfer
// manager's.
const datastoreVerb = "datastore/"

// runVerb carries out a verb as oned calls it. Flags are ours alone, oned gives none.
func runVerb(ctx context.Context, verb string, argv []string, io command.Stdio) int {
	ofDatastore, isDatastore := strings.CutPrefix(verb, datastoreVerb)
	dryRun := slices.Contains(argv, "--dry-run")
	argv = slices.DeleteFunc(argv, func(arg string) bool { return arg == "--dry-run" })
	remotes := opennebula.RemotesDir()
	release, versionErr := opennebula.DetectVersion(remotes)
	report := opennebula.NewReporter(io.Err, release)
	if !dryRun {
		report.Syslog = func(line string) error {
			return syslog.Send(syslog.Socket, "tm-clvm", syslog.Warning, describeCall(verb, argv)+": "+line)
		}
	}
	if strings.HasPrefix(verb, "prebackup") {
		beFoundByCancel(report)
	}
	if versionErr != nil {
		report.Warn("%v", versionErr)
	}
	err := checkArguments(verb, isDatastore, argv)
	var driver *tm.Driver
	if err == nil {
		driver, _, _, err = newDriver(report, io)
	}
	if err == nil {
		driver.Version, driver.Remotes, driver.DryRun = release, remotes, dryRun
		if isDatastore {
			err = (&datastore.Driver{Executor: driver.Executor}).Do(ctx, ofDatastore, argv)
		} else {
			err = driver.Do(ctx, verb, argv)
		}
	}
	report.Error(err)
	report.Close()
	return opennebula.ExitStatus(err)
}

// describeCall names a driver action and its VM, or the ID that a datastore action received, for the system log.
func describeCall(action string, argv []string) string {
	if call, err := opennebula.ParseTM(action, argv); err == nil && call.VM >= 0 {
		return fmt.Sprintf("%s of VM %d", action, call.VM)
	}
	if len(argv) > 0 {
		if id, err := opennebula.ParseID(argv[len(argv)-1]); err == nil {
			return fmt.Sprintf("%s %d", action, id)
		}
	}
	return action
}

// beFoundByCancel: onevm backup-cancel (6.8 and newer) ends what has "prebackup" in its command line, if its name
// is ruby.
func beFoundByCancel(report *opennebula.Reporter) {
	if err := os.WriteFile("/proc/self/comm", []byte("ruby"), 0); err != nil {
		report.Warn("onevm backup-cancel will not find this process: %v", err)
	}
}

// verbs are described to people who call one by hand.
func verbs() (all []*cobra.Command) {
	for _, verb := range opennebula.Verbs {
		c := command.NewVerb(opennebula.Usage(verb), manners(verb))
		c.Hidden = verb == "mkimage" // from completion, which has the command of that name
		all = append(all, c)
	}
	for _, verb := range opennebula.DatastoreVerbs {
		all = append(all, command.NewVerb(datastoreVerb+opennebula.DatastoreUsage(verb), `DOCUMENT is DS_DRIVER_ACTION_DATA in base64 (oned's log has it), - has it read from standard input;
ID is that of the image, or of the datastore. --dry-run prints the plan of the call:

  tm-clvm `+datastoreVerb+verb+` --dry-run DOCUMENT 7

docs/verbs.md says what happens, and what a crash leaves.`))
	}
	return all
}

// manners of the transfer manager's verbs.
func manners(verb string) string {
	return `HOME is DATASTORES/SYSTEM_DS_ID/VM_ID. SOURCE is FRONTEND:PATH of an image file, or FRONTEND:lv-oneimg-N of
one on the SAN. --dry-run prints the plan of the call; as oneadmin, of a VM that oned has:

  tm-clvm ` + verb + ` --dry-run ` + strings.Join(exampleWords(verb), " ") + `

docs/verbs.md says what happens, and what a crash leaves.`
}

// exampleWords are arguments that a verb of the transfer manager takes, those that it may go
// without left out.
func exampleWords(verb string) []string {
	values := strings.NewReplacer("OLD_HOST", "node1", "NEW_HOST", "node2", "HOST", "node1", "HOME", "/var/lib/one/datastores/0/42",
		"[/disk.N]", "/disk.0", "disk.N", "disk.0", "SOURCE", "fe:/var/lib/one/datastores/1/8d2a0cf9", "FILE…", "/var/lib/one/vms/42/context.sh",
		"MIB", "1024", "FORMAT", "ext4", "SNAPSHOT", "0", "INCREMENT", "-1", "DISK[:DISK…]", "0", "DISK", "0",
		"DEPLOY_ID", "one-42", "VM_ID", "42", "IMAGE_ID", "7", "SYSTEM_DS_ID", "0", "DS_ID", "1")
	var words []string
	usage, _, _ := strings.Cut(opennebula.Usage(verb), "\n")
	for _, word := range strings.Fields(usage)[1:] {
		if !strings.HasPrefix(word, "[") {
			words = append(words, values.Replace(word))
		}
	}
	return words
}

// checkArguments, before anything is looked for that only a front-end has.
func checkArguments(verb string, ofDatastore bool, argv []string) error {
	switch {
	case !ofDatastore:
		_, err := opennebula.ParseTM(verb, argv)
		return err
	case len(argv) == 0:
		usage, _, _ := strings.Cut(opennebula.DatastoreUsage(verb), "\n")
		return fmt.Errorf("%w: none given; usage: %s", opennebula.ErrUsage, datastoreVerb+usage)
	}
	return nil
}

// newDriver is a driver with its clients of the nodes' agents and of oned.
func newDriver(report *opennebula.Reporter, io command.Stdio) (*tm.Driver, *agent.Client, *opennebula.Client, error) {
	cfg, err := cxmrc.LoadBelow(opennebula.RemotesDir())
	if err != nil {
		return nil, nil, nil, err
	}
	records, err := newRecords()
	if err != nil {
		return nil, nil, nil, err
	}
	client := newClient(cfg, report)
	return &tm.Driver{Executor: steps.Executor{
		Config: cfg, FrontEnd: frontEnd(cfg), Records: records, Agents: steps.Connection{Client: client, Config: cfg},
		Runner: run.Exec{}, Report: report, Stdin: io.In, Stdout: io.Out, Stderr: io.Err,
	}}, client, records, nil
}

// newAuditor is for commands that speak by what they find: the agents' logs are dropped.
func newAuditor(report *opennebula.Reporter, io command.Stdio) (*audit.Auditor, *opennebula.Client, error) {
	driver, client, records, err := newDriver(report, io)
	if err != nil {
		return nil, nil, err
	}
	client.OnLog = nil
	return &audit.Auditor{Executor: &driver.Executor}, records, nil
}

func newClient(cfg *cxmrc.Config, report *opennebula.Reporter) *agent.Client {
	return &agent.Client{
		Runner: run.Exec{}, Version: version.String(), StallTimeout: time.Duration(cfg.Int("STALL_TIMEOUT")) * time.Second,
		Packing: agent.Packing(cfg.String("TRANSFER_COMPRESSION")),
		OnLog: func(l agent.LogLine) {
			if l.Level == "warn" {
				report.Warn("%s", l.Text)
				return
			}
			report.Debug("%s", l.Text)
		},
	}
}

// newRecords asks oned as OpenNebula's own commands do.
func newRecords() (*opennebula.Client, error) {
	return opennebula.NewClient(opennebula.Config{Runner: run.Exec{}})
}

// frontEnd is a name by which nodes reach this machine.
func frontEnd(cfg *cxmrc.Config) string {
	if name := cfg.String("FRONTEND"); name != "" {
		return name
	}
	name, err := os.Hostname()
	if err != nil {
		return ""
	}
	return name
}
