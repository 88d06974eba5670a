package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"one-clvm/admin/setup"
	"one-clvm/cxmrc"
	"one-clvm/internal/clock"
	"one-clvm/internal/command"
	"one-clvm/internal/run"
	"one-clvm/internal/terminal"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// setupOptions are the flags of setup.
type setupOptions struct {
	onedConf         string
	dryRun, yes, xen bool
	remove           bool
	run              bool // what the changes ask for, too
	groups           []string
	site             setup.Site
}

// setupCommand makes the changes to others' files that an installation needs.
func setupCommand() *cobra.Command {
	var o setupOptions
	c := &cobra.Command{
		Use: "setup frontend | node | check [frontend|node] | plan", Args: cobra.RangeArgs(1, 2),
		Short: "Shows what must be changed in the files of OpenNebula, sudo, udev and libvirt, and changes it.",
		Long: `frontend makes the drivers known in oned.conf, for the version that is installed, and has image datastores count space where it is used; node prepares this node. Every other byte stays, the old file is kept beside the new one, and a second run finds nothing to do.

check changes nothing; without a role it is that of this machine. ` + command.StatusOfLooking + `

plan prints all commands from bare disks to a cluster that OpenNebula runs VMs on, machine by machine, for the distribution that it is typed on. Ansible does the same by itself.`,
		RunE: func(c *cobra.Command, words []string) error {
			ctx, io := c.Context(), command.StdioOf(c)
			if words[0] == "plan" && len(words) == 1 {
				if err := refuseIgnoredPlanFlags(c.Flags(), o.groups); err != nil {
					return err
				}
				return o.printPlan(io)
			}
			check, role := words[0] == "check", words[len(words)-1]
			if check && len(words) == 1 {
				role = o.role()
			}
			if role != roleFrontEnd && role != roleNode || !check && len(words) > 1 {
				return fmt.Errorf("%w: %q", command.ErrUsage, words)
			}
			w, err := o.plan(ctx, role)
			switch {
			case err != nil && check:
				return fmt.Errorf("%w: %w", command.ErrCouldNotLook, err)
			case err != nil:
				return err
			case check:
				return w.check(role, io)
			}
			return o.make(ctx, w, io)
		},
	}
	flags := c.Flags()
	flags.StringVar(&o.onedConf, "oned-conf", "", "`FILE` instead of /etc/one/oned.conf; oned's other files are looked for beside it")
	flags.BoolVar(&o.remove, "remove", false, "frontend: make kvm hosts use only OpenNebula's own scripts again, before one-clvm-frontend is removed")
	flags.BoolVar(&o.xen, "xen", false, "frontend: the cluster's VMs run on Xen, not on KVM")
	flags.StringSliceVar(&o.groups, "vg", nil, "node: its agent may touch volume groups `VG`,…; plan: the one that is made (vg-one)")
	flags.StringSliceVar(&o.site.Nodes, "nodes", nil, "plan: the nodes `NODE`,…")
	flags.StringVar(&o.site.FrontEnd, "frontend", "fe", "plan: the `HOST` that oned runs on")
	flags.StringVar(&o.site.Disk, "disk", "", "plan: the `DISK` of the SAN, by a name that all nodes have for it")
	flags.StringVar(&o.site.LockManager, "lock-manager", "dlm", "plan: `MANAGER` dlm, with GFS2 and Pacemaker, or sanlock, with NFS and no cluster")
	flags.StringVar(&o.site.NFS, "nfs", "", "plan: `SERVER:/DIRECTORY` of VMs' homes, with sanlock")
	flags.IntVar(&o.site.Datastore, "datastore", 101, "plan: the `NUMBER` that the system datastore gets")
	flags.BoolVar(&o.dryRun, "dry-run", false, "only show the changes")
	flags.BoolVar(&o.yes, "yes", false, "ask no questions")
	flags.BoolVar(&o.run, "run", false, "also run the commands that the changes ask for, such as the restart of a service")
	return c
}

// The roles of a machine.
const (
	roleFrontEnd = "frontend"
	roleNode     = "node"
)

// role is what this machine is: a front-end where oned.conf is.
func (o setupOptions) role() string {
	if _, err := os.Stat(o.conf()); err == nil {
		return roleFrontEnd
	}
	return roleNode
}

// conf is the path of oned.conf.
func (o setupOptions) conf() string {
	if o.onedConf != "" {
		return o.onedConf
	}
	if location := os.Getenv("ONE_LOCATION"); location != "" {
		return filepath.Join(location, "etc/oned.conf")
	}
	return "/etc/one/oned.conf"
}

// work is all that is to be done in a role.
type work struct {
	files      []setup.Change
	left       []string // commands that an earlier setup has asked for, and that nobody has run
	datastores []onedconf.Datastore
	records    setup.Records
	unasked    error  // oned did not answer for the datastores
	basis      string // of a front-end: the version of OpenNebula that the plan is for, and why that
}

// then are the commands that changes ask for.
var then = setup.Then{File: setup.ThenFile, Runner: run.Exec{}, SyncHosts: syncHosts}

// syncHosts copies the drivers' scripts to the hosts.
func syncHosts(ctx context.Context, out io.Writer) error {
	records, err := newRecords()
	if err != nil {
		return err
	}
	return setup.HostSync{Runner: run.Exec{}, Clock: clock.Real{}, Hosts: records.Hosts}.Run(ctx, out)
}

func (o setupOptions) plan(ctx context.Context, role string) (w work, err error) {
	if w.left, err = then.Left(); err != nil {
		return w, err
	}
	if o.remove {
		if role != roleFrontEnd {
			return w, fmt.Errorf("%w: --remove applies only to the front-end", command.ErrUsage)
		}
		w.files, err = setup.FrontEnd{OnedConf: o.conf()}.PlanRemoval()
		return w, err
	}
	if role == roleNode {
		w.files, err = setup.Node{Root: "/", Runner: run.Exec{}, Groups: o.groups}.Changes()
		return w, err
	}
	release, err := opennebula.DetectVersion(opennebula.RemotesDir())
	if err != nil {
		return w, err
	}
	w.basis = basis(release)
	front := setup.FrontEnd{
		OnedConf: o.conf(), HookConf: cxmrc.HookPath,
		Wiring: onedconf.Wiring{Release: release, Stores: true, Clusters: true, Xen: o.xen, MigrateLocal: true, KVMHosts: true},
	}
	if filepath.Clean(o.conf()) == (setupOptions{}).conf() { // another file may be another installation's
		front.Remotes = opennebula.RemotesDir()
		if front.Wiring.Upgrades, err = onedconf.ReadListUpgrades(opennebula.MigratorsDir()); err != nil {
			return w, err
		}
	}
	if w.files, err = front.Changes(); err != nil {
		return w, err
	}
	records, err := newRecords()
	if err == nil {
		w.datastores, err = front.Datastores(ctx, records)
	}
	w.records, w.unasked = records, err
	return w, nil
}

// basis says which version of OpenNebula is planned for, and why.
func basis(release opennebula.Version) string {
	file := filepath.Join(opennebula.RemotesDir(), "VERSION")
	if release == (opennebula.Version{}) {
		return fmt.Sprintf("for OpenNebula %s: there is no %s, which newer ones have", release, file)
	}
	return fmt.Sprintf("for OpenNebula %s: %s says so", release, file)
}

func (o setupOptions) make(ctx context.Context, w work, io command.Stdio) error {
	w.show(io)
	switch {
	case len(w.files)+len(w.datastores)+len(w.left) == 0:
		fmt.Fprintln(io.Out, "nothing to do")
		return nil
	case o.dryRun:
		return nil
	}
	if err := consent(o.yes, io, "This is to be changed.\n"); err != nil {
		return err
	}
	return w.make(ctx, io, o.run)
}

// show prints what is missing, and what the files are to become.
func (w work) show(io command.Stdio) {
	paint := terminal.For(io.Out)
	if w.basis != "" {
		fmt.Fprintln(io.Out, "# "+w.basis)
	}
	for _, c := range w.files {
		for _, why := range c.Why {
			fmt.Fprintln(io.Out, paint.Paint(terminal.Warn, "# "+why))
		}
		fmt.Fprint(io.Out, c.Diff())
	}
	for _, ds := range w.datastores {
		fmt.Fprintf(io.Out, "onedatastore update %d: %s\n", ds.ID, oneLine(ds.Missing))
	}
	for _, command := range w.left {
		fmt.Fprintln(io.Out, "an earlier setup was cut off before:", command)
	}
	if w.unasked != nil {
		fmt.Fprintln(io.Err, "the datastores were not looked at, run this again when oned answers:", w.unasked)
	}
}

func oneLine(attributes []opennebula.Attribute) string {
	return strings.ReplaceAll(opennebula.TemplateText(attributes), "\n", " ")
}

// make does it, in the order in which it was shown. What was done before an error stays: it
// is right by itself.
func (w work) make(ctx context.Context, io command.Stdio, andRun bool) error {
	commands := setup.CommandsOf(w.files, w.left)
	if w.unasked != nil {
		commands = setup.MoveSyncLast(commands)
	}
	if len(commands) > 0 {
		if err := then.Keep(commands); err != nil {
			return err
		}
	}
	for _, c := range w.files {
		backup, err := c.Make(ctx, time.Now())
		if err != nil {
			return err
		}
		if backup != "" {
			backup = ", as it was: " + backup
		}
		fmt.Fprintf(io.Out, "%s is written%s\n", c.Path, backup)
	}
	for _, ds := range w.datastores {
		if err := w.records.UpdateDatastore(ctx, ds.ID, ds.Missing); err != nil {
			return err
		}
		fmt.Fprintf(io.Out, "datastore %d has %s\n", ds.ID, oneLine(ds.Missing))
	}
	if andRun {
		return then.Run(ctx, commands, io.Out)
	}
	for _, what := range commands {
		fmt.Fprintln(io.Out, "now run:", what)
	}
	return then.Forget()
}

// check says what is missing, and changes nothing.
func (w work) check(role string, io command.Stdio) error {
	missing := 0
	for _, c := range w.files {
		for _, why := range c.Why {
			missing++
			fmt.Fprintf(io.Out, "missing  %s: %s\n", c.Path, why)
		}
	}
	for _, ds := range w.datastores {
		missing++
		fmt.Fprintf(io.Out, "missing  datastore %d (%s): %s\n", ds.ID, ds.Name, oneLine(ds.Missing))
	}
	for _, command := range w.left {
		missing++
		fmt.Fprintf(io.Out, "missing  an earlier setup was cut off before: %s\n", command)
	}
	switch {
	case w.unasked != nil:
		return fmt.Errorf("%w at the datastores: %w", command.ErrCouldNotLook, w.unasked)
	case missing > 0:
		return fmt.Errorf("%w: tm-clvm setup %s --dry-run shows what is to be changed", command.ErrFindings, role)
	}
	fmt.Fprintln(io.Out, "nothing is missing")
	return nil
}
