// Package pacemaker is the stack of that name. It has all text of Pacemaker's own tools
// (cibadmin, crm_resource, crm_mon, crm_node), which are the same everywhere, and speaks to
// none of the shells above them.
//
// A VM is one primitive and one location constraint, each with an id of its own, and every
// change is one call of cibadmin on these ids: Pacemaker makes it atomic and orders it with
// the changes of others, so that no verb ever writes back what another one has changed.
package pacemaker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"

	"one-clvm/internal/membership"
	"one-clvm/internal/run"
	"one-clvm/vmm/cluster"
	"one-clvm/vmm/cluster/virsh"
)

// Name of the stack.
const Name = "pacemaker"

// Stack implements cluster.Stack.
type Stack struct {
	Runner run.Runner
	Virsh  *virsh.Client
	// Shared is a directory, root's, for what the verbs on this node share; "" for none.
	Shared string

	node atomic.Pointer[string] // this one's name, once it was asked for: a verb that waits looks often
	mon  membership.CRMMon
}

const disconnected = 102 // CRM_EX_DISCONNECT

// Observe implements cluster.Stack: one report of the cluster, the first time this node's name,
// too, and, where it matters, one question to libvirt.
func (p *Stack) Observe(ctx context.Context, s cluster.Service) (cluster.State, error) {
	report, err := p.report(ctx)
	if err != nil {
		return cluster.State{}, err
	}
	state, err := parseMonitor(bytes.NewReader(report), s.Name)
	if err != nil {
		return state, err
	}
	if state.Self, err = p.self(ctx); err != nil {
		return state, err
	}
	for i := range state.Service.Failures {
		if f := &state.Service.Failures[i]; f.Node == state.Self {
			inFull(p.Shared, s.Name, f)
		}
	}
	state.Ask = func(ctx context.Context) cluster.Domain {
		domain, _ := p.Virsh.State(ctx, s)
		return domain
	}
	return state, nil
}

// report is the cluster's, or cluster.ErrDown.
func (p *Stack) report(ctx context.Context) ([]byte, error) {
	if p.Shared == "" {
		return p.ask(ctx)
	}
	return shared{filepath.Join(p.Shared, sharedName)}.report(ctx, p.ask)
}

func (p *Stack) ask(ctx context.Context) ([]byte, error) {
	report, err := p.mon.Report(ctx, p.Runner)
	var failed *run.Error
	if errors.As(err, &failed) && failed.Status == disconnected {
		return nil, fmt.Errorf("%w on this node (crm_mon ended with status %d): start pacemaker", cluster.ErrDown, failed.Status)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", cluster.ErrDown, err)
	}
	return report, nil
}

// self is this node's name, which constraints use.
func (p *Stack) self(ctx context.Context) (string, error) {
	if name := p.node.Load(); name != nil {
		return *name, nil
	}
	res, err := p.Runner.Run(ctx, run.Cmd{Path: "crm_node", Args: []string{"-n"}})
	if err != nil {
		return "", fmt.Errorf("%w: %w", cluster.ErrDown, err)
	}
	name := strings.TrimSpace(string(res.Stdout))
	p.node.Store(&name)
	return name, nil
}

// Commands implements cluster.Stack.
func (p *Stack) Commands(o cluster.Order, s cluster.Step) ([]cluster.Command, error) {
	name := o.Service.Name
	switch s.Action {
	case cluster.Define:
		return change("configuration", true, definition(o.Service, s.Node))
	case cluster.Disable:
		return disable(name)
	case cluster.Freeze:
		return change("resources", true, frozen(name, s.Until))
	case cluster.Thaw:
		return without(frozenID(name)), nil
	case cluster.Prefer:
		prefer, err := change("constraints", true, location(name, s.Node))
		return append(unmoved(name, s.Node), prefer...), err
	case cluster.Declare:
		if !known(o.Service) {
			return nil, nil
		}
		return change("resources", true, using(o.Service))
	case cluster.Forget:
		return []cluster.Command{{Program: "crm_resource", Args: []string{"--refresh", "-r", name}}}, nil
	case cluster.Remove:
		return remove(name), nil
	}
	return p.Virsh.Commands(o, s)
}

// Disable makes Pacemaker stop a resource and keep it stopped. It does not wait for the stop.
func (p *Stack) Disable(ctx context.Context, name string) error {
	commands, err := disable(name)
	return p.apply(ctx, commands, err)
}

// disable returns the commands that disable a resource.
func disable(name string) ([]cluster.Command, error) {
	return change("resources", false, with(name, "target-role", "Stopped"))
}
