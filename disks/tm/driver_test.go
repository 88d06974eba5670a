package tm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/disks/steps"
	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
)

// oned answers from memory.
type oned struct {
	steps.Records // what is not asked for

	vm         *opennebula.VM
	images     map[int]*opennebula.Image
	datastores map[int]*opennebula.Datastore
	hosts      []opennebula.Host
	updates    []string
	warnings   map[string]string // by object, such as "VM 0"
	warningErr error
	err        error
}

func (o *oned) VM(context.Context, int) (*opennebula.VM, error) { return o.vm, o.err }

func (o *oned) VMs(context.Context) ([]opennebula.VM, error) { return []opennebula.VM{*o.vm}, o.err }

func (o *oned) Hosts(context.Context) ([]opennebula.Host, error) { return o.hosts, o.err }

func (o *oned) Image(_ context.Context, id int) (*opennebula.Image, error) {
	if image, ok := o.images[id]; ok {
		return image, nil
	}
	return nil, opennebula.ErrNoSuchObject
}

func (o *oned) ImageBySource(_ context.Context, source string) (*opennebula.Image, error) {
	for _, image := range o.images {
		if image.Source == source {
			return image, nil
		}
	}
	return nil, opennebula.ErrNoSuchObject
}

func (o *oned) Datastore(_ context.Context, id int) (*opennebula.Datastore, error) {
	if ds, ok := o.datastores[id]; ok {
		return ds, nil
	}
	return nil, opennebula.ErrNoSuchObject
}

func (o *oned) Documents(_ context.Context, vm, image, datastore int) (string, error) {
	return fmt.Sprintf("<DATASTORE><ID>%d</ID></DATASTORE><VM><ID>%d</ID></VM><IMAGE><ID>%d</ID></IMAGE>", datastore, vm, image), o.err
}

func (o *oned) UpdateImage(_ context.Context, id int, attributes []opennebula.Attribute) error {
	o.updates = append(o.updates, fmt.Sprintf("%d: %s", id, opennebula.TemplateText(attributes)))
	return nil
}

func (o *oned) AddVMWarnings(_ context.Context, id int, warnings []string) error {
	return o.addWarnings(fmt.Sprint("VM ", id), warnings)
}

func (o *oned) AddImageWarnings(_ context.Context, id int, warnings []string) error {
	return o.addWarnings(fmt.Sprint("image ", id), warnings)
}

func (o *oned) addWarnings(object string, warnings []string) error {
	if o.warnings == nil {
		o.warnings = map[string]string{}
	}
	o.warnings[object] += strings.Join(warnings, "\n")
	return o.warningErr
}

// nodes note what they are asked.
type nodes struct {
	mu      sync.Mutex
	volumes map[string][]lvm.Volume // by volume group
	digest  map[string]string       // by host

	asked []string
	reqs  []agent.Request
	sent  map[string][]byte // payload by operation
	reply map[agent.Op][]byte
	start agent.Start
	fail  map[string]error // by "host op"; ErrLocked until another node lets go of the disks

	refused bool  // a node, with ErrLocked
	free    int64 // of each volume group, bytes; 0: not told
	res     agent.Result
}

func (n *nodes) Do(_ context.Context, host string, q agent.Request, t agent.Transfer) (agent.Result, error) {
	line := fmt.Sprintf("%s %s disk %d", host, q.Op, q.Disk)
	if q.Op == agent.OpActivate {
		line += " " + q.Activate.String()
	}
	n.mu.Lock()
	n.asked, n.reqs = append(n.asked, line), append(n.reqs, q)
	err := n.fail[host+" "+string(q.Op)]
	if err == nil && n.refused && q.Op == agent.OpActivate && q.Activate == lvm.Off { // this one had the disks
		maps.DeleteFunc(n.fail, func(_ string, err error) bool { return errors.Is(err, lvm.ErrLocked) })
	}
	n.refused = n.refused || errors.Is(err, lvm.ErrLocked)
	n.mu.Unlock()
	if err != nil {
		return agent.Result{}, err
	}
	switch q.Op {
	case agent.OpVolumes:
		res := agent.Result{Volumes: n.volumes[q.Group]}
		if n.free > 0 {
			res.Info = &lvm.GroupInfo{Free: n.free}
		}
		return res, nil
	case agent.OpDigest:
		return agent.Result{Digest: n.digest[host]}, nil
	}
	if t.Send != nil {
		var b bytes.Buffer
		if err := t.Send(&b); err != nil {
			return agent.Result{}, err
		}
		n.mu.Lock()
		n.sent[string(q.Op)] = b.Bytes()
		n.mu.Unlock()
	}
	if t.Receive != nil {
		return n.res, n.save(t)
	}
	return n.res, nil
}

func (n *nodes) save(t agent.Transfer) error {
	w, err := t.Receive(n.start)
	if err != nil {
		return err
	}
	if _, err := w.Write(n.reply[agent.OpSave]); err != nil {
		return err
	}
	return t.Received(n.start)
}

// bench is a driver between the two.
type bench struct {
	*Driver
	*testing.T
	oned   *oned
	nodes  *nodes
	stdout *bytes.Buffer
	stderr *bytes.Buffer
	image  string // path of image 0's file
}

func newBench(t *testing.T) *bench {
	document, err := os.Open("../../opennebula/testdata/vm/vm0-after-deploy.xml")
	require.NoError(t, err)
	defer document.Close()
	vm, err := opennebula.ParseVM(document)
	require.NoError(t, err)
	b := &bench{T: t, stdout: &bytes.Buffer{}, stderr: &bytes.Buffer{}, image: filepath.Join(t.TempDir(), "image")}
	vm.Disks[0].Source, vm.Disks[1].Source = b.image, b.image
	b.oned = &oned{
		vm: vm,
		images: map[int]*opennebula.Image{
			0: {ID: 0, Source: b.image, Template: map[string]string{"MODE": "TGZ", "SIZE": "8G", "FSTYPE": "ext4"}, FSType: "ext4"},
			1: {ID: 1, Source: b.image, Template: map[string]string{}},
			4: {ID: 4, Registered: time.Unix(1795240000, 0)},
			6: {ID: 6},
			9: {ID: 9},
		},
		datastores: map[int]*opennebula.Datastore{
			100: {ID: 100, Template: map[string]string{}},
			101: {ID: 101, Template: map[string]string{"VG_NAME": "vg-one"}, ClusterIDs: []int{0}},
		},
		hosts: []opennebula.Host{{ID: 0, Name: "node1", State: 2}, {ID: 1, Name: "node2", State: 2}},
	}
	b.nodes = &nodes{sent: map[string][]byte{}, reply: map[agent.Op][]byte{}, fail: map[string]error{}}
	version := opennebula.Version{Major: 7, Minor: 4}
	b.Driver = &Driver{Executor: steps.Executor{
		Config: cxmrc.Defaults(cxmrc.Driver), Version: version, FrontEnd: "frontend", Records: b.oned, Agents: b.nodes,
		Runner: run.Exec{}, Report: opennebula.NewReporter(b.stderr, version), Stdin: strings.NewReader(""), Stdout: b.stdout, Stderr: b.stderr,
	}}
	return b
}

func (b *bench) call(line string) error {
	words := strings.Fields(strings.ReplaceAll(line, "IMAGE", b.image))
	return b.Do(context.Background(), words[0], words[1:])
}

// tgz writes a tar image with an identity.
func (b *bench) tgz(members ...string) {
	require.NoError(b, os.WriteFile(b.image, makeTar(b.T, tarmode.Gzip, members...), 0o600))
}

const home = "/var/lib/one//datastores/101/0"

// TestUnsupportedVerbExitsNonZero: what a verb can't do yet fails and says so.
func TestUnsupportedVerbExitsNonZero(t *testing.T) {
	for _, line := range []string{
		"mv node1:" + home + "/disk.0 frontend:/var/lib/one/datastores/102/0/disk.0 0 100",
		"context /x/context.sh ftp://files/a node1:" + home + "/disk.4 0 101",
	} {
		b := newBench(t)
		err := b.call(line)
		assert.ErrorIs(t, err, ErrNotYet, line)
		assert.Empty(t, b.nodes.asked, line)
		assert.NotZero(t, opennebula.ExitStatus(err))
	}
	assert.ErrorIs(t, newBench(t).call("clone too few"), opennebula.ErrUsage)
	assert.Error(t, newBench(t).call("nonsense"))
}

func TestDryRunChangesNothing(t *testing.T) {
	b := newBench(t)
	b.tgz("etc/hostname")
	b.DryRun = true
	require.NoError(t, b.call("clone frontend:IMAGE node1:"+home+"/disk.0 0 100"))
	assert.Empty(t, b.nodes.asked)
	assert.Equal(t, "1. node1: make disk 0 of VM 0, 2.0 GiB in vg-one, from TGZ image "+b.image+" on ext4\n", b.stdout.String())
}

func (b *bench) document() []byte {
	document, err := os.ReadFile("../../opennebula/testdata/vm/vm0-after-deploy.xml")
	require.NoError(b, err)
	return document
}

func (b *bench) onlyTheImage() {
	entries, err := os.ReadDir(filepath.Dir(b.image))
	require.NoError(b, err)
	for _, e := range entries {
		assert.Equal(b, "image", e.Name())
	}
}
