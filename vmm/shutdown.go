package vmm

import (
	"context"
	"strconv"

	"one-clvm/cxmrc"
	"one-clvm/vmm/cluster"
)

// readShutdownTimeout returns the seconds that a guest may take to shut down. SHUTDOWN_TIMEOUT in cxmrc takes
// precedence over the variable of the same name in kvmrc.
func (d *Driver) readShutdownTimeout() int {
	const name = "SHUTDOWN_TIMEOUT"
	if d.Config.Origin(name) == cxmrc.OriginDefault {
		rc, _, err := readKVMRC(d.Remotes)
		if err != nil {
			d.Report.Warn("%v", err)
		}
		if seconds, err := strconv.Atoi(rc.get(name)); err == nil && seconds > 0 {
			return min(seconds, maxSeconds)
		}
	}
	return d.Config.Int(name)
}

// applyShutdownSettings applies FORCE_DESTROY and CANCEL_NO_ACPI of kvmrc to a shutdown.
func (a *Agent) applyShutdownSettings(ctx context.Context, order *cluster.Order, log func(string, ...any)) {
	rc := a.loadKVMRC(log)
	order.DestroyOnTimeout = rc.isEnabled("FORCE_DESTROY")
	if !rc.isEnabled("CANCEL_NO_ACPI") {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, order.Service.Patience.Settle)
	defer cancel()
	// The shutdown itself handles a domain that is absent and a libvirt that does not answer.
	if hardware, err := a.virsh().Inspect(ctx, order.Service); err == nil && !hardware.ACPI {
		log("%s has no ACPI and is destroyed, because kvmrc sets CANCEL_NO_ACPI", order.Service.Name)
		order.Verb = cluster.VerbCancel
	}
}
