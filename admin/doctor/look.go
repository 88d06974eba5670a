package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"one-clvm/agent"
	"one-clvm/disks/steps"
	"one-clvm/internal/atonce"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// Records are what oned is asked for; *opennebula.Client has them.
type Records interface {
	Hosts(ctx context.Context) ([]opennebula.Host, error)
	VMs(ctx context.Context) ([]opennebula.VM, error)
	Datastores(ctx context.Context) ([]opennebula.Datastore, error)
	Images(ctx context.Context) ([]opennebula.Image, error)
	Files(ctx context.Context) (opennebula.Files, error)
	Hooks(ctx context.Context) ([]opennebula.Hook, error)
	DaemonConfig(ctx context.Context) (*opennebula.DaemonConfig, error)
}

// Ask asks the agent of a node.
type Ask func(ctx context.Context, node string, q agent.Request) (agent.Result, error)

// ErrNothing means: there is nothing to look at.
var ErrNothing = errors.New("nothing to look at")

// Look puts a view together: first oned is asked, then all nodes at once. Without names the nodes are the hosts of oned
// that nobody set aside, and that the suite has to do with. ErrNothing without any node.
func Look(ctx context.Context, front FrontEnd, records Records, ask Ask, names []string) (*View, error) {
	v := &View{FrontEnd: front, Oned: lookAtOned(ctx, records)}
	if len(names) == 0 {
		names, v.Others = v.hosts()
	}
	if len(names) == 0 {
		return nil, errors.Join(fmt.Errorf("%w: no host is known; name one with --node", ErrNothing), v.Oned.Err)
	}
	v.Nodes = atonce.Ask(names, func(name string) Node { return lookAtNode(ctx, ask, name, v.listPeers(name)) })
	return v, nil
}

// hosts are those in service. others are in clusters of OpenNebula without a datastore of the suite, and need no agent,
// as hosts with Ceph or for LXC. While no host's cluster has one, nobody can tell.
func (v *View) hosts() (ours, others []string) {
	datastores := slices.DeleteFunc(slices.Clone(v.Oned.Datastores), func(ds opennebula.Datastore) bool { _, ours := v.serves(ds); return !ours })
	for _, h := range v.Oned.Hosts {
		served := slices.ContainsFunc(datastores, func(ds opennebula.Datastore) bool { return v.has(Node{Name: h.Name}, ds) })
		switch {
		case h.SetAside():
		case served, len(datastores) > 0 && h.VMMAD == onedconf.ClusterDriver:
			ours = append(ours, h.Name)
		default:
			others = append(others, h.Name)
		}
	}
	if len(ours) == 0 {
		return others, nil
	}
	return ours, others
}

func lookAtNode(ctx context.Context, ask Ask, name string, peers []string) Node {
	n := Node{Name: name, Asked: time.Now()}
	if n.Err = opennebula.CheckHost(name); n.Err != nil {
		return n
	}
	res, err := ask(ctx, name, agent.Request{Op: agent.OpFacts, Operation: steps.NewOperation(), Peers: peers})
	n.Answered, n.Facts, n.Err = time.Now(), res.Facts, err
	if err == nil && n.Facts == nil {
		n.Err = errors.New("the agent answered without facts: install the same release on both ends")
	}
	return n
}

// lookAtOned asks for everything; one that is not told is not judged.
func lookAtOned(ctx context.Context, records Records) Oned {
	o := Oned{Unasked: map[string]error{}, Unpacked: map[int]bool{}}
	if o.Hosts, o.Err = records.Hosts(ctx); o.Err != nil {
		return o
	}
	var mutex sync.Mutex
	var group errgroup.Group
	part := func(name string, do func() error) {
		group.Go(func() error {
			if err := do(); err != nil {
				mutex.Lock()
				defer mutex.Unlock()
				o.Unasked[name] = err
			}
			return nil
		})
	}
	part("VMs", func() (err error) { o.VMs, err = records.VMs(ctx); return err })
	part("datastores", func() (err error) { o.Datastores, err = records.Datastores(ctx); return err })
	part("images", func() (err error) {
		o.Images, err = records.Images(ctx)
		for _, image := range o.Images {
			if st, err := os.Stat(image.Source); err == nil && st.IsDir() {
				o.Unpacked[image.ID] = true
			}
		}
		return err
	})
	part("types of disks", func() (err error) { o.Files, err = records.Files(ctx); return err })
	part("hooks", func() (err error) { o.Hooks, err = records.Hooks(ctx); return err })
	part("oned.conf", func() (err error) { o.Daemon, err = records.DaemonConfig(ctx); return err })
	_ = group.Wait() // parts do not fail
	if o.Daemon != nil {
		o.Hooks = append(o.Hooks, o.Daemon.HostHooks()...)
	}
	return o
}
