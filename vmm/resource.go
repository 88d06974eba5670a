package vmm

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strconv"
	"time"

	"one-clvm/internal/clock"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/lazyregexp"
	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/vmm/cluster"
	"one-clvm/vmm/cluster/pacemaker"
	"one-clvm/vmm/cluster/standalone"
	"one-clvm/vmm/cluster/virsh"
	"one-clvm/vmm/domain"
)

// Exit statuses of a resource agent.
const (
	ocfSuccess       = 0
	ocfGeneric       = 1
	ocfUnimplemented = 3
	ocfInstalled     = 5 // not installed
	ocfConfigured    = 6 // wrongly
	ocfNotRunning    = 7
)

//go:embed metadata.xml
var metadata string

// Resource is the resource agent ocf:one-clvm:VirtualDomain: what Pacemaker calls on a node
// to start, stop, watch and move a VM. Unlike ocf:heartbeat:VirtualDomain it activates the
// VM's volumes, checks the domain before root starts it, and never takes a VM for stopped
// because a file cannot be read.
//
// What watches and stops a VM needs no configuration: a mistake in agent.conf must not cost
// the node, or, where the file is the same everywhere, all of them.
type Resource struct {
	Config Config // the defaults where Unconfigured
	Groups []string
	// Unconfigured is why agent.conf cannot be used, fs.ErrNotExist where there is none; nil: it
	// is in Config.
	Unconfigured error
	Root         string // "/" outside of tests: where /proc and libvirt's own files are
	Agents       Agents
	Runner       run.Runner
	Clock        clock.Clock
	Env          func(name string) string
	Stdout       io.Writer
	Stderr       io.Writer // what Pacemaker logs
	// Peer is the argument vector of another node's privileged end.
	Peer func(host string) []string
	// StartDetached starts this program with the given arguments, and does not wait for the process.
	StartDetached func(ctx context.Context, args ...string) error
}

// Do is one call. It returns the exit status.
func (r *Resource) Do(ctx context.Context, action string) int {
	switch action {
	case "meta-data":
		_, err := io.WriteString(r.Stdout, metadata)
		return r.status(err)
	case actionKeepTPMs:
		return r.status(r.agent().keepTPMs(ctx, r.log))
	}
	c, err := r.call()
	if err != nil {
		r.reason(err)
		return ocfConfigured
	}
	switch action {
	case "stop":
		return r.status(c.stop(ctx))
	case "monitor", "status":
		r.resume(ctx)
		return c.monitor(ctx)
	case finishing:
		return r.finished(c.finish(ctx))
	}
	if r.Unconfigured != nil {
		r.reason(r.Unconfigured)
		return r.without()
	}
	if c.undefined != nil {
		r.reason(c.undefined)
		return ocfInstalled // HOME_BASE may be another one here: the other status would keep the VM from all nodes
	}
	switch action {
	case "start":
		return r.status(c.start(ctx))
	case "migrate_to":
		return r.status(c.migrateTo(ctx))
	case "migrate_from":
		return r.status(c.migrateFrom(ctx))
	case settling:
		c.settle(ctx)
		return ocfSuccess
	case "validate-all":
		return ocfSuccess
	}
	return ocfUnimplemented
}

func (r *Resource) status(err error) int {
	if err == nil {
		return ocfSuccess
	}
	r.reason(err)
	if errors.Is(err, domain.ErrRefused) { // no other node would start it either
		return ocfConfigured
	}
	return ocfGeneric
}

// without is the status of what cannot be done without a configuration: a node that has none
// runs no VMs.
func (r *Resource) without() int {
	if errors.Is(r.Unconfigured, fs.ErrNotExist) {
		return ocfInstalled
	}
	return ocfGeneric
}

// reason is what crm_mon shows and a failed deploy tells its user; the log has all of it.
func (r *Resource) reason(err error) {
	reason := pacemaker.ReasonOf(err, opennebula.Sanitize)
	if reason.Told != reason.Whole {
		fmt.Fprintln(r.Stderr, "ERROR: "+reason.Whole)
		if err := reason.Keep(r.Config.LockDir, r.Env("OCF_RESOURCE_INSTANCE")); err != nil {
			fmt.Fprintln(r.Stderr, "INFO: OpenNebula's user will read less: "+err.Error())
		}
	}
	fmt.Fprintln(r.Stderr, reasonPrefix+reason.Told)
}

// reasonPrefix is before what Pacemaker takes for the reason of a failure.
const reasonPrefix = "ocf-exit-reason:"

// resourceCall is one action on one VM.
type resourceCall struct {
	*Resource
	job        *job
	service    cluster.Service
	virsh      *virsh.Client
	hypervisor cluster.Hypervisor // that of the executor
	networks   *networks
	began      time.Time
	deadline   time.Time
	undefined  error // what is wrong with the definition
	ending     bool  // a stop: what is left when the domain is gone may take its time
}

// margin is left of an operation's timeout to say what went wrong: one that runs into it is
// killed, and a stop that is killed costs the node.
const margin = 5 * time.Second

// destroying is what a stop keeps for a guest that ignores it; asking is the most of it that
// a request to shut down may take to be accepted.
const (
	destroying = 20 * time.Second
	asking     = destroying / 2
	// killing is what of that is left for a domain that libvirt does not end.
	killing = destroying / 2
)

// uriPattern is a URI of libvirt, as far as parameters may name one.
var uriPattern = lazyregexp.New(`^[a-z][a-z0-9+]*://[A-Za-z0-9._:@/?=&%+-]*$`)

// call reads the parameters. The VM is the resource's: where its definition is wrong, or not
// below HOME_BASE any more, it can still be watched and stopped.
func (r *Resource) call() (*resourceCall, error) {
	vm, ok := vmOf(r.Env("OCF_RESOURCE_INSTANCE"))
	if !ok {
		return nil, fmt.Errorf("resource %q is no VM: its name is not one-ID", r.Env("OCF_RESOURCE_INSTANCE"))
	}
	uri := r.Env("OCF_RESKEY_hypervisor")
	if uri == "" {
		uri = r.Config.Hypervisor
	}
	if !uriPattern.MatchString(uri) {
		return nil, fmt.Errorf("parameter hypervisor: %q is no URI of libvirt", uri)
	}
	q, undefined := r.request(vm)
	timeout := 2 * time.Minute
	if ms, err := strconv.Atoi(r.Env("OCF_RESKEY_CRM_meta_timeout")); err == nil && ms > 0 {
		timeout = time.Duration(ms) * time.Millisecond
	}
	left := max(timeout-margin, time.Second)
	shutdown, err := time.ParseDuration(r.Env("OCF_RESKEY_shutdown"))
	if most := max(left-destroying, left/2); err != nil || shutdown <= 0 || shutdown > most {
		shutdown = most
	}
	service := q.service(&r.Config)
	service.Hypervisor = uri
	service.Patience = cluster.Patience{Start: left, Shutdown: shutdown, Settle: left - shutdown, Migrate: left, Stop: left}
	a := r.agent()
	c := &resourceCall{
		Resource: r, service: service, began: r.Clock.Now(), deadline: r.Clock.Now().Add(left), undefined: undefined,
		virsh: a.virsh(),
		job:   a.job(q, r.log),
	}
	c.hypervisor, c.job.volumes.lockWait, c.job.volumes.without = c.virsh, int(left.Seconds()), c.job.without
	c.networks = a.networks(q, c.log)
	return c, nil
}

// request is what the path of the VM's definition says, which has to be below HOME_BASE.
func (r *Resource) request(vm int) (Request, error) {
	q := Request{Verb: cluster.VerbStart, VM: vm, DS: opennebula.None}
	file := r.Env("OCF_RESKEY_definition")
	home := path.Dir(file)
	ds, err := strconv.Atoi(path.Base(path.Dir(home)))
	if err != nil || path.Base(home) != strconv.Itoa(vm) || path.Base(file) != definitionName || path.Clean(file) != file {
		return q, fmt.Errorf("parameter definition %q is not HOME_BASE/DATASTORE/%d/%s", file, vm, definitionName)
	}
	defined := q
	defined.DS, defined.Home = ds, home
	if err := defined.validateHome(&r.Config); err != nil {
		return q, fmt.Errorf("parameter definition: %w", err)
	}
	return defined, nil
}

func (r *Resource) agent() *Agent {
	a := &Agent{Config: r.Config, Groups: r.Groups, Agents: r.Agents, Runner: r.Runner, Clock: r.Clock, StartDetached: r.StartDetached}
	a.Config.Root = r.Root
	return a
}

func (r *Resource) log(format string, args ...any) {
	fmt.Fprintln(r.Stderr, "INFO: "+opennebula.Sanitize(fmt.Sprintf(format, args...)))
}

// do is what a node outside of a cluster would do: here the cluster is the caller.
func (c *resourceCall) do(ctx context.Context, verb cluster.Verb) error {
	c.virsh.Document = func() (string, error) { return c.job.document(ctx) }
	x := &cluster.Executor{Stack: &standalone.Stack{Hypervisor: c.hypervisor}, Runner: c.Runner, Clock: c.Clock, Log: c.log, Volumes: c.job.activate}
	if verb == cluster.VerbStart {
		x.Volumes = c.anew
	}
	if c.ending {
		x.Volumes = func(ctx context.Context, _ lvm.Mode) error { return c.letGo(ctx) }
	}
	service := c.service
	if verb == cluster.VerbShutdown {
		service.Patience.Settle = min(service.Patience.Settle, asking)
	}
	return x.Do(ctx, cluster.Order{Verb: verb, Service: service})
}

// anew brings the disks to a domain that is about to be created, not restored. From then on they are newer than a
// memory that was saved, if the node died on which a resume had begun.
func (c *resourceCall) anew(ctx context.Context, mode lvm.Mode) error {
	if err := c.job.activate(ctx, mode); err != nil || mode == lvm.Off {
		return err
	}
	return c.job.discard(ctx)
}

// start: proof that no other node has the disks, all of them exclusively here, then the
// domain. A start that fails leaves neither.
func (c *resourceCall) start(ctx context.Context) error {
	// No guest is asked to shut down: libvirt has the time, but for what takes a failure back.
	c.service.Patience.Settle = max(c.service.Patience.Start-destroying, c.service.Patience.Start/2)
	if _, err := c.job.reclaim(ctx, c.service.VM, c.leftToTry()); err != nil {
		return err
	}
	if err := c.proof(ctx); err != nil {
		return err
	}
	if err := c.phase(ctx, pre, c.leftToTry()); err != nil {
		return err
	}
	failpoint.Hit("resource.networks")
	if err := c.do(ctx, cluster.VerbStart); err != nil {
		return err
	}
	c.job.watchTPMs(ctx, c.service.Name, c.log)
	if err := c.phase(ctx, post, c.leftToTry()); err != nil { // a VM without its security groups is not left running
		return errors.Join(err, c.do(context.WithoutCancel(ctx), cluster.VerbCancel))
	}
	return nil
}

// proof that no other node has the disks.
func (c *resourceCall) proof(ctx context.Context) error {
	disks, err := c.job.volumes.owned(ctx)
	if err != nil {
		return err
	}
	return c.job.volumes.proof(disks)
}

// stop asks the guest, destroys it if that did not end it, by libvirt or without it, and lets go of what it
// had only when the hypervisor has said that the domain is gone, or no process emulates it. Where neither
// tells until the end the stop fails, and the node is fenced.
func (c *resourceCall) stop(ctx context.Context) error {
	c.hypervisor, c.ending = watched{c.virsh, c.Root}, true
	err := c.persist(ctx, cluster.VerbShutdown, c.deadline.Add(-destroying))
	if err != nil { // whatever it is: a stop that fails costs the node and every other VM on it
		c.log("%s did not shut down: %v: destroying it", c.service.Name, err)
		err = c.persist(ctx, cluster.VerbCancel, c.deadline.Add(-killing))
	}
	if err != nil {
		c.kill(ctx)
		err = c.persist(ctx, cluster.VerbCancel, c.deadline)
	}
	if err == nil && c.Unconfigured != nil { // the lock manager keeps other nodes from them
		c.log("%s is off, and its volumes stay active here, so that no other node starts it, until agent.conf is mended: %v", c.service.Name, c.Unconfigured)
	}
	return err
}

// kill ends the process of a domain that libvirt does not end, for all others on the node: libvirt would do no
// more to it.
func (c *resourceCall) kill(ctx context.Context) {
	_, pid := virsh.Emulator(c.Root, c.service)
	if pid == 0 {
		return
	}
	c.log("libvirt does not end %s: killing its process %d", c.service.Name, pid)
	if _, err := c.Runner.Run(ctx, run.Cmd{Path: "kill", Args: []string{"-KILL", strconv.Itoa(pid)}}); err != nil {
		c.log("%v", err) // it may have ended meanwhile
	}
	failpoint.Hit("resource.killed")
}

// silence is how long a hypervisor may take that is restarted, from when an action has begun.
const silence = time.Minute

func (c *resourceCall) silentUntil() time.Time { return c.began.Add(silence) }

// persist has a hypervisor that does not answer asked again.
func (c *resourceCall) persist(ctx context.Context, verb cluster.Verb, until time.Time) error {
	for {
		now, p := c.Clock.Now(), &c.service.Patience
		p.Shutdown = max(min(p.Shutdown, until.Sub(now)), time.Second)
		p.Settle = max(min(p.Settle, until.Sub(now)), time.Second)
		err := c.do(ctx, verb)
		if !errors.Is(err, cluster.ErrHypervisor) || c.givesUp(until) || c.Clock.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}

// givesUp on a hypervisor that does not answer: earlier where the VM can be ended without it.
func (c *resourceCall) givesUp(until time.Time) bool {
	now := c.Clock.Now()
	return !now.Before(until) || now.After(c.silentUntil()) && virsh.Emulated(c.Root, c.service) == cluster.Active
}

// watched is libvirt, and where that does not answer the processes of the node: a domain that
// none of them emulates is gone.
type watched struct {
	*virsh.Client
	root string
}

// answering is what libvirt has for an answer; one that hangs does not answer.
const answering = 5 * time.Second

// State implements cluster.Hypervisor.
func (w watched) State(ctx context.Context, s cluster.Service) (state cluster.Domain, reason string) {
	ctx, cancel := context.WithTimeout(ctx, answering)
	defer cancel()
	state, reason = w.Client.State(ctx, s)
	if state == cluster.Unknown && virsh.Emulated(w.root, s) == cluster.Absent {
		return cluster.Absent, ""
	}
	return state, reason
}

// phase ends scripts that hang, with what they have started: an operation that runs into its
// timeout has failed, whatever it has reached.
func (c *resourceCall) phase(ctx context.Context, p phase, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, max(limit, time.Second))
	defer cancel()
	return c.networks.run(ctx, p)
}

// left is what is left of the operation's time.
func (c *resourceCall) left() time.Duration { return c.deadline.Sub(c.Clock.Now()) }

// leftToTry is the same, without what taking back a start or a move needs.
func (c *resourceCall) leftToTry() time.Duration { return max(c.left()-destroying, c.left()/2) }

// monitor asks libvirt for what its record does not show to run. It takes the processes' word
// where libvirt does not answer, as when it is restarted, and waits for it where they have none:
// a failure would end in the node's death.
func (c *resourceCall) monitor(ctx context.Context) int {
	hypervisor := watched{c.virsh, c.Root}
	for {
		state, why := virsh.Recorded(c.Root, c.service), ""
		if state == cluster.Unknown {
			state, why = hypervisor.State(ctx, c.service)
		}
		if state == cluster.Unknown && virsh.Emulated(c.Root, c.service) == cluster.Active {
			state = cluster.Active
		}
		switch state {
		case cluster.Absent:
			if c.keepsPoweredOff(ctx) {
				return ocfSuccess // Pacemaker stops the disabled resource, and records no failure.
			}
			return c.notRunning()
		case cluster.Crashed:
			c.reason(fmt.Errorf("domain %s is crashed", c.service.Name))
			return ocfGeneric
		case cluster.Unknown:
		default:
			c.job.watchTPMs(ctx, c.service.Name, c.log)
			return ocfSuccess
		}
		if !c.Clock.Now().Before(c.deadline) || c.Clock.Sleep(ctx, time.Second) != nil {
			c.reason(fmt.Errorf("%w: %s", cluster.ErrHypervisor, why))
			return ocfGeneric
		}
	}
}

// notRunning: a probe, which Pacemaker makes of every resource on every node, also says where
// none can run.
func (c *resourceCall) notRunning() int {
	if c.Env("OCF_RESKEY_CRM_meta_interval") == "0" && c.without() == ocfInstalled {
		return ocfInstalled
	}
	return ocfNotRunning
}
