package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"one-clvm/admin/adoption"
	"one-clvm/admin/audit"
	"one-clvm/agent"
	"one-clvm/agent/facts"
	"one-clvm/internal/command"
	"one-clvm/lvm"
	"one-clvm/opennebula"
)

// takeover is a volume group of fs_lvm, of which adopt, release and trial have looked what is in it.
type takeover struct {
	*adoption.Adopter
	io          command.Stdio
	group       string
	state       *audit.State
	nodes       map[string]*facts.Facts
	all, disks  []adoption.Disk // disks are those of the VM that was named, or all
	vm          int
	yes, asJSON bool
}

// command has one of them look before it runs.
func (t *takeover) command(c *cobra.Command, vm, yes string, run func(ctx context.Context) error) *cobra.Command {
	c.Args = cobra.ExactArgs(1)
	c.RunE = func(c *cobra.Command, words []string) error {
		t.group, t.io = words[0], command.StdioOf(c)
		if t.asJSON && t.yes {
			return fmt.Errorf("%w: --json and --yes do not go together", command.ErrUsage)
		}
		if err := lvm.ValidateGroupName(t.group); err != nil {
			return fmt.Errorf("%w: %w", command.ErrUsage, err)
		}
		report := opennebula.NewReporter(t.io.Err, opennebula.Version{})
		defer report.Close()
		auditor, records, err := newAuditor(report, t.io)
		if err == nil {
			t.Adopter = &adoption.Adopter{Auditor: auditor, OneD: records}
			t.state, err = t.Look(c.Context(), t.group)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", command.ErrCouldNotLook, err)
		}
		t.nodes = t.Facts(c.Context(), t.state)
		t.all = adoption.Decide(t.state, t.nodes)
		t.disks = slices.DeleteFunc(slices.Clone(t.all), func(d adoption.Disk) bool { return t.vm != opennebula.None && d.VM != t.vm })
		return run(c.Context())
	}
	idFlag(c.Flags(), &t.vm, "vm", vm)
	c.Flags().BoolVar(&t.yes, "yes", false, yes)
	return c
}

// adoptCommand takes volumes of fs_lvm over.
func adoptCommand() *cobra.Command {
	var t takeover
	c := t.command(&cobra.Command{
		Use: "adopt VG", Short: "Takes over the volumes that fs_lvm has made, by tags alone: no data moves, no VM stops.",
		Long: "Each is compared with oned's record, its place and its link first. Done again, it finishes what was cut off. " + command.StatusOfLooking,
	}, "only the disks of VM `ID`", "do it; else it is only shown", t.adopt)
	c.Flags().BoolVar(&t.asJSON, "json", false, "the verdicts for programs; changes nothing")
	return c
}

// releaseCommand gives them back.
func releaseCommand() *cobra.Command {
	var t takeover
	return t.command(&cobra.Command{
		Use: "release VG", Short: "Takes the suite's tags off VMs' disks again, so that they are fs_lvm's.",
	}, "only the disks of VM `ID`", "do it; else it is only shown", t.release)
}

// trialCommand looks what an adoption would meet.
func trialCommand() *cobra.Command {
	var t takeover
	return t.command(&cobra.Command{
		Use: "trial VG", Short: "Looks what an adoption of a volume group of fs_lvm would meet, and save; changes nothing.",
		Long: "With --vm the disks of one VM are adopted and given back. " + command.StatusOfLooking,
	}, "adopt the disks of VM `ID`, and give them back", "with --vm: ask no questions", t.trial)
}

func (t *takeover) adopt(ctx context.Context) error {
	if t.asJSON {
		return json.NewEncoder(t.io.Out).Encode(append([]adoption.Disk{}, t.disks...)) // never null
	}
	unnamed, err := t.Unnamed(ctx, t.state)
	if err != nil {
		return fmt.Errorf("%w: %w", command.ErrCouldNotLook, err)
	}
	refused := t.printVerdicts(t.disks)
	if t.yes {
		for _, ds := range unnamed {
			if err := t.Name(ctx, ds, t.group); err != nil {
				return err
			}
			fmt.Fprintf(t.io.Out, "datastore %d has VG_NAME=%q\n", ds, t.group)
		}
		err = t.carryAll(ctx, agent.OpAdopt, only(t.disks, adoption.Adopt))
	} else {
		for _, ds := range unnamed {
			fmt.Fprintf(t.io.Out, "datastore %d is to get VG_NAME=%q\n", ds, t.group)
		}
		fmt.Fprintf(t.io.Out, "%d volumes can be adopted: --yes does it\n", len(only(t.disks, adoption.Adopt)))
	}
	if err == nil && refused > 0 {
		err = fmt.Errorf("%w: %d volumes or disks need a person first", command.ErrFindings, refused)
	}
	return err
}

func (t *takeover) release(ctx context.Context) error {
	disks, stay := adoption.Releasable(t.disks)
	for _, name := range adoption.Stays(t.state) {
		fmt.Fprintf(t.io.Out, "%s stays the suite's: no other driver knows what it is\n", name)
	}
	for _, d := range stay {
		fmt.Fprintf(t.io.Out, "%s stays the suite's: OpenNebula has it with TM clvm, as VM %d was deployed\n", d.Volume, d.VM)
	}
	var refused error
	disks = slices.DeleteFunc(disks, func(d adoption.Disk) bool {
		if d.ReleaseObstacle != "" {
			fmt.Fprintf(t.io.Out, "%s cannot be released: %s\n", d.Volume, d.ReleaseObstacle)
			refused = fmt.Errorf("%w: some disks cannot be released; do not restore the stock driver yet", command.ErrFindings)
		}
		return d.ReleaseObstacle != ""
	})
	if t.yes {
		return errors.Join(t.carryAll(ctx, agent.OpRelease, disks), refused)
	}
	for _, d := range disks {
		fmt.Fprintf(t.io.Out, "%s: disk %d of VM %d\n", d.Volume, d.Disk, d.VM)
	}
	fmt.Fprintf(t.io.Out, "%d volumes can be released: --yes does it\n", len(disks))
	return refused
}

func only(disks []adoption.Disk, verdict adoption.Verdict) []adoption.Disk {
	return slices.DeleteFunc(slices.Clone(disks), func(d adoption.Disk) bool { return d.Verdict != verdict })
}

// printVerdicts shows what was decided; refused is how much of it needs a person.
func (t *takeover) printVerdicts(disks []adoption.Disk) (refused int) {
	table := tabwriter.NewWriter(t.io.Out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(table, "VOLUME\tVM\tDISK\tSIZE\tVERDICT\tWHY")
	for _, d := range disks {
		if d.Verdict == adoption.Refused {
			refused++
		}
		fmt.Fprintf(table, "%s\t%d\t%d\t%s\t%s\t%s\n", d.Volume, d.VM, d.Disk, humanize.IBytes(uint64(d.Size)), d.Verdict, cmp.Or(d.Why, "-"))
	}
	_ = table.Flush() // an output that fails is told in the end
	for _, missing := range adoption.Missing(t.state) {
		refused++
		fmt.Fprintln(t.io.Out, missing)
	}
	if why := t.state.WhyUnasked(); why != "" {
		fmt.Fprintln(t.io.Out, "not asked:", why)
	}
	return refused
}

// carryAll does it disk by disk. One that fails does not keep the others from being done.
func (t *takeover) carryAll(ctx context.Context, op agent.Op, disks []adoption.Disk) error {
	var failed error
	for _, d := range disks {
		if err := t.Carry(ctx, op, t.group, d); err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		fmt.Fprintf(t.io.Out, "%s: %s\n", d.Volume, map[agent.Op]string{agent.OpAdopt: "adopted", agent.OpRelease: "released"}[op])
		if ctx.Err() != nil {
			return errors.Join(failed, ctx.Err())
		}
	}
	return failed
}

func (t *takeover) trial(ctx context.Context) error {
	datastores, err := t.OneD.Datastores(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", command.ErrCouldNotLook, err)
	}
	refused := t.printVerdicts(t.all)
	for _, mismatch := range adoption.Mismatches(t.state.Images, datastores) {
		refused++
		fmt.Fprintln(t.io.Out, mismatch)
	}
	t.printConversion(adoption.ConversionOf(t.state, t.nodes))
	t.printSavings(adoption.Savings(t.state))
	if t.vm != opennebula.None {
		if err := t.thereAndBack(ctx); err != nil {
			return err
		}
	}
	if refused > 0 {
		return fmt.Errorf("%w: %d volumes, disks or images need a person before an adoption", command.ErrFindings, refused)
	}
	return nil
}

func (t *takeover) printConversion(c adoption.Conversion) {
	if c.Manager != lvm.NoLockManager {
		fmt.Fprintf(t.io.Out, "\n%s is shared by %s: nothing is to be converted\n", t.group, c.Manager)
		return
	}
	fmt.Fprintf(t.io.Out, "\n%s has no lock manager. Until it has one, SINGLE_WRITER=True lets this front-end alone change it.\n", t.group)
	fmt.Fprintf(t.io.Out, "A conversion (vgchange --lock-type dlm %s on one node, then vgchange --lockstart %s on all) needs:\n", t.group, t.group)
	for _, need := range c.Needs {
		fmt.Fprintln(t.io.Out, "  "+need)
	}
	if len(c.Needs) == 0 {
		fmt.Fprintln(t.io.Out, "  nothing more on any node")
	}
	fmt.Fprintln(t.io.Out, "and for its time these must be off, on every node:")
	for _, stop := range c.Stops {
		fmt.Fprintln(t.io.Out, "  "+stop)
	}
	if len(c.Stops) == 0 {
		fmt.Fprintln(t.io.Out, "  none is on")
	}
}

func (t *takeover) printSavings(all []adoption.Saving) {
	fmt.Fprintln(t.io.Out, "\nWritten over the SAN for each deployment, besides zeroes:")
	if len(all) == 0 {
		fmt.Fprintln(t.io.Out, "  not measured: no image of these VMs is a file on this machine")
	}
	for _, saving := range all {
		fmt.Fprintf(t.io.Out, "  image %d: %s by fs_lvm (the whole disk), %s of data: %.0f %% less; %d disks were made of it\n",
			saving.Image, humanize.IBytes(uint64(saving.Disk)), humanize.IBytes(uint64(saving.Data)), 100*float64(saving.Disk-saving.Data)/float64(saving.Disk), saving.Disks)
	}
	fmt.Fprintln(t.io.Out, "  Zeroes: the suite zeroes a new disk as a whole before that. They stay in the SAN where its disks have WRITE ZEROES,")
	fmt.Fprintln(t.io.Out, "  and are not needed where the group's free space is clean (tm-clvm wipe-free); elsewhere they are written over it, too.")
}

// thereAndBack adopts the disks of a VM and releases them; whatever happens in between, it tries to
// release them all. Killed, it leaves disks adopted; done again, it says how they are given back.
func (t *takeover) thereAndBack(ctx context.Context) error {
	disks := only(t.disks, adoption.Adopt)
	if back, _ := adoption.Releasable(t.disks); len(back) > 0 {
		return fmt.Errorf("%d disks of VM %d are the suite's already; if a trial was cut off, tm-clvm release %s --vm %d --yes gives them back", len(back), t.vm, t.group, t.vm)
	}
	if len(disks) == 0 {
		return fmt.Errorf("VM %d has no disk in %s that can be adopted", t.vm, t.group)
	}
	var names []string
	for _, d := range disks {
		names = append(names, d.Volume)
	}
	if err := consent(t.yes, t.io, fmt.Sprintf("%s get the suite's tags, and lose them again. Nothing else changes.\n", strings.Join(names, ", "))); err != nil {
		return err
	}
	fmt.Fprintln(t.io.Out)
	err := t.carryAll(ctx, agent.OpAdopt, disks)
	return errors.Join(err, t.carryAll(context.WithoutCancel(ctx), agent.OpRelease, disks))
}
