package vmm

import (
	"context"
	"fmt"
	"slices"
	"time"

	"one-clvm/opennebula"
	"one-clvm/vmm/cluster"
)

// SyncClockCommand is the command of this program that calls SyncClock.
const SyncClockCommand = "sync-clock"

// The guest agent reconnects some time after the guest resumes. OpenNebula's own driver retries in the same way.
const (
	clockAttempts      = 4
	clockRetryInterval = 5 * time.Second
	clockTimeout       = time.Minute // of one attempt
)

// interruptsGuest reports whether a plan resumes or migrates a guest, which leaves the guest's clock behind.
func interruptsGuest(plan cluster.Plan) bool {
	return slices.ContainsFunc(plan.Steps, func(s cluster.Step) bool {
		return s.Action == cluster.Resume || s.Action == cluster.Wake || s.Action == cluster.Move
	})
}

// startClockSync starts SyncClock in a background process if kvmrc sets SYNC_TIME. node is the node that runs the
// domain, or Here. A failure is only logged, because the VM is running.
func (a *Agent) startClockSync(ctx context.Context, name, node string, log func(string, ...any)) {
	if a.Config.Xen != "" || !a.loadKVMRC(log).isEnabled("SYNC_TIME") {
		return
	}
	args := []string{SyncClockCommand, name}
	if node != Here {
		args = append(args, node)
	}
	if err := a.StartDetached(ctx, args...); err != nil {
		log("cannot synchronize the clock of %s: %v", name, err)
	}
}

// SyncClock makes the guest agent set the guest's clock from the virtual hardware clock. node is the node that runs
// the domain, or Here. It returns the last error if no attempt succeeds, as for a guest without an agent.
func (a *Agent) SyncClock(ctx context.Context, name, node string) error {
	if _, ok := vmOf(name); !ok {
		return fmt.Errorf("invalid domain name %q: must be one-ID", name)
	}
	if node != Here && opennebula.CheckHost(node) != nil {
		return fmt.Errorf("invalid host name %q", node)
	}
	for attempt := 1; ; attempt++ {
		limited, cancel := context.WithTimeout(ctx, clockTimeout)
		err := a.virsh().SyncClock(limited, a.Config.Hypervisor, node, name)
		cancel()
		if err == nil {
			return nil
		}
		if attempt == clockAttempts || a.Clock.Sleep(ctx, clockRetryInterval) != nil {
			return fmt.Errorf("cannot synchronize the clock of %s: %w; the guest must run qemu-guest-agent", name, err)
		}
	}
}
