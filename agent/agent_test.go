package agent

import (
	"context"
	"errors"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/cxmrc"
	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/tarmode"
)

// node is an agent in this process, with a client that talks to it.
type node struct {
	*testing.T
	group  *fileGroup
	server *Server
	client *Client
	base   string
	logs   []LogLine
	before func() // called as the "program" starts
}

func newNode(t *testing.T) *node {
	me, err := user.Current()
	require.NoError(t, err)
	n := &node{T: t, group: newFileGroup(t), base: t.TempDir(), before: func() {}}
	n.server = &Server{
		Runner: run.Exec{}, Version: "test", Self: "/nonexistent",
		OpenGroup: func(string) (lvm.Group, error) { return n.group, nil },
		Config: Config{
			Groups: []string{"vg-one"}, Prefix: "lv-one", HomeBases: []string{n.base}, FSTypes: cxmrc.FSTypes,
			Wipe: WipeCreate, WipeJobs: 2, RunDir: t.TempDir(), LockDir: t.TempDir(), Owner: me.Username,
			StallTimeout: time.Minute,
		},
	}
	n.client = &Client{Runner: n, Version: "test", StallTimeout: time.Minute, OnLog: func(l LogLine) { n.logs = append(n.logs, l) }}
	require.NoError(t, os.MkdirAll(filepath.Join(n.base, "101"), 0o755))
	return n
}

// Run stands in for ssh: it is the agent itself.
func (n *node) Run(ctx context.Context, c run.Cmd) (run.Result, error) {
	n.before()
	return run.Result{}, n.server.Serve(ctx, c.Stdin, c.Stdout)
}

func (n *node) do(q Request, t Transfer) (Result, error) {
	return n.client.Do(context.Background(), Host{"node1", []string{"agent"}}, q, t)
}

func (n *node) request(op Op) Request {
	return Request{Op: op, Operation: "0123456789ab", Group: "vg-one", VM: 42, Disk: 0, DS: 101, Patience: 60, Home: filepath.Join(n.base, "101/42")}
}

func (n *node) create(content Content, mode tarmode.Mode) Request {
	q := n.request(OpCreate)
	q.Size, q.Content, q.Mode = 8<<20, content, mode
	return q
}

func sendBytes(b []byte) Transfer {
	return Transfer{Send: func(w io.Writer) error { _, err := w.Write(b); return err }}
}

func (n *node) link() string {
	target, err := os.Readlink(filepath.Join(n.base, "101/42/disk.0"))
	require.NoError(n, err)
	return target
}

// Another OpenNebula has VMs of the same numbers.
func TestDisksOfAnotherOpenNebula(t *testing.T) {
	n := newNode(t)
	n.group.put(t, "lv-one-test-42-0", "", "one", "vm=42", "disk=0", "ds=101")
	_, err := n.do(n.request(OpRemove), Transfer{})
	require.NoError(t, err)
	assert.Len(t, n.group.names(), 1)
	res, err := n.do(n.request(OpVolumes), Transfer{})
	require.NoError(t, err)
	assert.Empty(t, res.Volumes)
}

func TestRemoveDisk(t *testing.T) {
	n := newNode(t)
	n.group.put(t, "lv-one-42-0", "secret", "one", "vm=42", "disk=0", "ds=101")
	n.group.put(t, "lv-one-42-1", "", "one", "vm=42", "disk=1", "ds=101")
	n.group.put(t, "lv-one-421-0", "", "one", "vm=421", "disk=0", "ds=101")
	path := n.group.volumes["lv-one-42-0"].Path
	require.NoError(t, os.MkdirAll(filepath.Join(n.base, "101/42"), 0o755))
	require.NoError(t, os.Symlink(path, filepath.Join(n.base, "101/42/disk.0")))
	_, err := n.do(n.request(OpRemove), Transfer{})
	require.NoError(t, err)
	assert.Equal(t, []string{"lv-one-42-1", "lv-one-421-0"}, n.group.names())
	assert.NoFileExists(t, filepath.Join(n.base, "101/42/disk.0"))
	_, err = n.do(n.request(OpRemove), Transfer{})
	assert.NoError(t, err, "what is gone is gone")
}

func TestRemoveHomeTakesEveryDiskOfExactlyThisVM(t *testing.T) {
	n := newNode(t)
	n.group.put(t, "lv-one-42-0", "", "one", "vm=42", "disk=0", "ds=101")
	n.group.put(t, "lv-onedel-0011223344aa", "", "one", "vm=42", "disk=1", "quarantine")
	n.group.put(t, "lv-one-4-2", "", "one", "vm=4", "disk=2", "ds=101")
	n.group.put(t, "lv-oneimg-7", "", "one", "vm=42", "image=7")
	home := filepath.Join(n.base, "101/42")
	require.NoError(t, os.MkdirAll(home, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(home, "deployment.0"), nil, 0o600))
	q := n.request(OpRemove)
	q.Disk = AllDisks
	_, err := n.do(q, Transfer{})
	require.NoError(t, err)
	assert.Equal(t, []string{"lv-one-4-2", "lv-oneimg-7"}, n.group.names())
	assert.NoDirExists(t, home)
}

// oneadmin may make a link of a datastore's directory; root deletes nothing behind it.
func TestRemoveFollowsNoLink(t *testing.T) {
	n := newNode(t)
	elsewhere := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(elsewhere, "42"), 0o755))
	require.NoError(t, os.Remove(filepath.Join(n.base, "101")))
	require.NoError(t, os.Symlink(elsewhere, filepath.Join(n.base, "101")))
	q := n.request(OpRemove)
	q.Disk = AllDisks
	_, err := n.do(q, Transfer{})
	require.ErrorContains(t, err, "symbolic link")
	assert.DirExists(t, filepath.Join(elsewhere, "42"))
}

func TestRemoveRefuses(t *testing.T) {
	n := newNode(t)
	n.group.put(t, "lv-one-42-0", "", "one", "vm=42", "disk=0", "ds=101")
	n.group.open["lv-one-42-0"] = true
	_, err := n.do(n.request(OpRemove), Transfer{})
	assert.ErrorIs(t, err, lvm.ErrInUse)
	n = newNode(t)
	n.group.put(t, "lv-one-42-0", "of another tool")
	_, err = n.do(n.request(OpRemove), Transfer{})
	assert.ErrorContains(t, err, "does not carry its tags")
	assert.ErrorContains(t, err, "vgchange --deltag "+lvm.TagClean)
	assert.Equal(t, []string{"lv-one-42-0"}, n.group.names())
}

// Without a lock manager nothing tells whether a node that is lost still uses the disks.
func TestTakeOverNeedsALockManager(t *testing.T) {
	for _, c := range []struct {
		name, manager string
		tags          []string
		want          error
	}{
		{"none", "none", nil, lvm.ErrLocked},
		{"none, parked", "none", []string{"parked"}, nil},
		{"dlm", "dlm", nil, nil},
	} {
		n := newNode(t)
		n.group.manager = c.manager
		n.group.put(t, "lv-one-42-0", "", append(c.tags, "one", "vm=42", "disk=0", "ds=101")...)
		q := n.request(OpRemove)
		q.TakeOver = "node2"
		_, err := n.do(q, Transfer{})
		require.ErrorIs(t, err, c.want, c.name)
		if c.want != nil {
			assert.ErrorContains(t, err, "onehost offline node2")
			assert.Equal(t, []string{"lv-one-42-0"}, n.group.names())
		}
	}
}

func TestFailingReportIsNotAbsence(t *testing.T) {
	n := newNode(t)
	n.group.put(t, "lv-one-42-0", "", "one", "vm=42", "disk=0", "ds=101")
	n.group.fail["report"] = errors.New("device gone")
	_, err := n.do(n.request(OpRemove), Transfer{})
	assert.ErrorContains(t, err, "device gone")
}

// TestWipeFailureKeepsQuarantine: blocks that could not be wiped are not handed out.
func TestWipeFailureKeepsQuarantine(t *testing.T) {
	n := newNode(t)
	n.group.put(t, "lv-one-42-0", "secret", "one", "vm=42", "disk=0", "ds=101")
	n.group.after = func(op, _ string) {
		if op == "rename" { // the device breaks before it is wiped
			for _, v := range n.group.volumes {
				require.NoError(t, os.Remove(v.Path))
			}
		}
	}
	_, err := n.do(n.request(OpRemove), Transfer{})
	require.ErrorContains(t, err, "stays in quarantine")
	names := n.group.names()
	require.Len(t, names, 1)
	assert.True(t, n.group.volumes[names[0]].Tags.Has("quarantine", "vm=42", "disk=0"))
	n.group.after = func(string, string) {}
	require.NoError(t, os.WriteFile(n.group.volumes[names[0]].Path, make([]byte, extent), 0o600))
	_, err = n.do(n.request(OpRemove), Transfer{})
	assert.NoError(t, err, "a later removal tries again")
	assert.Empty(t, n.group.names())
}

func TestActivateParkAndBack(t *testing.T) {
	n := newNode(t)
	n.group.put(t, "lv-one-42-0", "", "one", "vm=42", "disk=0", "ds=101")
	n.group.put(t, "lv-one-42-1", "", "one", "vm=42", "disk=1", "ds=101")
	park := n.request(OpPark)
	park.Disk = AllDisks
	_, err := n.do(park, Transfer{})
	require.NoError(t, err)
	for _, v := range n.group.volumes {
		assert.Equal(t, lvm.Off, v.Mode)
		assert.Contains(t, v.Tags, "parked")
	}
	resume := n.request(OpActivate)
	resume.Activate, resume.Link = lvm.Exclusive, true
	_, err = n.do(resume, Transfer{})
	require.NoError(t, err)
	assert.Equal(t, lvm.Exclusive, n.group.volumes["lv-one-42-0"].Mode)
	assert.NotContains(t, n.group.volumes["lv-one-42-0"].Tags, "parked")
	assert.Equal(t, n.group.volumes["lv-one-42-0"].Path, n.link())
	assert.Equal(t, lvm.Off, n.group.volumes["lv-one-42-1"].Mode, "only the disk that was asked for")
	n.group.open["lv-one-42-0"] = true
	_, err = n.do(park, Transfer{})
	assert.ErrorIs(t, err, lvm.ErrInUse)
}

// A crash between growing and zeroing leaves the tag, and the same verb goes on.
// Nobody reads, or gets, old bytes that a RESIZE which was cut off has left; a VM that has
// the disk open may have written there.
func TestPutFile(t *testing.T) {
	n := newNode(t)
	q := n.request(OpFile)
	q.File = "disk.4"
	_, err := n.do(q, sendBytes([]byte("an ISO image")))
	require.NoError(t, err)
	content, err := os.ReadFile(filepath.Join(n.base, "101/42/disk.4"))
	require.NoError(t, err)
	assert.Equal(t, "an ISO image", string(content))
}

func TestMonitorAndVolumes(t *testing.T) {
	n := newNode(t)
	n.group.put(t, "lv-one-42-0", "", "one", "vm=42", "disk=0", "ds=101")
	res, err := n.do(n.request(OpMonitor), Transfer{})
	require.NoError(t, err)
	assert.Equal(t, int64(4<<30), res.Info.Size)
	res, err = n.do(n.request(OpVolumes), Transfer{})
	require.NoError(t, err)
	require.Len(t, res.Volumes, 1)
	assert.Equal(t, "lv-one-42-0", res.Volumes[0].Name)
	assert.Equal(t, int64(4<<30), res.Info.Size)
}
