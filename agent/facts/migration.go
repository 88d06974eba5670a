package facts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"one-clvm/internal/run"
)

// maxMigrationProbes limits the concurrent connections of one node. All nodes probe at the same time, and sshd
// drops new connections while ten others have not yet authenticated (MaxStartups).
const maxMigrationProbes = 4

// probeMigration connects to the libvirt of each migration target as a live migration does, and records the results.
func (w *collecting) probeMigration(ctx context.Context) error {
	if _, err := os.Stat(w.path(vmmProgram)); err != nil || !w.Installed("virsh") {
		return nil //nolint:nilerr // A node without the VMM driver or libvirt does not migrate VMs.
	}
	targets, err := w.listMigrationTargets(ctx)
	if err != nil {
		return err
	}
	var probes errgroup.Group
	probes.SetLimit(maxMigrationProbes)
	for _, target := range targets {
		probes.Go(func() error { return w.probeLibvirt(ctx, target) })
	}
	return probes.Wait()
}

// listMigrationTargets returns the other members of the node's cluster that are up, or Peers if the node is in no
// cluster. Each node starts with the name that follows its own, so that the nodes do not all probe the same target.
func (w *collecting) listMigrationTargets(ctx context.Context) ([]string, error) {
	names := slices.Clone(w.Peers)
	self := w.read("proc/sys/kernel/hostname") // If the cluster uses another name, doctor ignores the probe of the node itself.
	cluster, err := w.readCluster(ctx)
	if err != nil {
		return nil, err
	}
	if cluster != nil {
		names = nil
		for _, member := range cluster.Nodes {
			if member.Present && member.Name != "" && member.Name != self {
				names = append(names, member.Name)
			}
		}
	}
	slices.Sort(names)
	next, _ := slices.BinarySearch(names, self)
	return slices.Concat(names[next:], names[:next]), nil
}

// probeLibvirt records whether the libvirt of target answers. It returns an error if the time for all probes ran out,
// because that does not show a fault of target.
func (w *collecting) probeLibvirt(ctx context.Context, target string) error {
	timeout := w.Timeout * 3 / 4 // A silent target must be reported before the time for all probes ends.
	probe, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	uri := strings.ReplaceAll(w.MigrationURI, "%s", target)
	_, err := w.Runner.Run(probe, run.Cmd{Path: "virsh", Args: []string{"-c", uri, "version"}, Reads: true})
	result := Reach{Host: target}
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return fmt.Errorf("no time was left to test the connection to %s", target)
	case errors.Is(err, context.DeadlineExceeded):
		result.Error = fmt.Sprintf("virsh -c %s version: no answer within %s", uri, timeout)
	default:
		result.Error = err.Error()
	}
	w.set(func(f *Facts) { f.Migration = append(f.Migration, result) })
	return nil
}
