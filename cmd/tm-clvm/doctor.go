package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"one-clvm/admin/doctor"
	"one-clvm/internal/clock"
	"one-clvm/internal/command"
	"one-clvm/internal/run"
	"one-clvm/internal/terminal"
	"one-clvm/internal/version"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/udev"
)

// doctorCommand judges the installation; it changes nothing.
func doctorCommand() *cobra.Command {
	var (
		hosts  []string
		asJSON bool
		vm     int
		wait   time.Duration
	)
	c := &cobra.Command{
		Use:  "doctor [drill [NAME NODE] | print sudoers|sudoers-vmm|sudoers-hook|sudoers-settings|udev|udev-guests|polkit|pkla|pacemaker [PREFIX]]",
		Args: cobra.MaximumNArgs(3), Short: "Checks everything that a working installation needs, on all nodes at once, and names what mends it; changes nothing.",
		Long: command.StatusOfLooking + `

doctor drill lists what should have been tried before an installation is relied on; with a name it says what to do, and looks what comes of it.

doctor print FILE prints a file that one-clvm ships: sudoers (the agent), sudoers-vmm, sudoers-hook, sudoers-settings (not for sudo-rs), udev, udev-guests, polkit (pkla for 0.105 and older), pacemaker (the order in which systemd stops it). PREFIX is the LV_PREFIX that udev's rules are for.`,
		RunE: func(c *cobra.Command, words []string) error {
			ctx, io := c.Context(), command.StdioOf(c)
			switch {
			case len(words) == 1 && words[0] == "drill":
				table := tabwriter.NewWriter(io.Out, 0, 8, 2, ' ', 0)
				for _, d := range doctor.Drills() {
					fmt.Fprintf(table, "%s\t%s\n", d.Name, d.About)
				}
				return table.Flush()
			case len(words) == 3 && words[0] == "drill":
				return runDrill(ctx, words[1], doctor.Subject{Node: words[2], VM: vm}, hosts, wait, io)
			case len(words) >= 2 && words[0] == "print":
				return printShipped(words[1], append(words, lvm.DefaultPrefix)[2], io)
			case len(words) > 0:
				return fmt.Errorf("%w: %q", command.ErrUsage, words)
			}
			return runDoctor(ctx, hosts, asJSON, io)
		},
	}
	flags := c.Flags()
	flags.StringSliceVar(&hosts, "node", nil, "only nodes `NODE`,…; else all hosts in service that the suite has to do with (also as --host)")
	flags.BoolVar(&asJSON, "json", false, "for programs")
	idFlag(flags, &vm, "vm", "drill migration: VM `ID`")
	flags.DurationVar(&wait, "wait", 5*time.Minute, "drill: the `TIME` until all must be as it should")
	return c
}

func runDoctor(ctx context.Context, hosts []string, asJSON bool, io command.Stdio) error {
	view, err := look(ctx, hosts, io)
	if err != nil {
		return fmt.Errorf("%w: %w", command.ErrCouldNotLook, err)
	}
	found := doctor.Run(view)
	if asJSON {
		err = json.NewEncoder(io.Out).Encode(found)
	} else {
		printDiagnosis(found, io)
	}
	if err == nil && !doctor.Clean(found) {
		err = command.ErrFindings
	}
	return err
}

func printShipped(name, prefix string, io command.Stdio) error {
	file, ok := doctor.Shipped[name]
	if !ok {
		return fmt.Errorf("%w: there are %s", command.ErrUsage, strings.Join(slices.Sorted(maps.Keys(doctor.Shipped)), ", "))
	}
	if err := lvm.ValidatePrefix(prefix); err != nil {
		return fmt.Errorf("%w: %w", command.ErrUsage, err)
	}
	fmt.Fprint(io.Out, udev.For(prefix, file.Content))
	return nil
}

// look asks oned and the nodes.
func look(ctx context.Context, hosts []string, io command.Stdio) (*doctor.View, error) {
	report := opennebula.NewReporter(io.Err, opennebula.Version{})
	defer report.Close()
	driver, client, records, err := newDriver(report, io)
	if err != nil {
		return nil, err
	}
	client.OnLog = nil // findings are what is told
	release, err := opennebula.DetectVersion(opennebula.RemotesDir())
	if err != nil {
		return nil, err
	}
	front := doctor.FrontEnd{
		Name: driver.FrontEnd, Version: version.String(), OpenNebula: release, Remotes: opennebula.RemotesDir(), Config: driver.Config, Program: driver.Config.String("AGENT"), Installed: run.Installed,
	}
	front.Trials, front.TrialsErr = doctor.ReadTrials(driver.Config.String("STATE_DIR"))
	return doctor.Look(ctx, front, records, driver.Ask, hosts)
}

var colours = map[doctor.Severity]terminal.Colour{doctor.OK: terminal.Good, doctor.Warn: terminal.Warn, doctor.Fail: terminal.Bad}

func printDiagnosis(found []doctor.Finding, io command.Stdio) {
	paint := terminal.For(io.Out)
	for _, f := range found {
		subject := f.Check
		if f.Node != "" {
			subject += " on " + f.Node
		}
		fmt.Fprintf(io.Out, "%s  %s: %s\n", paint.Paint(colours[f.Severity], fmt.Sprintf("%-4s", f.Severity)), subject, f.Text)
		if f.Fix != nil {
			fmt.Fprintf(io.Out, "      fix %s\n", f.Fix)
		}
	}
}

// runDrill says what to do, and looks what comes of it until all is as it must be, or the
// time is over. It makes no fault by itself.
func runDrill(ctx context.Context, name string, s doctor.Subject, hosts []string, wait time.Duration, io command.Stdio) error {
	all := doctor.Drills()
	i := slices.IndexFunc(all, func(d doctor.Drill) bool { return d.Name == name })
	if i < 0 {
		return fmt.Errorf("%w: no drill %q; tm-clvm doctor drill lists them", command.ErrUsage, name)
	}
	d := all[i]
	if len(hosts) > 0 && !slices.Contains(hosts, s.Node) {
		hosts = append(hosts, s.Node)
	}
	before, err := look(ctx, hosts, io)
	if err != nil {
		return fmt.Errorf("%w: %w", command.ErrCouldNotLook, err)
	}
	if err := d.Ready(s, before); err != nil {
		return err
	}
	fmt.Fprintf(io.Out, "%s\n\n  %s\n\nPress Enter when it is done. ", d.About, d.Do(s))
	if _, err := bufio.NewReader(io.In).ReadString('\n'); err != nil {
		return fmt.Errorf("nobody pressed Enter: %w", err)
	}
	fmt.Fprintln(io.Out)
	started := time.Now()
	var nodes []string
	for _, n := range before.Nodes {
		nodes = append(nodes, n.Name)
	}
	found, err := doctor.PollUntilClean(ctx, clock.Real{}, wait, func() ([]doctor.Finding, error) {
		after, err := look(ctx, nodes, io)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", command.ErrCouldNotLook, err)
		}
		return d.Judge(s, before, after), nil
	})
	if err != nil {
		return err
	}
	if len(found) > 0 {
		printDiagnosis(found, io)
		return fmt.Errorf("%w after %s; %s", command.ErrFindings, wait, d.Undo(s))
	}
	trial := doctor.Trial{Drill: name, Node: s.Node, At: time.Now().UTC().Truncate(time.Second)}
	if err := trial.Remember(before.FrontEnd.Config.String("STATE_DIR")); err != nil {
		return err
	}
	fmt.Fprintf(io.Out, "ok    drill %s: as it must be, after %s\n\n  %s\n", name, time.Since(started).Round(time.Second), d.Undo(s))
	return nil
}
