package tm

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/opennebula"
)

// stockDeployID is the DEPLOY_ID of a VM that OpenNebula's own driver has started.
const stockDeployID = "4a9f7553-7c43-41c3-96dc-73ea370c3c3e"

// TestStartAfterAReboot: CONTEXT is the only verb that oned calls before it starts a VM that was off.
func TestStartAfterAReboot(t *testing.T) {
	const boot, suspended, poweroff, unknown, hotplugNIC, prolog = 2, 21, 20, 19, 25, 1
	look, on, cd := "node1 volumes disk 0", "node1 activate disk -1 exclusive", "node1 file disk 4"
	script := filepath.Join(t.TempDir(), "context.sh")
	require.NoError(t, os.WriteFile(script, nil, 0o600))
	for _, c := range []struct {
		name  string
		doing opennebula.LCMState
		edit  func(*bench)
		want  []string
	}{
		{"resume", poweroff, nil, []string{look, on, cd}},
		{"resume from memory", suspended, nil, []string{look, on, cd}},
		{"start of a lost VM", unknown, nil, []string{look, on, cd}},
		{"first start", boot, func(b *bench) { b.oned.vm.Last().Since = time.Now() }, []string{cd}},
		{"another try", boot, nil, []string{look, on, cd}},
		{"back after a move that was given up", boot, func(b *bench) {
			last := *b.oned.vm.Last()
			last.Seq, last.Since = last.Seq+1, time.Now()
			b.oned.vm.Last().Hostname = "node2"
			b.oned.vm.History = append(b.oned.vm.History, last)
		}, []string{look, on, cd}},
		{"cluster resource on a kvm host", poweroff, func(b *bench) { b.oned.vm.DeployID = "one-0" }, []string{cd}},
		{"former cluster resource", poweroff, func(b *bench) {
			b.oned.vm.DeployID, b.oned.datastores[101].Template["VMM_DRIVER"] = "one-0", "kvm"
		}, []string{look, on, cd}},
		{"it runs", hotplugNIC, nil, []string{cd}},
		{"disks of others", poweroff, func(b *bench) {
			for i := range b.oned.vm.Disks {
				b.oned.vm.Disks[i].TMMAD = "ceph"
			}
		}, []string{cd}},
		{"up to 4.14", prolog, func(b *bench) { b.Version = opennebula.Version{Major: 4, Minor: 14} }, []string{cd}},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBench(t)
			b.oned.vm.LCMState, b.oned.vm.Last().VMMAD, b.oned.vm.DeployID = c.doing, "kvm", stockDeployID
			if c.edit != nil {
				c.edit(b)
			}
			require.NoError(t, b.call("context "+script+" node1:"+home+"/disk.4 0 101"))
			assert.Equal(t, c.want, b.nodes.asked)
			assert.Equal(t, len(c.want) == 3, b.nodes.reqs[len(c.want)/2].Link, "and disk.N leads there")
		})
	}
}

// TestStartWithActiveDisks: the VM waits for no verb on another one, and for no dead node.
func TestStartWithActiveDisks(t *testing.T) {
	tags := lvm.DiskTags(0, 0, 101)
	for _, c := range []struct {
		volume lvm.Volume
		err    error
	}{
		{lvm.Volume{Mode: lvm.Exclusive, Tags: tags}, nil},
		{lvm.Volume{Mode: lvm.Off, Tags: tags}, agent.ErrBusy},
		{lvm.Volume{Mode: lvm.Exclusive, Tags: tags.With("unzeroed=1")}, agent.ErrBusy},
	} {
		b := newBench(t)
		b.tgz("context.sh")
		cfg, err := cxmrc.Parse(strings.NewReader("LOCK_DIR="+t.TempDir()+"\nSINGLE_WRITER=True\nLOCK_TIMEOUT=1"), "cxmrc", cxmrc.Driver)
		require.NoError(t, err)
		b.Config, b.oned.vm.LCMState, b.oned.vm.Last().VMMAD, b.oned.vm.DeployID = cfg, 20, "kvm", stockDeployID
		b.nodes.volumes = map[string][]lvm.Volume{"vg-one": {c.volume}}
		release, err := b.TakeTurns(t.Context(), agent.Request{Group: "vg-one", SingleWriter: true})
		require.NoError(t, err)
		require.ErrorIs(t, b.call("context "+b.image+" node1:"+home+"/disk.4 0 101"), c.err)
		release()
	}
}

// What another node has is not taken. A cluster activates disks itself, where it starts the VM.
func TestStartOfWhatAnotherNodeHas(t *testing.T) {
	for driver, err := range map[string]error{"kvm": lvm.ErrLocked, "rhcs": nil} {
		b := newBench(t)
		b.tgz("context.sh")
		b.oned.vm.LCMState, b.oned.vm.Last().VMMAD, b.oned.vm.DeployID = 20, driver, stockDeployID
		b.nodes.fail["node1 activate"] = lvm.ErrLocked
		require.ErrorIs(t, b.call("context "+b.image+" node1:"+home+"/disk.4 0 101"), err, driver)
		assert.Equal(t, err != nil, slices.Contains(b.nodes.asked, "node1 activate disk -1 exclusive"), driver)
	}
}

func TestContextISO(t *testing.T) {
	b := newBench(t)
	dir := t.TempDir()
	script, odd := filepath.Join(dir, "context.sh"), filepath.Join(dir, "a=b.txt")
	require.NoError(t, os.WriteFile(script, []byte("HOSTNAME=web\n"), 0o600))
	require.NoError(t, os.WriteFile(odd, []byte("odd"), 0o600))
	require.NoError(t, b.call("context "+script+" "+odd+" node1:"+home+"/disk.4 0 101"))
	q := b.nodes.reqs[0]
	assert.Equal(t, agent.OpFile, q.Op)
	assert.Equal(t, "disk.4", q.File)
	assert.Empty(t, q.Group)
	iso := b.nodes.sent["file"]
	require.Greater(t, len(iso), 34<<10)
	assert.Equal(t, "CD001", string(iso[32769:32774]), "ISO 9660 volume descriptor")
	assert.Equal(t, contextLabel, strings.TrimRight(string(iso[32808:32840]), " "))
	assert.Contains(t, string(iso), "HOSTNAME=web\n")
	assert.Contains(t, string(iso), "a=b.txt", "Rock Ridge name")
	assert.ErrorContains(t, b.call("context /none/context.sh node1:"+home+"/disk.4 0 101"), "/none/context.sh")
}

// A file of a files datastore is on the CD under the name of its image.
func TestContextNamesFiles(t *testing.T) {
	b := newBench(t)
	stored := filepath.Join(t.TempDir(), strings.Repeat("0123456789abcdef", 2))
	require.NoError(t, os.WriteFile(stored, []byte("echo hello\n"), 0o600))
	require.NoError(t, b.call("context "+stored+":'my first=init.sh' node1:"+home+"/disk.4 0 101"))
	iso := string(b.nodes.sent["file"])
	assert.Contains(t, iso, "my first=init.sh", "Rock Ridge name")
	assert.Contains(t, iso, "echo hello\n")
	assert.NotContains(t, iso, "0123456789abcdef")
}

// An address in CONTEXT is fetched by the program that oned itself uses.
func TestContextOfURLs(t *testing.T) {
	b := newBench(t)
	script := filepath.Join(t.TempDir(), "context.sh")
	require.NoError(t, os.WriteFile(script, []byte("A=b\n"), 0o600))
	real := b.Runner
	fail := false
	b.Runner = run.Func(func(ctx context.Context, c run.Cmd) (run.Result, error) {
		if filepath.Base(c.Path) != "downloader.sh" {
			return real.Run(ctx, c)
		}
		_, err := io.WriteString(c.Stdout, strings.Join(c.Args, " "))
		if fail {
			err = errors.New("404")
		}
		return run.Result{}, err
	})
	line := "context " + script + " https://files.example.org/a/setup.sh?x=1 node1:" + home + "/disk.4 0 101"
	require.NoError(t, b.call(line))
	iso := string(b.nodes.sent["file"])
	assert.Contains(t, iso, "setup.sh")
	assert.Contains(t, iso, "--nodecomp https://files.example.org/a/setup.sh?x=1 -")
	fail = true
	assert.ErrorContains(t, b.call(line), "404")
	assert.ErrorContains(t, b.call("context "+script+" https://files.example.org node1:"+home+"/disk.4 0 101"), "names no file")
	left, err := filepath.Glob(b.Config.String("TMP_ROOT") + "/one-clvm-context-*")
	require.NoError(t, err)
	assert.Empty(t, left)
}

// The name of a file that a user wrote into CONTEXT is never taken for an option.
func TestContextFileNamedLikeAnOption(t *testing.T) {
	b := newBench(t)
	file := filepath.Join(t.TempDir(), "-oelsewhere")
	require.NoError(t, os.WriteFile(file, []byte("A=b"), 0o600))
	var argv []string
	b.Runner = run.Func(func(_ context.Context, c run.Cmd) (run.Result, error) {
		argv = c.Args
		return run.Result{}, nil
	})
	require.NoError(t, b.call("context "+file+" node1:"+home+"/disk.2 0 101"))
	assert.Equal(t, "/-oelsewhere="+file, argv[len(argv)-1])
}
