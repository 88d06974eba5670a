package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/pflag"

	"one-clvm/admin/setup"
	"one-clvm/internal/command"
)

// refuseIgnoredPlanFlags returns a usage error for a flag that would have no effect on "setup plan".
func refuseIgnoredPlanFlags(flags *pflag.FlagSet, groups []string) error {
	for _, name := range []string{"oned-conf", "xen", "run", "yes"} {
		if flags.Changed(name) {
			return fmt.Errorf("%w: --%s has no effect on setup plan, which only prints commands for KVM nodes; remove the flag", command.ErrUsage, name)
		}
	}
	if len(groups) > 1 {
		return fmt.Errorf("%w: setup plan creates one volume group, but --vg lists %d; list only one", command.ErrUsage, len(groups))
	}
	return nil
}

// printPlan prints the installation commands for the distribution of this machine.
func (o setupOptions) printPlan(io command.Stdio) error {
	release, err := os.ReadFile("/etc/os-release")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	o.site.Family, o.site.Group = setup.FamilyOf(string(release)), "vg-one"
	if len(o.groups) > 0 {
		o.site.Group = o.groups[0]
	}
	return o.site.Write(io.Out)
}
