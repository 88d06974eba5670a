package vmm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"one-clvm/agent"
	"one-clvm/internal/clock"
	"one-clvm/internal/errtext"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/vmm/cluster"
	"one-clvm/vmm/cluster/virsh"
	"one-clvm/vmm/cluster/xen"
	"one-clvm/vmm/domain"
)

// Agent is the privileged end. It serves one request and ends.
type Agent struct {
	Config Config
	Groups []string // allowed volume groups
	Agents Agents
	Runner run.Runner
	Clock  clock.Clock
	// Stack is the one that runs on this node; document gives the checked domain of the
	// service.
	Stack func(document func() (string, error)) (cluster.Stack, error)
	// Peer is the argument vector of another node's privileged end, where stops may leave something to do
	// (Pacemaker's resource agent); nil elsewhere.
	Peer func(host string) []string
	// StartDetached starts this program with the given arguments, and does not wait for the process.
	StartDetached func(ctx context.Context, args ...string) error
}

// Serve reads a request from in, carries it out, and tells on out what happens. Its error
// was already told there.
func (a *Agent) Serve(ctx context.Context, in io.Reader, out io.Writer) error {
	lines := json.NewEncoder(out)
	// A peer that is gone does not end the verb: it converges either way.
	log := func(format string, args ...any) { _ = lines.Encode(Line{Log: fmt.Sprintf(format, args...)}) }
	q, err := readRequest(in, &a.Config)
	last := Line{Done: true}
	switch {
	case err != nil:
	case q.Verb == VerbPoll:
		last.Survey, err = a.survey(ctx, q, log)
		a.watchTPMs(ctx, "one-*", log)
	case q.Verb == verbExpect:
		err = a.expect(ctx, q, log)
	case q.Verb == verbRecall:
		err = a.recall(ctx, q, log)
	default:
		last.Plan, err = a.perform(ctx, q, log)
	}
	if err != nil && ctx.Err() != nil { // by a signal
		err = fmt.Errorf("%w: %w", agent.ErrStopped, err)
	}
	if err != nil {
		last.Error, last.Hints = err.Error(), errtext.HintsOf(err)
	}
	return errors.Join(err, lines.Encode(last))
}

// perform carries out a verb, or only says what it would do. That needs no lock, which would
// leave the time of a verb.
func (a *Agent) perform(ctx context.Context, q Request, log func(string, ...any)) (plan string, err error) {
	if q.DryRun {
		x, order, err := a.prepare(ctx, q, log)
		if err != nil {
			return "", err
		}
		would, err := x.Plan(ctx, order)
		return would.String(), err
	}
	lock, err := a.lock(ctx, q)
	if err != nil {
		return "", err
	}
	defer unlock(lock, a.Clock)
	x, order, err := a.prepare(ctx, q, log)
	if err != nil {
		return "", err
	}
	if q.Verb == cluster.VerbMigrate && a.Peer != nil {
		a.recallOn(ctx, q, log)
	}
	defer a.watchTPMs(ctx, order.Service.Name, log)
	done, err := x.Execute(ctx, order)
	if err == nil && interruptsGuest(done) {
		a.startClockSync(ctx, order.Service.Name, order.To, log)
	}
	return "", err
}

// prepare checks what the verb is about, and has it ready to be carried out. Nothing is
// changed yet.
func (a *Agent) prepare(ctx context.Context, q Request, log func(string, ...any)) (x *cluster.Executor, order cluster.Order, err error) {
	job := a.job(q, log)
	device, err := job.define(ctx)
	if err != nil {
		return nil, order, err
	}
	stack, err := a.Stack(func() (string, error) { return job.document(ctx) })
	if err != nil {
		return nil, order, err
	}
	x = &cluster.Executor{Stack: stack, Runner: a.Runner, Clock: a.Clock, Log: log, Libvirt: virsh.Service(a.Config.Root), Volumes: job.activate, Store: job.store, Discard: job.discard}
	order = job.q.order(&a.Config)
	order.Device = device
	if job.checked != nil {
		order.Service.CPUs, order.Service.MemoryMiB = job.checked.Uses()
	}
	if a.Config.Xen == "" {
		x.Inspect = func(ctx context.Context) (cluster.Hardware, error) { return a.virsh().Inspect(ctx, order.Service) }
		x.There = func(ctx context.Context, node string) cluster.Domain { return a.there(ctx, order.Service.Name, node) }
		if order.Verb == cluster.VerbShutdown {
			a.applyShutdownSettings(ctx, &order, log)
		}
		return x, order, nil
	}
	x.Checkpoint = job.checkpoint // and no There: xl and xm know their own node alone
	order.Service.Name, order.Service.Definition = job.name, path.Join(a.Config.XenFiles, job.name)
	x.Inspect = func(ctx context.Context) (cluster.Hardware, error) {
		h, err := a.xen().Inspect(ctx, order.Service)
		if d, ok := job.checked.(*domain.Xen); ok {
			h.CPUs, h.MemoryMiB = d.Limits()
		}
		return h, err
	}
	return x, order, nil
}

// there asks another node's libvirt whether it runs a domain.
func (a *Agent) there(ctx context.Context, name, node string) cluster.Domain {
	active, err := a.virsh().Active(ctx, "", node)
	switch {
	case err != nil:
		return cluster.Unknown
	case slices.Contains(active, name):
		return cluster.Active
	}
	return cluster.Absent
}

// xen asks this node's Xen.
func (a *Agent) xen() *xen.Client { return &xen.Client{Runner: a.Runner, Program: a.Config.Xen} }

// virsh asks this node's libvirt.
func (a *Agent) virsh() *virsh.Client {
	return &virsh.Client{Runner: a.Runner, MigrationURI: a.Config.MigrationURI, MigrateOptions: a.Config.MigrateOptions}
}

// networks are those of the request's VM.
func (a *Agent) networks(q Request, log func(string, ...any)) *networks {
	return &networks{runner: a.Runner, remotes: a.Config.Remotes, owner: a.Config.Owner, vm: q.VM, home: q.Home, log: log}
}

// job is one request.
type job struct {
	*Agent
	q       Request
	log     func(format string, args ...any)
	volumes volumes
	checked domain.Definition // what the VM has after the verb; nil where that is not known

	xen  xenFiles
	name string // of the domain under Xen
}

func (a *Agent) job(q Request, log func(string, ...any)) *job {
	j := &job{
		Agent: a, q: q, log: log, xen: xenFiles{a.Config.XenFiles, a.Config.HomeBases},
		volumes: volumes{agents: a.Agents, groups: a.Groups, vm: q.VM, ds: q.DS, home: q.Home, lockWait: q.Settle},
	}
	j.volumes.without = func(group string, why error) bool { return errors.Is(why, lvm.ErrNoGroup) && j.without(group, why) }
	return j
}

// without: the definition has the devices of all the VM's volumes; that of a deploy, which is still to be checked,
// has the links to them. A group that neither names may be gone, or have no locks here, and concerns other VMs. Of
// one that is named volumes may be active even if LVM does not find it any more, as without a path to the SAN.
func (j *job) without(group string, why error) bool {
	var names string
	var err error
	switch {
	case j.checked != nil:
		var text []byte
		text, err = j.checked.Bytes()
		names = string(text)
	case j.q.Domain != "":
		names, err = linksIn(j.q.Home)
	default:
		names, err = readIn(j.volumes.home, j.Config.definition())
	}
	if err != nil || strings.Contains(names, "/dev/"+group+"/") {
		return false
	}
	j.log("%s has no disk in volume group %s, which cannot be read: %v", opennebula.ServiceName(j.q.VM), group, why)
	return true
}

// define finds out what the VM has after the verb, and the device that this is about.
func (j *job) define(ctx context.Context) (device cluster.Device, err error) {
	fresh := false
	if j.Config.Xen != "" {
		if j.name, fresh, err = j.xenName(ctx); err != nil {
			return device, err
		}
	}
	switch {
	case j.q.Verb == cluster.VerbStart:
		j.checked, err = j.check(ctx, j.q.Domain)
	case j.q.Verb == cluster.VerbRestore:
		j.checked, err = j.stored(ctx)
	case j.q.Verb.ChangesHardware():
		device, err = j.prepareHardware(ctx)
	}
	if err == nil && fresh && j.checked != nil {
		err = j.unused(ctx, j.name)
	}
	return device, err
}

// activate is for the stacks without a resource agent, and for domains that no cluster knows.
// A verb that does not tell the home finds the datastore in the volumes' own tags.
func (j *job) activate(ctx context.Context, mode lvm.Mode) error { return j.bring(ctx, mode, nil) }

// bring is activate, also into the window of a migration.
func (j *job) bring(ctx context.Context, mode lvm.Mode, window *agent.Window) error {
	v := &j.volumes
	if v.home == "" {
		ds, err := v.datastore(ctx)
		if err != nil || ds == opennebula.None { // it has none
			return err
		}
		v.ds, v.home = ds, j.Config.homeOf(ds, v.vm)
	}
	err := v.set(ctx, Here, mode, window)
	if mode == lvm.Off {
		j.endTPM(v.home)
	}
	if err != nil && mode == lvm.Exclusive { // the step has not been done, and so is not undone: some of them may be active
		return errors.Join(err, v.set(context.WithoutCancel(ctx), Here, lvm.Off, nil))
	}
	return err
}

// store puts the definition as the verb makes it into the home, which it moves with, and where the VM is started
// from; under Xen that is another file. A crash leaves the file of before, or the new one, which goes with the home,
// or a home that is ahead: the same verb again makes both one.
func (j *job) store(context.Context) error {
	text, err := j.checked.Bytes()
	if err != nil {
		return err
	}
	return inHome(j.q.Home, func(h *home) error {
		if err := h.write(j.Config.definition(), string(text)); err != nil {
			return err
		}
		if j.Config.Xen != "" {
			failpoint.Hit("vmm.kept")
			return j.xen.write(j.q.VM, j.name, string(text))
		}
		failpoint.Hit("vmm.stored")
		switch {
		case j.q.Verb == cluster.VerbStart: // oned has just written a newer one
			return h.remove(networkName)
		case j.q.Networks != "":
			return h.write(networkName, j.q.Networks)
		}
		return nil
	})
}

// discard removes the checkpoint, for good before the VM's disks go on: back after a crash, it
// would be taken for theirs. One that dies before leaves the file, and the same verb again
// removes it; later (cluster.discard) it is gone.
func (j *job) discard(context.Context) error {
	return inHome(j.q.Home, func(h *home) error {
		if err := h.remove(checkpointName); err != nil {
			return fmt.Errorf("%w: the VM's checkpoint is older than its disks: remove it, then try again", err)
		}
		return h.sync()
	})
}

// checkpoint opens the file that Xen saves the memory into: its programs, which are root, follow links.
func (j *job) checkpoint() (file *os.File, name string, err error) {
	err = inHome(j.q.Home, func(h *home) error {
		file, err = h.create(checkpointName)
		return err
	})
	if err == nil {
		name = j.Agent.xen().Opens(file)
	}
	return file, name, err
}

// document is libvirt's, as the domain is to be started, or brought back. Its TPM finds its state.
func (j *job) document(ctx context.Context) (string, error) {
	definition, err := j.checked, error(nil)
	switch {
	case j.q.Verb == cluster.VerbRestore, j.q.Verb == cluster.VerbSave: // the latter is taken back
		definition, err = j.saved(ctx)
	case definition == nil:
		definition, err = j.stored(ctx)
	}
	if d, ok := definition.(*domain.Domain); ok && err == nil {
		err = j.loadTPM(d)
	}
	if err != nil {
		return "", err
	}
	text, err := definition.Bytes()
	return string(text), err
}

// stored reads the stored definition, and checks it again: others may write in the home.
func (j *job) stored(ctx context.Context) (domain.Definition, error) {
	text, err := j.storedText(j.Config.definition())
	if err != nil {
		return nil, err
	}
	return j.check(ctx, text)
}

// saved is the domain that the VM's memory belongs to.
func (j *job) saved(ctx context.Context) (*domain.Domain, error) {
	order := j.q.order(&j.Config)
	text, err := j.virsh().Saved(ctx, order.Service, order.File)
	if err != nil {
		return nil, err
	}
	owner, err := j.owner(ctx)
	if err != nil {
		return nil, err
	}
	return domain.ReadSaved(strings.NewReader(text), owner)
}

func (j *job) storedText(name string) (string, error) { return readIn(j.q.Home, name) }

func (j *job) check(ctx context.Context, text string) (domain.Definition, error) {
	owner, err := j.owner(ctx)
	if err != nil {
		return nil, err
	}
	if j.Config.Xen != "" {
		return domain.ReadXen(strings.NewReader(text), owner, j.name)
	}
	d, err := domain.Read(strings.NewReader(text), owner)
	if err == nil {
		d.KeepTPM() // also where another program starts it
	}
	return d, err
}

// owner is the VM and what is its own.
func (j *job) owner(ctx context.Context) (domain.Owner, error) {
	files, err := entriesOf(j.q.Home)
	if err != nil {
		return domain.Owner{}, err
	}
	disks, err := j.volumes.owned(ctx)
	return domain.Owner{VM: j.q.VM, Home: j.q.Home, Volumes: devices(disks), Files: files}, err
}
