package steps

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/cpu"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/internal/run"
	"one-clvm/opennebula"
)

func TestChoice(t *testing.T) {
	const on = opennebula.HostState(2)
	hosts := []opennebula.Host{
		{Name: "node1", State: on, ClusterID: 0}, {Name: "node2", State: on, ClusterID: 0}, {Name: "node3", State: on, ClusterID: 1},
	}
	for name, c := range map[string]struct {
		choice Choice
		states map[string]opennebula.HostState
		want   string // "": none
	}{
		"any":                          {Choice{}, nil, "node1"},
		"the first is disabled":        {Choice{}, map[string]opennebula.HostState{"node1": opennebula.HostDisabled}, "node2"},
		"the first is dead":            {Choice{}, map[string]opennebula.HostState{"node1": opennebula.HostError}, "node2"},
		"of a cluster":                 {Choice{Clusters: []int{1}}, nil, "node3"},
		"of several clusters":          {Choice{Clusters: []int{1, 0}}, nil, "node1"},
		"of a cluster without hosts":   {Choice{Clusters: []int{7}}, nil, ""},
		"a cluster that is down":       {Choice{Clusters: []int{1}}, map[string]opennebula.HostState{"node3": opennebula.HostOffline}, ""},
		"where it was":                 {Choice{Prefer: "node2"}, nil, "node2"},
		"where it was is dead":         {Choice{Prefer: "node2", Clusters: []int{0}}, map[string]opennebula.HostState{"node2": opennebula.HostMonitoringError}, "node1"},
		"where it was is forgotten":    {Choice{Prefer: "node9"}, nil, "node1"},
		"a bridge goes before":         {Choice{Bridges: []string{"node3", "node1"}, Prefer: "node2", Clusters: []int{0}}, nil, "node3"},
		"a dead bridge":                {Choice{Bridges: []string{"node3", "node1"}}, map[string]opennebula.HostState{"node3": opennebula.HostError}, "node1"},
		"only dead bridges":            {Choice{Bridges: []string{"node3"}}, map[string]opennebula.HostState{"node3": opennebula.HostError}, ""},
		"a bridge unknown to oned":     {Choice{Bridges: []string{"storage1"}}, nil, "storage1"},
		"monitoring is switched off":   {Choice{}, map[string]opennebula.HostState{"node1": opennebula.HostMonitoringDisabled}, "node2"},
		"a bridge that is no host":     {Choice{Bridges: []string{"-oProxyCommand=x"}}, nil, ""},
		"where it was, out of service": {Choice{Prefer: "node1"}, map[string]opennebula.HostState{"node1": opennebula.HostDisabled}, "node2"},
	} {
		t.Run(name, func(t *testing.T) {
			set := append([]opennebula.Host{}, hosts...)
			for i := range set {
				if state, ok := c.states[set[i].Name]; ok {
					set[i].State = state
				}
			}
			got, err := new(Executor).Choose(c.choice, set)
			if c.want == "" {
				assert.Error(t, err)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, c.want, got)
		})
	}
}

func TestConnectionChoosesTheWay(t *testing.T) {
	c := Connection{Config: cxmrc.Defaults(cxmrc.Driver)}
	assert.Equal(t, "ssh", c.host("node1").Argv[0])
	self, err := os.Hostname()
	require.NoError(t, err)
	for _, here := range []string{self, "localhost"} {
		assert.NotContains(t, c.host(here).Argv, "ssh")
	}
}

func TestGroupOfADatastore(t *testing.T) {
	const system = opennebula.DatastoreSystem
	named := map[string]string{"VG_NAME": "vg-one-100"}
	for name, c := range map[string]struct {
		ds    opennebula.Datastore
		group string
		ours  bool
	}{
		"disks":                       {opennebula.Datastore{Type: system, TMMAD: "clvm"}, "LVM_XEN", true},
		"disks in a group of its own": {opennebula.Datastore{Type: system, TMMAD: "clvm", Template: named}, "vg-one-100", true},
		"image files":                 {opennebula.Datastore{DSMAD: "fs", TMMAD: "clvm"}, "", false},
		"images on the SAN":           {opennebula.Datastore{DSMAD: "clvm", TMMAD: "fs_lvm"}, "LVM_XEN", true},
		"fs_lvm's":                    {opennebula.Datastore{ID: 100, Type: system, TMMAD: "fs_lvm"}, "vg-one-100", false},
		"adopted from fs_lvm":         {opennebula.Datastore{ID: 100, Type: system, TMMAD: "fs_lvm", Template: named}, "vg-one-100", true},
		"cxm's":                       {opennebula.Datastore{Type: system, TMMAD: "cxm"}, "LVM_XEN", false},
		"adopted from cxm":            {opennebula.Datastore{Type: system, TMMAD: "cxm", Template: named}, "vg-one-100", true},
		"files on each host":          {opennebula.Datastore{Type: system, TMMAD: "ssh"}, "", false},
	} {
		cfg, err := cxmrc.Defaults(cxmrc.Driver).WithDatastore(c.ds.Template, c.ds.Origin())
		require.NoError(t, err)
		group, ours := GroupOf(&c.ds, cfg)
		assert.Equal(t, c.group, group, name)
		assert.Equal(t, c.ours, ours, name)
	}
}

// What ssh offers stays the same, in another order.
func TestFastCiphers(t *testing.T) {
	for _, c := range []struct{ says, want string }{
		{"user me\nciphers chacha20-poly1305@openssh.com,aes128-ctr,aes128-gcm@openssh.com\n", "Ciphers=aes128-gcm@openssh.com,chacha20-poly1305@openssh.com,aes128-ctr"},
		{"ciphers aes128-ctr\n", "Ciphers=aes128-ctr"},
		{"", ""},
	} {
		ssh := run.Func(func(_ context.Context, cmd run.Cmd) (run.Result, error) {
			assert.Equal(t, []string{"-G", "-T", "--", "node1"}, cmd.Args)
			return run.Result{Stdout: []byte(c.says)}, nil
		})
		options := Connection{Config: cxmrc.Defaults(cxmrc.Driver), Client: &agent.Client{Runner: ssh}}.fastCiphers(t.Context(), "node1")
		if c.want == "" || !cpu.X86.HasAES && !cpu.ARM64.HasAES {
			assert.Empty(t, options)
			continue
		}
		assert.Equal(t, []string{"-o", c.want}, options)
	}
}

func TestDisksHaveTheirOwnConnection(t *testing.T) {
	for _, c := range []struct {
		transfer agent.Transfer
		own      bool
	}{
		{agent.Transfer{}, false},
		{agent.Transfer{Send: func(io.Writer) error { return nil }}, true},
		{agent.Transfer{Receive: func(agent.Start) (io.Writer, error) { return io.Discard, nil }}, true},
	} {
		var dialled []string
		ssh := run.Func(func(_ context.Context, cmd run.Cmd) (run.Result, error) {
			dialled = cmd.Args // the last one counts: before it ssh is asked for its ciphers
			return run.Result{}, nil
		})
		_, err := Connection{Config: cxmrc.Defaults(cxmrc.Driver), Client: &agent.Client{Runner: ssh, StallTimeout: time.Minute}}.Do(t.Context(), "node1", agent.Request{}, c.transfer)
		require.ErrorIs(t, err, agent.ErrProtocol)
		assert.Equal(t, c.own, slices.Contains(dialled, "ControlPath=none"), dialled)
	}
}

// Disks share a connection that are of one file and for one node; where that fails, each has its own.
func TestDisksOfACachedImageShareAConnection(t *testing.T) {
	state := filepath.Join(t.TempDir(), "state")
	cfg, err := cxmrc.Parse(strings.NewReader("STATE_DIR="+state), "cxmrc", cxmrc.Driver)
	require.NoError(t, err)
	paths := func(host string, cache agent.Cache) (tried []string) {
		ssh := run.Func(func(_ context.Context, c run.Cmd) (run.Result, error) {
			if at := slices.Index(c.Args, "-S"); at >= 0 {
				tried = append(tried, c.Args[at+1])
			}
			if slices.Contains(c.Args, "ControlPath=none") {
				tried = append(tried, "none")
			}
			return run.Result{}, &run.Error{Argv: c.Args, Status: 255}
		})
		_, err := Connection{Config: cfg, Client: &agent.Client{Runner: ssh, StallTimeout: time.Minute}}.Do(t.Context(), host, agent.Request{Cache: &cache}, agent.Transfer{Send: func(io.Writer) error { return nil }})
		require.ErrorIs(t, err, agent.ErrUnreachable)
		return tried
	}
	first := paths("node1", agent.Cache{File: "a", Others: true})
	require.Len(t, first, 2)
	assert.Equal(t, state, filepath.Dir(first[0]))
	assert.Equal(t, "none", first[1])
	assert.DirExists(t, state)
	assert.Equal(t, first, paths("node1", agent.Cache{File: "a", Others: true}))
	assert.NotEqual(t, first, paths("node2", agent.Cache{File: "a", Others: true}))
	assert.NotEqual(t, first, paths("node1", agent.Cache{File: "b", Others: true}))
	assert.Equal(t, []string{"none"}, paths("node1", agent.Cache{File: "a"}))
}

// sshd turns logins away where many begin at once.
func TestLoginsAreTriedAgain(t *testing.T) {
	for said, want := range map[string]int{"kex_exchange_identification: Connection closed by remote host": logins, "Permission denied (publickey).": 1} {
		tried := 0
		ssh := run.Func(func(_ context.Context, c run.Cmd) (run.Result, error) {
			tried++
			return run.Result{}, &run.Error{Argv: c.Args, Status: 255, Stderr: said}
		})
		_, err := Connection{Config: cxmrc.Defaults(cxmrc.Driver), Client: &agent.Client{Runner: ssh, StallTimeout: time.Minute}}.Do(t.Context(), "node1", agent.Request{}, agent.Transfer{})
		require.ErrorIs(t, err, agent.ErrUnreachable)
		assert.Equal(t, want, tried, said)
	}
}
