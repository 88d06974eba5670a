// Package steps carries out what verbs have worked out, of the transfer manager as of the
// datastore driver: requests to the agents of nodes, one after the other, with what takes
// each back; on which node, and in whose turn.
package steps

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/internal/run"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// ErrNotYet means: the verb, or this form of it, is not supported by this release. It is
// never reported as success.
var ErrNotYet = errors.New("not supported by this release of one-clvm")

// Records are oned's own, as far as verbs and the audit ask for them; *opennebula.Client has them.
type Records interface {
	VM(ctx context.Context, id int) (*opennebula.VM, error)
	VMs(ctx context.Context) ([]opennebula.VM, error)
	Image(ctx context.Context, id int) (*opennebula.Image, error)
	Images(ctx context.Context) ([]opennebula.Image, error)
	ImageBySource(ctx context.Context, source string) (*opennebula.Image, error)
	Datastore(ctx context.Context, id int) (*opennebula.Datastore, error)
	Datastores(ctx context.Context) ([]opennebula.Datastore, error)
	Hosts(ctx context.Context) ([]opennebula.Host, error)
	UpdateImage(ctx context.Context, id int, attributes []opennebula.Attribute) error
	AddVMWarnings(ctx context.Context, id int, warnings []string) error
	AddImageWarnings(ctx context.Context, id int, warnings []string) error
	Documents(ctx context.Context, vm, image, datastore int) (string, error)
}

// Agents reach the agent of a node, by the node's name.
type Agents interface {
	Do(ctx context.Context, host string, q agent.Request, t agent.Transfer) (agent.Result, error)
}

// Executor carries out the steps of a verb. All drivers are made of one.
type Executor struct {
	Config   *cxmrc.Config
	Version  opennebula.Version
	FrontEnd string // a name by which nodes reach this machine
	Remotes  string // directory of oned's driver scripts
	Records  Records
	Agents   Agents
	Runner   run.Runner
	Report   *opennebula.Reporter
	Stdin    io.Reader
	Stdout   io.Writer
	Stderr   io.Writer // for the progress bar, if it is a terminal
	DryRun   bool      // print the plan, change nothing

	standIns map[string]*standIns // by the name of the node that was chosen
}

// DatastoreConfig is the configuration with the overrides of a datastore. That of a system datastore
// says which volume group VMs' disks are in.
func (x *Executor) DatastoreConfig(ctx context.Context, id int) (*cxmrc.Config, error) {
	ds, err := x.Records.Datastore(ctx, id)
	if err != nil {
		return nil, err
	}
	return x.configOf(ds)
}

func (x *Executor) configOf(ds *opennebula.Datastore) (*cxmrc.Config, error) {
	if ds.IsSystem() && slices.Contains(opennebula.StockLVM, ds.TMMAD) && ds.Template["VG_NAME"] == "" {
		// In cxmrc's group its disks are not: to remove them there would succeed, and remove nothing.
		return nil, fmt.Errorf("%s has its disks in the volume group of %s, which was not adopted: tm-clvm adopt vg-one-%d; if they are in another one, name it by VG_NAME in the datastore's template",
			ds.Origin(), ds.TMMAD, ds.ID)
	}
	return x.Config.WithDatastore(ds.Template, ds.Origin())
}

// GroupOf is the volume group that a datastore has VMs' disks or images in; "" where it has none. Those of another
// driver for LVM are the suite's once they were adopted, which names their group in the template; until then that
// is told by the datastore's id, or by cxmrc. cfg has the overrides of the datastore.
func GroupOf(ds *opennebula.Datastore, cfg *cxmrc.Config) (group string, ours bool) {
	switch {
	case ds.DSMAD == onedconf.StorageDriver, ds.IsSystem() && (ds.TMMAD == onedconf.StorageDriver || ds.Template["VG_NAME"] != ""):
		return cfg.String("VG_NAME"), true
	case !ds.IsSystem():
		return "", false // its images are files
	case ds.TMMAD == opennebula.CXM:
		return cfg.String("VG_NAME"), false
	case slices.Contains(opennebula.StockLVM, ds.TMMAD):
		return fmt.Sprintf("vg-one-%d", ds.ID), false
	}
	return "", false
}

// SingleWriter says whether this front-end is the only one that changes a volume group: one of the datastores that have
// it says so, or, where none has it, cxmrc.
func SingleWriter(cfg *cxmrc.Config, all []opennebula.Datastore, group string) bool {
	used := false
	for _, ds := range all {
		own, err := cfg.WithDatastore(ds.Template, ds.Origin())
		if err != nil {
			continue // all its verbs fail, and say why
		}
		if name, _ := GroupOf(&ds, own); name != group {
			continue
		}
		if used = true; own.Bool("SINGLE_WRITER") {
			return true
		}
	}
	return !used && cfg.Bool("SINGLE_WRITER")
}

// NewOperation makes the id that ties the log lines of both ends together.
func NewOperation() string {
	id := make([]byte, 6)
	_, _ = rand.Read(id) // never fails
	return hex.EncodeToString(id)
}
