package vmm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"one-clvm/agent"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/undo"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/vmm/cluster"
)

// Pacemaker begins nothing new, no fencing and no start of another VM, before every action that it has
// begun is over (pcmk__execute_graph, as of 3.0.2). So only the VM's memory may take its time here.
// One that does not get through is stopped, and started on the target.

// preparing is how long all may take that comes before the move. A node that is fenced meanwhile has the
// lock manager, and the file system, wait for less.
const preparing = 2 * time.Minute

// migrateTo is a move that the cluster makes by itself; for one that OpenNebula asks for the
// transfer manager has opened the window. Crash: the window's record in the volumes' tags
// ends it.
func (c *resourceCall) migrateTo(ctx context.Context) error {
	source, target := c.Env("OCF_RESKEY_CRM_meta_migrate_source"), c.Env("OCF_RESKEY_CRM_meta_migrate_target")
	if opennebula.CheckHost(source) != nil || opennebula.CheckHost(target) != nil {
		return fmt.Errorf("migration from %q to %q", source, target)
	}
	if state, why := c.answered(ctx); state != cluster.Active && state != cluster.Paused {
		return fmt.Errorf("%s cannot be moved, it is %s %s", c.service.Name, state, why)
	}
	limit := min(c.leftToTry(), preparing)
	prepared, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := c.announce(prepared, target); err != nil {
		return err
	}
	var taken undo.Stack
	for _, node := range []struct {
		name string
		mode lvm.Mode
	}{{Here, lvm.Exclusive}, {target, lvm.Off}} {
		taken.Push("take the volumes back on "+cmp.Or(node.name, source), func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, letting)
			defer cancel()
			return c.job.volumes.set(ctx, node.name, node.mode, nil)
		})
	}
	c.job.volumes.lockWait, c.job.volumes.linked = int(limit.Seconds()), true
	window := &agent.Window{Source: source, Target: target, Seconds: int(c.service.Patience.Migrate.Seconds()) + 60}
	err := c.share(prepared, target, window)
	if err == nil {
		err = c.move(ctx, target)
	}
	if err != nil {
		return taken.Unwind(context.WithoutCancel(ctx), fmt.Errorf("move %s to %s: %w", c.service.Name, target, err))
	}
	failpoint.Hit("resource.moved")
	if err := c.letGo(ctx); err != nil {
		c.log("%s has moved to %s, its volumes stay shared here until it is stopped here: %v", c.service.Name, target, err)
	}
	return nil
}

// announce has the target do what must be there before the VM is.
func (c *resourceCall) announce(ctx context.Context, target string) error {
	q := c.job.q
	q.Verb, q.Node, q.Start, q.Shutdown, q.Migrate, q.Settle = verbExpect, target, 1, 1, 1, int(letting.Seconds())
	peer := &Driver{Runner: c.Runner, Report: opennebula.NewReporter(c.Stderr, opennebula.Version{})}
	if _, err := peer.ask(ctx, c.Peer(target), q); err != nil {
		return fmt.Errorf("%s on %s: %w", c.service.Name, target, err)
	}
	return nil
}

// answered is the hypervisor's word on the VM. One that is restarted is waited for.
func (c *resourceCall) answered(ctx context.Context) (state cluster.Domain, why string) {
	for until := c.silentUntil(); ; {
		state, why = (watched{c.virsh, c.Root}).State(ctx, c.service)
		if state != cluster.Unknown || !c.Clock.Now().Before(until) || c.Clock.Sleep(ctx, time.Second) != nil {
			return state, why
		}
	}
}

func (c *resourceCall) share(ctx context.Context, target string, window *agent.Window) error {
	for _, node := range []string{Here, target} {
		if err := c.job.volumes.set(ctx, node, lvm.Shared, window); err != nil {
			return fmt.Errorf("share the volumes on %s: %w", cmp.Or(node, window.Source), err)
		}
		failpoint.Hit("resource.shared")
	}
	return nil
}

// move aborts a live migration that the operation has no time for. Without virsh libvirt would go on
// with it, and the stop that follows could not ask the guest to shut down.
func (c *resourceCall) move(ctx context.Context, target string) error {
	limit := c.leftToTry()
	err := c.virshDo(ctx, cluster.Step{Action: cluster.Move, Node: target, Limit: limit})
	if !cluster.CutOff(err) {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	abortErr := c.virshDo(ctx, cluster.Step{Action: cluster.Abort, Limit: asking})
	if state, _ := (watched{c.virsh, c.Root}).State(ctx, c.service); state == cluster.Absent {
		return nil // it had arrived
	}
	return errors.Join(err, abortErr)
}

func (c *resourceCall) virshDo(ctx context.Context, s cluster.Step) error {
	ctx, cancel := context.WithTimeout(ctx, s.Limit)
	defer cancel()
	commands, err := c.virsh.Commands(cluster.Order{Service: c.service}, s)
	if err == nil {
		err = commands[0].Run(ctx, c.Runner)
	}
	return err
}

// settling is the action of the process that sees to a VM which has come; Pacemaker does not call it.
const settling = "settle"

// migrateFrom waits for the domain. What it needs then may wait for others, also in a way in which no
// program can be killed (the home, for the lock manager), and a process of its own does it.
func (c *resourceCall) migrateFrom(ctx context.Context) error {
	if status := c.monitor(ctx); status != ocfSuccess {
		return fmt.Errorf("%s did not arrive", c.service.Name)
	}
	c.job.startClockSync(ctx, c.service.Name, Here, c.log)
	ctx, cancel := context.WithTimeout(ctx, max(min(c.leftToTry(), letting), time.Second))
	defer cancel()
	if err := c.leave(ctx, settling, c.due()); err != nil {
		c.log("%s runs here, and what it needs beyond that is still being done: %v", c.service.Name, err)
	}
	return nil
}

// settle has the networks take note of the VM, and takes its volumes for this node alone. That may fail
// while the other end still shares them: the window's end mends it. So it does where this is late: the
// VM may have left again.
func (c *resourceCall) settle(ctx context.Context) {
	began := c.Clock.Now()
	if err := c.phase(ctx, post, phaseLimit); err != nil {
		c.log("%s: %v", c.service.Name, err)
	}
	err := errors.New("the home did not answer")
	if c.Clock.Now().Sub(began) < letting {
		err = c.job.volumes.set(ctx, Here, lvm.Exclusive, nil)
	}
	if err != nil {
		c.log("%s runs here, its volumes stay shared until the migration's window ends: %v", c.service.Name, err)
	}
}
