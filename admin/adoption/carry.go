package adoption

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"one-clvm/admin/audit"
	"one-clvm/agent"
	"one-clvm/agent/facts"
	"one-clvm/disks/steps"
	"one-clvm/internal/atonce"
	"one-clvm/internal/clock"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/filelock"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// Adopter asks nodes and oned, and has nodes do what was decided.
type Adopter struct {
	*audit.Auditor
	OneD *opennebula.Client // to tell datastores of the group
}

// Look collects all that is known of a group; nothing is changed.
func (a *Adopter) Look(ctx context.Context, group string) (*audit.State, error) {
	s, err := a.Collect(ctx, audit.Target{Datastore: opennebula.None, Group: group})
	if err != nil {
		return nil, err
	}
	if len(s.Bases) == 0 {
		return nil, fmt.Errorf("volume group %s: no system datastore of oned has its disks there: one with TM fs_lvm is named vg-one-ID, another says VG_NAME in its template", group)
	}
	return s, nil
}

// Unnamed are the system datastores of the group that do not say so (VG_NAME), which the suite's
// transfer manager goes by, and fs_lvm does not look at.
func (a *Adopter) Unnamed(ctx context.Context, s *audit.State) ([]int, error) {
	all, err := a.OneD.Datastores(ctx)
	if err != nil {
		return nil, err
	}
	var unnamed []int
	for _, ds := range all {
		if _, here := s.Bases[ds.ID]; here && ds.Template["VG_NAME"] == "" && ds.TMMAD != onedconf.StorageDriver {
			unnamed = append(unnamed, ds.ID)
		}
	}
	return unnamed, nil
}

// Name says in a datastore's template where its disks are. A crash behind it leaves a datastore
// that fs_lvm works with as before.
func (a *Adopter) Name(ctx context.Context, ds int, group string) error {
	if err := a.OneD.UpdateDatastore(ctx, ds, []opennebula.Attribute{{Name: "VG_NAME", Value: group}}); err != nil {
		return err
	}
	failpoint.Hit("adopt.named")
	return nil
}

// Carry has a node adopt or release a disk. The node looks again: what has changed meanwhile is
// refused there.
func (a *Adopter) Carry(ctx context.Context, op agent.Op, group string, d Disk) error {
	q := d.Request(op, group)
	q.Operation = steps.NewOperation()
	release, err := a.keepOut(ctx, d.DS)
	if err == nil {
		if op == agent.OpRelease {
			err = a.activateForRelease(ctx, group, d)
		}
		if err == nil {
			_, err = a.Change(ctx, d.Node, q)
		}
		release()
	}
	if err != nil {
		return fmt.Errorf("%s disk %d of VM %d: %w", op, d.Disk, d.VM, err)
	}
	return nil
}

// activateForRelease activates an adopted disk on the host of its VM, if the disk is inactive. The stock drivers keep
// the disks of a powered-off or suspended VM active, and do not activate them when the VM resumes.
func (a *Adopter) activateForRelease(ctx context.Context, group string, d Disk) error {
	if d.Verdict != Adopted || !d.here || d.active {
		return nil
	}
	q := d.Request(agent.OpActivate, group)
	q.Operation, q.Activate, q.Link = steps.NewOperation(), lvm.Exclusive, true
	if _, err := a.Change(ctx, d.Node, q); err != nil {
		return err
	}
	failpoint.Hit("release.activated")
	return nil
}

// keepOut waits for the lock under which the scripts of fs_lvm change the volume group of a datastore, on whatever
// node: they have it since OpenNebula 5.12, and make its file when they first run.
func (a *Adopter) keepOut(ctx context.Context, ds int) (release func(), err error) {
	file, err := os.OpenFile(filepath.Join(a.Config.String("LOCK_DIR"), fmt.Sprintf("tm-fs_lvm-%d.lock", ds)), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return func() {}, nil
	}
	if err != nil {
		return nil, err
	}
	release = func() { file.Close() }
	if err := filelock.Lock(ctx, file, unix.LOCK_EX, clock.Real{}, time.Duration(a.Config.Int("LOCK_TIMEOUT"))*time.Second); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// Facts are what the nodes say of themselves, by name; nil of one that does not answer.
func (a *Adopter) Facts(ctx context.Context, s *audit.State) map[string]*facts.Facts {
	answers := atonce.Ask(s.Nodes, func(n *audit.Node) *facts.Facts {
		res, _ := a.Ask(ctx, n.Names[0], agent.Request{Op: agent.OpFacts, Operation: steps.NewOperation()}) // nothing without an answer
		return res.Facts
	})
	all := map[string]*facts.Facts{}
	for i, n := range s.Nodes {
		all[n.Names[0]] = answers[i]
	}
	return all
}
