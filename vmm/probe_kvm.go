package vmm

import (
	"context"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"one-clvm/internal/publish"
	"one-clvm/opennebula"
)

// KVMStatus is the status probe of a kvm host. It reports cluster resources according to the cluster, and all other
// VMs according to OpenNebula's own probe. That probe alone would report a VM that the cluster moves or restarts as
// POWEROFF.
type KVMStatus struct {
	*Driver
	// RunStockProbe returns the output of OpenNebula's own status probe.
	RunStockProbe func(ctx context.Context) (string, error)
	// ClusterNode is true if this node is configured for a cluster manager, whether or not that manager is running.
	ClusterNode bool
	Now         time.Time
}

// stockVMs contains the VMs that run on this host outside the cluster. The value is the time at which the VM's domain
// was first missing, or zero while the domain exists.
type stockVMs map[int]time.Time

// stockRetention is how long a missing stock VM is reported as POWEROFF. It spans several full reports, because oned
// ignores a state that arrives within 30 seconds of a VM's start.
const stockRetention = 3 * syncTime

// Print prints the states that oned does not have yet.
func (k KVMStatus) Print(ctx context.Context) error {
	stock, file := stockVMs{}, filepath.Join(k.StatusDir, "status_stock.json")
	if k.StatusDir != "" {
		_ = publish.ReadJSON(file, &stock) // The next successful survey rebuilds the list.
	}
	survey, err := k.survey(ctx)
	if err != nil {
		return k.printWithoutSurvey(ctx, stock, err)
	}
	updated := stock.update(survey, k.Now)
	if k.StatusDir != "" && !maps.EqualFunc(stock, updated, time.Time.Equal) {
		if err := publish.WriteJSON(file, updated); err != nil {
			k.Report.Warn("cannot record the VMs that run outside the cluster: %v", err)
		}
	}
	var stockLines string
	if len(updated) > 0 {
		output, err := k.RunStockProbe(ctx)
		if err != nil {
			return err
		}
		stockLines = opennebula.FilterStatusLines(output, func(vm int) bool {
			_, isStock := updated[vm]
			return isStock && !slices.ContainsFunc(survey.VMs, func(s Sight) bool { return s.VM == vm && s.Busy })
		})
	}
	_, err = io.WriteString(k.Stdout, k.formatStatus(survey, updated)+stockLines)
	return err
}

// formatStatus returns the part of the report that does not come from OpenNebula's probe.
func (k KVMStatus) formatStatus(survey *Survey, stock stockVMs) string {
	var sights []opennebula.VMSight
	stopped := survey.poweredOff()
	missing := "POWEROFF"
	for _, s := range survey.VMs {
		if s.Resource {
			missing = "UNKNOWN" // A VM that this host does not name may run on another node.
		}
		if _, isStock := stock[s.VM]; s.Here && !isStock {
			sights = append(sights, s.opennebula())
		}
	}
	for _, vm := range slices.Sorted(maps.Keys(stock)) {
		if since := stock[vm]; since.IsZero() || k.Now.Sub(since) < lately {
			// A full report must name the VM, or oned treats the VM as missing. oned ignores the state UNKNOWN.
			sights = append(sights, opennebula.VMSight{VM: vm, State: "UNKNOWN"})
		} else {
			// OpenNebula's probe does not report a VM that stopped while the host was rebooting.
			stopped = append(stopped, opennebula.VMSight{VM: vm, State: "POWEROFF"})
		}
	}
	return k.status(sights, stopped, missing)
}

// printWithoutSurvey keeps the VMs outside the cluster monitored while the cluster or the agent does not answer. On a
// cluster node without such VMs it returns cause, which puts the host in ERROR.
func (k KVMStatus) printWithoutSurvey(ctx context.Context, stock stockVMs, cause error) error {
	if k.ClusterNode && len(stock) == 0 {
		return fmt.Errorf("%s of the VMs of this node: %w", ProbeStatus, cause)
	}
	k.Report.Warn("only VMs outside the cluster are monitored: %v", cause)
	output, err := k.RunStockProbe(ctx)
	if err != nil {
		return err
	}
	if k.ClusterNode {
		output = opennebula.FilterStatusLines(output, func(vm int) bool {
			_, isStock := stock[vm]
			return isStock
		})
	}
	_, err = io.WriteString(k.Stdout, output)
	return err
}

// update returns the list as it is after a survey.
func (s stockVMs) update(survey *Survey, now time.Time) stockVMs {
	updated := stockVMs{}
	for vm, since := range s {
		if since.IsZero() {
			since = now
		}
		if now.Sub(since).Abs() < stockRetention {
			updated[vm] = since
		}
	}
	for _, sight := range survey.VMs {
		_, known := updated[sight.VM]
		switch {
		case sight.Resource:
			delete(updated, sight.VM)
		case sight.Busy && !known: // The VM may be about to become a cluster resource.
		case sight.Here:
			updated[sight.VM] = time.Time{}
		}
	}
	return updated
}
