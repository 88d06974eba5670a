package hook

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"one-clvm/hook/entrance"
	"one-clvm/opennebula"
	"one-clvm/vmm/cluster"
)

// Nodes are asked for the truth by a node: its own cluster manager, and the hypervisors of all that
// live. What the two say has to agree.
type Nodes struct {
	Manager cluster.Surveyor
	// Silent: the manager calls nobody when it starts, moves or stops a VM.
	Silent bool
	// Active are the domains that hold disks on a node, "" for this one.
	Active func(ctx context.Context, node string) ([]string, error)
	Now    func() time.Time
	// Whose says whose VM a service is; nil: that stands in its definition's path.
	Whose func(cluster.Surveyed) (int, error)

	names map[string]int // VMs by service: that does not change
}

// Identify finds which VM a service or domain is, by the metadata that the drivers gave it, never by its
// name. ErrForeign.
func (n *Nodes) Identify(ctx context.Context, name string) (int, error) {
	if vm, known := n.names[name]; known {
		return vm, nil
	}
	if _, err := n.survey(ctx); err != nil {
		return opennebula.None, err
	}
	if vm, known := n.names[name]; known {
		return vm, nil
	}
	return opennebula.None, fmt.Errorf("service %s: %w", name, ErrForeign)
}

func (n *Nodes) survey(ctx context.Context) (cluster.Survey, error) {
	s, err := n.Manager.Survey(ctx)
	if err != nil {
		return s, fmt.Errorf("%w: %w", ErrNoCluster, err)
	}
	whose := n.Whose
	if whose == nil {
		whose = func(v cluster.Surveyed) (int, error) { return vmOfDefinition(v.Definition) }
	}
	n.names = map[string]int{}
	for _, v := range s.VMs {
		if vm, err := whose(v); err == nil {
			n.names[v.Name] = vm
		}
	}
	return s, nil
}

// vmOfDefinition: DATASTORES/DATASTORE/VM/FILE.
func vmOfDefinition(file string) (int, error) {
	if !path.IsAbs(file) || path.Clean(file) != file {
		return opennebula.None, fmt.Errorf("%w: definition %s", entrance.ErrEvent, entrance.Quote(file))
	}
	return entrance.ParseVM(path.Base(path.Dir(file)))
}

// Where says where a VM is now. An error, or Truth.Doubt, where that is not certain.
func (n *Nodes) Where(ctx context.Context, vm int) (Truth, error) {
	look, err := n.look(ctx)
	if err != nil {
		return Truth{}, err
	}
	for _, v := range look.survey.VMs {
		if id, ours := n.names[v.Name]; ours && id == vm {
			return look.truth(vm, v), nil
		}
	}
	// The cluster does not have it: a domain of it would be one that the drivers started.
	return look.truth(vm, cluster.Surveyed{Name: opennebula.ServiceName(vm)}), nil
}

// Whereabouts is what a node says for its whole cluster.
type Whereabouts struct {
	Nodes  []string `json:"nodes"` // of the cluster
	Truths []Truth  `json:"truths"`
}

// All says where all VMs of the cluster are. A node without quorum does not speak for it:
// those that have it may be asked.
func (n *Nodes) All(ctx context.Context) (Whereabouts, error) {
	look, err := n.look(ctx)
	if err != nil {
		return Whereabouts{}, err
	}
	s := look.survey
	if !s.Quorate {
		return Whereabouts{}, fmt.Errorf("%w: no quorum on %s", ErrNoCluster, s.Self)
	}
	var all Whereabouts
	for _, node := range s.Nodes {
		all.Nodes = append(all.Nodes, node.Name)
	}
	for _, v := range s.VMs {
		if vm, ours := n.names[v.Name]; ours {
			all.Truths = append(all.Truths, look.truth(vm, v))
		}
	}
	return all, nil
}

// look is one look at the cluster, and at each hypervisor at most once.
type look struct {
	survey cluster.Survey
	active map[string]func() ([]string, error) // the domains of a node
	seen   time.Time
}

// hypervisorLimit bounds a question to one hypervisor.
const hypervisorLimit = 20 * time.Second

func (n *Nodes) look(ctx context.Context) (*look, error) {
	l := &look{active: map[string]func() ([]string, error){}, seen: n.Now()}
	var err error
	l.survey, err = n.survey(ctx)
	for _, node := range l.survey.Nodes {
		address := node.Name
		if address == l.survey.Self {
			address = ""
		}
		l.active[node.Name] = sync.OnceValues(func() ([]string, error) {
			ctx, cancel := context.WithTimeout(ctx, hypervisorLimit)
			defer cancel()
			return n.Active(ctx, address)
		})
	}
	return l, err
}

// truth compares what the cluster says of a VM with what hypervisors say.
func (l *look) truth(vm int, v cluster.Surveyed) Truth {
	t := Truth{VM: vm, Nodes: l.fates(), Seen: l.seen}
	c := v.Condition
	place, settled := l.survey.Place(c)
	switch {
	case !l.survey.Quorate:
		t.Doubt = fmt.Sprintf("the cluster has no quorum on %s: other nodes may run it", l.survey.Self)
	case c.Frozen:
		t.Doubt = "the cluster leaves it alone for now (it is not managed)"
	case c.Pending == "" && len(c.Running) > 1:
		t.Doubt = "the cluster has it on " + strings.Join(c.Running, " and ")
	case !settled:
		t.Moving = true // also where it is started elsewhere once its node is proved to be off
	default:
		t.On, t.Doubt = l.compare(v.Name, place)
	}
	for _, n := range l.survey.Nodes {
		// A VM that runs on another node has left such a node. A node that is still shutting down may already refuse
		// SSH, so oned must not depend on that node either.
		if (n.Left || n.Leaving) && t.On != "" && t.On != n.Name {
			t.Nodes[n.Name] = Fenced
		}
	}
	return t
}

func (l *look) fates() map[string]Fate {
	fates := map[string]Fate{}
	for _, n := range l.survey.Nodes {
		switch {
		case n.Alive():
			fates[n.Name] = Alive
		case n.Fenced:
			fates[n.Name] = Fenced
		default:
			fates[n.Name] = Lost
		}
	}
	return fates
}

// compare asks the hypervisors: that of the VM's node, or all where the cluster has it on none.
func (l *look) compare(domain, place string) (on, doubt string) {
	var runs []string
	for _, n := range l.survey.Nodes {
		if !n.Alive() || place != "" && n.Name != place {
			continue
		}
		active, err := l.active[n.Name]()
		if err != nil {
			return "", fmt.Sprintf("it may run on %s: %v", n.Name, err)
		}
		if slices.Contains(active, domain) {
			runs = append(runs, n.Name)
		}
	}
	switch {
	case place == "" && len(runs) > 0:
		return "", fmt.Sprintf("domain %s runs on %s, and the cluster did not start it there: look with virsh list", domain, strings.Join(runs, " and "))
	case place != "" && len(runs) == 0:
		return "", fmt.Sprintf("the cluster has it on %s, whose libvirt has no domain %s", place, domain)
	}
	return place, ""
}
