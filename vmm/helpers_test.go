package vmm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/vmm/cluster"
	"one-clvm/vmm/cluster/clustertest/libvirt"
	"one-clvm/vmm/cluster/standalone"
	"one-clvm/vmm/cluster/virsh"
)

// node is a node without a cluster: a libvirt with one domain, volumes, and a clock that
// only waiting moves.
type node struct {
	state        string    // of the domain; "" for none
	down         bool      // libvirt does not answer
	back         time.Time // when it does again; zero: never
	processes    []string  // command lines of the node's; nil: it has no /proc
	stubborn     bool      // the guest ignores a shutdown
	created      string    // document of the domain that was created
	saved        string    // that in the checkpoint; "": as it was started, completed by libvirt
	fail         map[string]error
	volumes      []lvm.Volume
	lost         string // a volume group that this node does not see any more
	urgent       bool   // a verb that works on the disks was to end
	manager      string
	unconfigured error  // why the resource agent has no configuration
	uri          string // of the libvirt that was asked last
	calls        []string
	now          time.Time
	base         string
	first        string // a HOME_BASE before it

	domain     libvirt.Domain // what the running one has
	report     string         // of crm_mon, where there is a cluster; down where that does not answer
	configured []string       // what cibadmin was given
	resources  string         // what it has

	peer   *node         // where migrations go
	holds  bool          // the guest does not let go of a device
	stats  string        // answer of domstats
	dies   int           // after that many calls that change something, the process dies
	asked  int           // how often domstats was called
	listed int           // how often the volumes were asked for
	limit  time.Duration // that the last create, restore or shutdown was given

	stuck string // what begins so does not end
	busy  bool   // the guest writes faster than its memory moves

	phaseLimit time.Duration // of what libvirt's hook runs; 0 its own
	documents  []string      // that they got

	restarts  bool              // ON_GUEST_SHUTDOWN=restart
	rootFiles map[string]string // further files below the resource agent's root

	record string       // libvirt's of the domain that is emulated
	proc   string       // of the last root
	tick   func() error // what happens while somebody waits
}

func newNode(t *testing.T) *node {
	n := &node{fail: map[string]error{}, manager: "dlm", base: t.TempDir(), now: time.Unix(1e9, 0)}
	for disk := range 2 {
		n.volumes = append(n.volumes, lvm.Volume{Group: "vg-one", Name: fmt.Sprintf("lv-one-42-%d", disk), Path: fmt.Sprintf("/dev/vg-one/lv-one-42-%d", disk), Tags: lvm.DiskTags(42, disk, 101)})
	}
	require.NoError(t, n.complete("<domain><devices><disk><source dev='/dev/vg-one/lv-one-42-1'/><target dev='vda'/></disk></devices></domain>"))
	n.volumes = append(n.volumes, lvm.Volume{Group: "vg-one", Name: "lv-one-4-2", Path: "/dev/vg-one/lv-one-4-2", Tags: lvm.DiskTags(4, 2, 101)})
	require.NoError(t, os.MkdirAll(n.home(), 0o755))
	return n
}

func (n *node) home() string { return filepath.Join(n.base, "101", "42") }

// groups are those of the configuration. The lost one comes first: nothing is to end with it.
func (n *node) groups() []string {
	if n.lost != "" {
		return []string{n.lost, "vg-one"}
	}
	return []string{"vg-one"}
}

func (n *node) config() Config {
	bases := []string{n.base}
	if n.first != "" {
		bases = []string{n.first, n.base}
	}
	return Config{HomeBases: bases, Hypervisor: "qemu:///system", MigrationURI: "qemu+ssh://%s/system", LockDir: filepath.Join(n.base, "locks"), Remotes: "/var/tmp/one", Owner: "oneadmin", Root: filepath.Join(n.base, "root"), RestartsAfterShutdown: n.restarts}
}

// death is that of the process: nothing is taken back.
type death struct{}

// hang is a call that ends with ctx, if it is stuck.
func (n *node) hang(ctx context.Context, call string) error {
	if n.stuck == "" || !strings.HasPrefix(call, n.stuck) {
		return nil
	}
	deadline, limited := ctx.Deadline()
	if !limited {
		deadline = time.Now().Add(24 * time.Hour)
	}
	n.now = n.now.Add(time.Until(deadline).Round(time.Second))
	return context.DeadlineExceeded
}

// ended is told after each call.
func (n *node) ended() {
	if n.dies > 0 && len(n.calls) >= n.dies {
		n.dies = 0
		panic(death{})
	}
}

func (n *node) note(call string) error {
	n.calls = append(n.calls, call)
	for beginning, err := range n.fail {
		if strings.HasPrefix(call, beginning) {
			return err
		}
	}
	return nil
}

// Run implements run.Runner: virsh, the scripts of network drivers, and another node.
func (n *node) Run(ctx context.Context, c run.Cmd) (run.Result, error) {
	defer n.ended()
	switch c.Path {
	case "setsid", "systemd-run": // started, and not waited for
		call := "started: " + strings.Join(c.Args[len(c.Args)-2:], " ")
		return run.Result{}, errors.Join(n.note(call), n.hang(ctx, call))
	case "runuser":
		return n.network(ctx, c)
	case "ssh":
		return n.other(ctx, c)
	case "kill":
		return run.Result{}, n.kill(c.Args[1])
	case "crm_mon", "crm_node", "cibadmin", "crm_resource":
		return n.tool(c)
	}
	n.uri = c.Args[1]
	verb := c.Args[2]
	if deadline, limited := ctx.Deadline(); limited && verb == "shutdown" {
		n.limit = time.Until(deadline)
	}
	switch verb {
	case "domstate":
		return n.domstate()
	case "dumpxml":
		return run.Result{Stdout: []byte(n.domain.String())}, nil
	case "save-image-dumpxml":
		text, err := n.image(c.Args[4])
		return run.Result{Stdout: []byte(text)}, err
	case "list": // of another node
		if n.peer == nil || n.peer.down {
			return n.failure("error: failed to connect to the hypervisor")
		}
		return run.Result{Stdout: []byte(map[bool]string{true: "one-42\n"}[n.peer.state != ""])}, nil
	case "domstats":
		n.asked++
		if n.silent() {
			return n.failure("error: failed to connect to the hypervisor")
		}
		if n.stats == "" && n.state == "running" {
			return run.Result{Stdout: []byte("Domain: 'one-42'\n  state.state=1\n  state.reason=1\n")}, nil
		}
		return run.Result{Stdout: []byte(n.stats)}, nil
	}
	if n.silent() {
		return n.failure("error: failed to connect to the hypervisor")
	}
	call := "virsh " + strings.Join(c.Args[2:], " ")
	if err := errors.Join(n.note(call), n.hang(ctx, call)); err != nil {
		return run.Result{Status: 1}, err
	}
	var text []byte
	if c.Stdin != nil {
		var err error
		if text, err = io.ReadAll(c.Stdin); err != nil {
			return run.Result{}, err
		}
	}
	switch verb {
	case "create", "restore":
		if deadline, ok := ctx.Deadline(); ok {
			n.limit = time.Until(deadline)
		}
		if verb == "restore" && !strings.Contains(string(text), savedUUID) {
			return n.failure("error: unsupported configuration: Target domain uuid 4dea22b3-1d52-d8f3-2516-782e98ab3fa0 does not match source " + savedUUID)
		}
		n.created, n.state = string(text), "running"
		if slices.Contains(c.Args, "--paused") {
			n.state = "paused"
		}
		return run.Result{}, n.complete(n.created)
	case "resume":
		n.state = "running"
	case "shutdown":
		if !n.stubborn {
			n.end()
		}
	case "migrate":
		if n.busy {
			pause, _ := strconv.Atoi(c.Args[slices.Index(c.Args, "--timeout")+1])
			n.now = n.now.Add(time.Duration(pause) * time.Second)
		}
		if n.peer != nil {
			n.peer.state, n.peer.domain = n.state, n.domain
		}
		n.end()
	case "save":
		n.state = ""
		return run.Result{}, os.WriteFile(c.Args[4], []byte("its memory"), 0o600)
	case "destroy":
		n.end()
	default:
		if !n.holds {
			return run.Result{}, n.domain.Change(verb, c.Args[4:], string(text))
		}
	}
	return run.Result{}, nil
}

// kill ends a process of the last root, whatever libvirt does.
func (n *node) kill(pid string) error {
	n.end()
	return errors.Join(n.note("kill "+pid), os.RemoveAll(filepath.Join(n.proc, pid)))
}

// end is that of the domain, and of its process.
func (n *node) end() {
	n.state = ""
	n.processes = slices.DeleteFunc(n.processes, func(line string) bool { return strings.HasPrefix(line, emulator) })
}

// network is a script of a network driver; what it reads has to be the VM's document.
func (n *node) network(ctx context.Context, c run.Cmd) (run.Result, error) {
	text, err := opennebula.ReadDocument(c.Stdin)
	if err != nil || !strings.HasPrefix(string(text), "<VM>") {
		return run.Result{Status: 1}, fmt.Errorf("document %q: %w", text, err)
	}
	n.documents = append(n.documents, string(text))
	err = n.note(strings.Join(c.Args, " "))
	return run.Result{}, errors.Join(err, n.hang(ctx, "network driver: "+path.Base(c.Args[3])))
}

// other is the privileged end of the node that a migration goes to.
func (n *node) other(ctx context.Context, c run.Cmd) (run.Result, error) {
	if err := n.note("ssh " + c.Args[0]); err != nil {
		return run.Result{Status: 255}, err
	}
	if err := n.hang(ctx, "ssh"); err != nil {
		return run.Result{Status: -1}, err
	}
	return run.Result{}, n.agent().Serve(ctx, c.Stdin, c.Stdout)
}

// complete is what libvirt does with the document of a domain that it starts.
func (n *node) complete(document string) (err error) {
	if n.domain, err = libvirt.Read(document); err != nil {
		return err
	}
	if root := n.domain.Root(); root.SelectElement("memory") == nil {
		root.CreateElement("memory").SetText("2097152")
		vcpu := root.CreateElement("vcpu")
		vcpu.CreateAttr("current", "1")
		vcpu.SetText("4")
	}
	return nil
}

// gets has the running domain have one more disk; "" is an empty drive.
func (n *node) gets(t *testing.T, target, path string) {
	source := ""
	if path != "" {
		source = "<source file='" + path + "'/>"
	}
	require.NoError(t, n.domain.Change("attach-device", nil, "<disk>"+source+"<target dev='"+target+"'/></disk>"))
}

const savedUUID = "c7a5fdbd-cdaf-9455-926a-d65c16db1809"

// image is the document in a checkpoint.
func (n *node) image(file string) (string, error) {
	if n.saved != "" {
		return n.saved, nil
	}
	text, err := os.ReadFile(filepath.Join(filepath.Dir(file), definitionName))
	return strings.Replace(string(text), "</name>", "</name><uuid>"+savedUUID+"</uuid>", 1), err
}

// modular has virtqemud run its VMs.
func (n *node) modular(t *testing.T) {
	socket := filepath.Join(n.config().Root, "run/libvirt/virtqemud-sock")
	require.NoError(t, os.MkdirAll(filepath.Dir(socket), 0o755))
	require.NoError(t, os.WriteFile(socket, nil, 0o600))
}

// silent says that libvirt does not answer.
func (n *node) silent() bool { return n.down && (n.back.IsZero() || n.now.Before(n.back)) }

// root has the /proc of the node, and libvirt's records.
func (n *node) root(t *testing.T) string {
	root := t.TempDir()
	n.proc = filepath.Join(root, "proc")
	records := filepath.Join(root, "run/libvirt/qemu")
	require.NoError(t, os.MkdirAll(records, 0o755))
	for name, text := range n.rootFiles {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o644))
	}
	for i, line := range n.processes {
		dir := filepath.Join(root, "proc", strconv.Itoa(i+1))
		require.NoError(t, os.MkdirAll(dir, 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "cmdline"), []byte(strings.ReplaceAll(line, " ", "\x00")+"\x00"), 0o644))
		if strings.HasPrefix(line, emulator) { // libvirt's record is there while the domain runs, also without libvirt
			record := fmt.Sprintf("<domstatus state='running' pid='%d'>%s</domstatus>", i+1, n.record)
			require.NoError(t, os.WriteFile(filepath.Join(records, "one-42.xml"), []byte(record), 0o600))
		}
	}
	return root
}

func (*node) failure(text string) (run.Result, error) {
	return run.Result{Status: 1}, &run.Error{Argv: []string{"virsh"}, Status: 1, Stderr: text, Err: errors.New("exit status 1")}
}

func (n *node) domstate() (run.Result, error) {
	switch {
	case n.silent():
		return n.failure("error: failed to connect to the hypervisor")
	case n.state == "":
		return n.failure("error: failed to get domain 'one-42'")
	}
	return run.Result{Stdout: []byte(n.state + "\n\n")}, nil
}

// Do implements Agents.
func (n *node) Do(ctx context.Context, host string, q agent.Request) (agent.Result, error) {
	defer n.ended()
	if err := q.Validate(&agent.Config{Groups: n.groups(), HomeBases: n.config().HomeBases}); err != nil {
		return agent.Result{}, err
	}
	if host == Here {
		host = "here"
	}
	if q.Group == n.lost {
		return agent.Result{}, fmt.Errorf("%s: %w", n.lost, lvm.ErrNoGroup)
	}
	n.urgent = n.urgent || q.Interrupt
	if q.Op == agent.OpVolumes {
		n.listed++
		return agent.Result{Info: &lvm.GroupInfo{Name: q.Group, LockManager: n.manager}, Volumes: n.volumes}, n.fail["volumes"]
	}
	call := fmt.Sprintf("%s: %s %s of VM %d in %s", host, q.Op, q.Activate, q.VM, strings.TrimPrefix(q.Home, n.base))
	return agent.Result{}, errors.Join(n.note(call), n.hang(ctx, call))
}

// Now implements clock.Clock.
func (n *node) Now() time.Time { return n.now }

// Sleep implements clock.Clock.
func (n *node) Sleep(_ context.Context, d time.Duration) error {
	n.now = n.now.Add(d)
	if n.tick != nil {
		return n.tick()
	}
	return nil
}

func (n *node) agent() *Agent {
	return &Agent{
		Config: n.config(), Groups: []string{"vg-one"}, Agents: n, Runner: n, Clock: n, StartDetached: n.startDetached,
		Stack: func(document func() (string, error)) (cluster.Stack, error) {
			return &standalone.Stack{Hypervisor: &virsh.Client{Runner: n, MigrationURI: n.config().MigrationURI, Document: document}}, nil
		},
	}
}

// document is a domain as oned writes it.
func (n *node) document() string {
	return `<domain type="kvm"><name>one-42</name><devices><disk type="file" device="disk"><source file="` + n.home() +
		`/disk.1"/><target dev="vda"/></disk></devices></domain>`
}
