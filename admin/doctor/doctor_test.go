package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/agent/facts"
	"one-clvm/cxmrc"
	"one-clvm/internal/membership"
	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	sudoers "one-clvm/sudoers.d"
	"one-clvm/udev"
)

const daemonConf = `<OPENNEBULA_CONFIGURATION>
<TM_MAD><ARGUMENTS><![CDATA[-t 15 -d dummy,shared,clvm]]></ARGUMENTS></TM_MAD>
<DATASTORE_MAD><ARGUMENTS><![CDATA[-t 15 -d dummy,fs,clvm -s shared,clvm]]></ARGUMENTS></DATASTORE_MAD>
<TM_MAD_CONF><NAME>shared</NAME><SHARED>NO</SHARED></TM_MAD_CONF>
<TM_MAD_CONF><NAME>clvm</NAME><SHARED>YES</SHARED><LN_TARGET>SYSTEM</LN_TARGET><CLONE_TARGET>SYSTEM</CLONE_TARGET><DRIVER>raw</DRIVER></TM_MAD_CONF>
<INHERIT_DATASTORE_ATTR>DISK_TYPE</INHERIT_DATASTORE_ATTR><INHERIT_DATASTORE_ATTR>ALLOW_ORPHANS</INHERIT_DATASTORE_ATTR><INHERIT_DATASTORE_ATTR>PERSISTENT_SNAPSHOTS</INHERIT_DATASTORE_ATTR>
<VM_MAD><NAME><![CDATA[rhcs]]></NAME><SUNSTONE_NAME>cluster</SUNSTONE_NAME><ARGUMENTS><![CDATA[-t 15 -r 0 -p rhcs]]></ARGUMENTS><LIVE_RESIZE>yes</LIVE_RESIZE></VM_MAD>
<VM_MAD><NAME>kvm</NAME><ARGUMENTS>-l migrate=migrate_frontend -t 15 -r 0 one-clvm -p</ARGUMENTS></VM_MAD>
</OPENNEBULA_CONFIGURATION>`

const setupFrontEnd = "/usr/libexec/one-clvm/tm-clvm setup frontend --yes --run && systemctl restart opennebula"

// onSAN is in the template of a datastore whose images are volumes.
var onSAN = map[string]string{"LN_TARGET": "NONE", "CLONE_TARGET": "SELF", "DISK_TYPE": "BLOCK", "PERSISTENT_SNAPSHOTS": "YES"}

// imageFiles is in the template of one whose images are files.
var imageFiles = map[string]string{"LN_TARGET": "SYSTEM", "CLONE_TARGET": "SYSTEM", "DISK_TYPE": "BLOCK", "PERSISTENT_SNAPSHOTS": "NO"}

// recorded are the facts of a node of the lab's profile cluster, whose disk of VM 42 is
// active on node1. The files that are shipped are those of this checkout.
func recorded(t *testing.T, node string) *facts.Facts {
	t.Helper()
	data, err := os.ReadFile("testdata/" + node + ".json")
	require.NoError(t, err)
	f := &facts.Facts{}
	require.NoError(t, json.Unmarshal(data, f))
	for path, content := range map[string]string{
		facts.SudoersFile: sudoers.Rule, facts.SudoersVMM: sudoers.VMMRule, facts.SudoersHook: sudoers.HookRule, facts.UdevFile: udev.Rules,
		facts.UdevGuests: udev.Guests,
	} {
		file := f.Files[path]
		if path == facts.SudoersVMM || path == facts.SudoersHook || path == facts.UdevGuests {
			file = f.Files[facts.SudoersFile] // was recorded before these were looked at
		}
		file.Content = content
		f.Files[path] = file
	}
	return f
}

func daemon(t *testing.T, text string) *opennebula.DaemonConfig {
	t.Helper()
	c, err := opennebula.ParseDaemonConfig(strings.NewReader(text))
	require.NoError(t, err)
	return c
}

func vm(id int, state opennebula.State, host string) opennebula.VM {
	return opennebula.VM{ID: id, State: state, LCMState: opennebula.LCMRunning, History: []opennebula.History{{Hostname: host}}}
}

// healthy is the view of an installation in which nothing is wrong.
func healthy(t *testing.T) *View {
	t.Helper()
	cfg, err := cxmrc.Parse(strings.NewReader("VG_NAME=\"vg-one\"\n"), "cxmrc", cxmrc.Driver)
	require.NoError(t, err)
	v := &View{
		FrontEnd: FrontEnd{Name: "frontend", Version: "devel (commit unknown, unknown)", Config: cfg, Program: "/usr/libexec/one-clvm/tm-clvm",
			OpenNebula: opennebula.Version{Major: 7, Minor: 4}, Installed: func(name string) bool { return name == "qemu-img" },
			Trials: []Trial{{Drill: drillNetwork, Node: "node2", At: time.Unix(1_790_000_000, 0).UTC()}}},
		Oned: Oned{
			Hosts:      []opennebula.Host{{ID: 0, Name: "node1", MemUsage: 512, VMMAD: "kvm"}, {ID: 1, Name: "node2", VMMAD: "kvm"}},
			VMs:        []opennebula.VM{vm(42, opennebula.StateActive, "node1")},
			Datastores: []opennebula.Datastore{{ID: 0, TMMAD: "clvm", Type: opennebula.DatastoreSystem, BasePath: "/var/lib/one/datastores/0", Template: map[string]string{"DISK_TYPE": "BLOCK"}}},
			Hooks:      []opennebula.Hook{{ID: 1, Name: "mail", Resource: "HOST", State: "DISABLED"}},
			Daemon:     daemon(t, daemonConf),
		},
	}
	for _, name := range []string{"node1", "node2"} {
		n := Node{Name: name, Facts: recorded(t, name)}
		n.Facts.Memory = 4 << 30
		n.Asked, n.Answered = n.Facts.Started, n.Facts.Finished
		v.Nodes = append(v.Nodes, n)
	}
	return v
}

func TestHealthy(t *testing.T) {
	found := Run(healthy(t))
	assert.True(t, Clean(found), "%+v", found)
	for _, c := range Checks() {
		assert.True(t, slices.ContainsFunc(found, func(f Finding) bool {
			return f.Check == c.Name || f.Check == notApplicable && strings.Contains(f.Text, c.Name)
		}), "%s is not mentioned", c.Name)
	}
}

// The same on NFS, and under sanlock: what does not apply there is not asked for.
func TestOtherKindsOfHealth(t *testing.T) {
	v := healthy(t)
	for _, n := range v.Nodes {
		byNFS(n.Facts, "hard", "local_lock=none")
		leased(n.Facts)
		n.Facts.Disks = []facts.Disk{{Name: "dm-1", Multipath: "mpatha", WriteZeroesMax: 1, QueueRetries: 12, QueueTime: 60,
			Paths: []facts.Disk{{Name: "sda", Timeout: 30}, {Name: "sdb", Timeout: 30}}}}
	}
	found := Run(v)
	assert.True(t, Clean(found), "%+v", found)
	i := slices.IndexFunc(found, func(f Finding) bool { return f.Check == "time budget" })
	assert.Equal(t, "a request to a disk ends after 30 s, multipath gives up after another 60 s, the cluster loses a node after 8s, sanlock a lease after 80 s", found[i].Text)
}

// What is nobody's fault: another cluster's datastore, a file system that RHEL has not, a system disk that can do
// nothing by itself, and a node that is switched off for repair.
func TestHealthBesideOthers(t *testing.T) {
	v := healthy(t)
	for i := range v.Oned.Hosts {
		v.Oned.Hosts[i].ClusterID = 100
	}
	v.Oned.Datastores = append(v.Oned.Datastores, opennebula.Datastore{ID: 7, TMMAD: "clvm", Type: opennebula.DatastoreSystem, ClusterIDs: []int{101},
		BasePath: "/var/lib/one/datastores/7", Template: map[string]string{"DISK_TYPE": "BLOCK", "VG_NAME": "vg-other"}})
	for _, n := range v.Nodes {
		n.Facts.Tools["yum"], n.Facts.Tools["mkfs.btrfs"] = true, false
		n.Facts.Disks = append(n.Facts.Disks, facts.Disk{Name: "sdz", Group: "rhel"})
		n.Facts.GFS2[0].Journals = 3
	}
	v.Oned.Hosts = append(v.Oned.Hosts, opennebula.Host{ID: 2, Name: "node3", State: opennebula.HostOffline})
	v.Nodes[0].Facts.Cluster.Nodes = append(v.Nodes[0].Facts.Cluster.Nodes, membership.Node{ID: 3, Name: "node3"})
	found := slices.DeleteFunc(Run(v), func(f Finding) bool { return f.Severity == OK })
	assert.Empty(t, found)
}

// After an adoption datastores keep the name of the driver that they had, and name their volume group.
func TestHealthAfterAnAdoption(t *testing.T) {
	v := healthy(t)
	v.FrontEnd.Config = cxmrc.Defaults(cxmrc.Driver)
	v.Oned.Datastores[0].TMMAD = "fs_lvm"
	assert.False(t, Clean(Run(v)), "it was not adopted, and there is no other one")
	v.Oned.Datastores[0].Template["VG_NAME"] = "vg-one"
	found := Run(v)
	assert.True(t, Clean(found), "%+v", found)
	unmounted(v.Nodes[1].Facts)
	assert.False(t, Clean(Run(v)), "its homes are looked at, too")
}

// A volume group without a lock manager is right where its datastore says that this front-end alone changes it.
func TestHealthWithASingleWriter(t *testing.T) {
	v := healthy(t)
	for _, n := range v.Nodes {
		n.Facts.LVM.Groups[0].LockManager = "none"
	}
	assert.False(t, Clean(Run(v)))
	v.Oned.Datastores[0].Template["SINGLE_WRITER"] = "True"
	found := Run(v)
	assert.True(t, Clean(found), "%+v", found)
}

// New disks need no zeroing once all free space was wiped, whatever the SAN can do by itself.
func TestHealthAfterWipingFreeSpace(t *testing.T) {
	v := healthy(t)
	for _, n := range v.Nodes {
		n.Facts.Disks[0].WriteZeroesMax = 0
	}
	assert.False(t, Clean(Run(v)))
	for _, n := range v.Nodes {
		n.Facts.LVM.Groups[0].Tags = lvm.NewTags(lvm.TagClean)
	}
	found := Run(v)
	assert.True(t, Clean(found), "%+v", found)
}

// What takes two nodes to see is not said to be well of one.
func TestOneNode(t *testing.T) {
	v := healthy(t)
	v.Nodes = v.Nodes[:1]
	found := Run(v)
	assert.True(t, Clean(found), "%+v", found)
	for _, f := range found {
		compares := slices.Contains([]string{"programs", "volume group", "home", "memory"}, f.Check)
		assert.Equal(t, compares, strings.Contains(f.Text, "not compared"), "%s: %s", f.Check, f.Text)
	}
}

// A node in standby is in the cluster, without locks and mounts: nobody is to start them there.
func TestStandby(t *testing.T) {
	v := healthy(t)
	one := v.Nodes[0].Facts
	one.GFS2[0].Members = []int{1}
	for i := range one.DLM.Lockspaces {
		one.DLM.Lockspaces[i].Members = []int{1}
	}
	v.Nodes = v.Nodes[:1]
	assert.False(t, Clean(Run(v)))
	v.Oned.Hosts[1].State = opennebula.HostDisabled
	found := Run(v)
	assert.True(t, Clean(found), "%+v", found)
}

// An upgrade of an old OpenNebula puts its own poll.sh in the place of the suite's.
func TestPollOfAnOldOpenNebula(t *testing.T) {
	v := healthy(t)
	v.FrontEnd.Remotes, v.FrontEnd.OpenNebula = t.TempDir(), opennebula.Version{Major: 5, Minor: 10}
	v.Oned.Hosts[0].VMMAD = "rhcs"
	kvm, own := v.FrontEnd.Remotes+"/im/kvm-probes.d", v.FrontEnd.Remotes+"/im/rhcs-probes.d"
	for _, dir := range []string{kvm, own} {
		require.NoError(t, os.MkdirAll(dir, 0o755))
		require.NoError(t, os.WriteFile(dir+"/poll.sh", []byte(dir), 0o600))
	}
	found := slices.DeleteFunc(Run(v), func(f Finding) bool { return f.Severity == OK })
	require.Len(t, found, 1)
	assert.Contains(t, found[0].Text, "poll.sh")
	require.NoError(t, os.Remove(kvm+"/poll.sh"))
	require.NoError(t, os.Symlink("../rhcs-probes.d/poll.sh", kvm+"/poll.sh"))
	assert.True(t, Clean(Run(v)))
}

// Without a lock manager OpenNebula's own hook has to say that a lost host is off, or its VMs start nowhere.
func TestHostHookWithoutLockManager(t *testing.T) {
	v := healthy(t)
	v.FrontEnd.Remotes = t.TempDir()
	for _, n := range v.Nodes {
		n.Facts.Cluster, n.Facts.LVM.Groups[0].LockManager = nil, "none"
	}
	script := v.FrontEnd.Remotes + "/hooks/ft/fence_host.sh"
	judged := func(arguments, text string) []Finding {
		require.NoError(t, os.MkdirAll(filepath.Dir(script), 0o755))
		require.NoError(t, os.WriteFile(script, []byte(text), 0o600))
		v.Oned.Hooks = []opennebula.Hook{{ID: 7, Resource: "HOST", State: "ERROR", Command: "ft/host_error.rb", Arguments: arguments}}
		j := newJudge(v, "host hook")
		hostHooks(j)
		return j.found
	}
	const stock, right = "# onehost offline\nfence_ilo -a $FENCE_IP && exit 0\nexit 1\n", "fence_ilo -a $FENCE_IP && onehost offline \"$HOST_ID\" && exit 0\n"
	found := judged("$TEMPLATE -m", stock)
	require.Len(t, found, 1)
	assert.Contains(t, found[0].Text, "volume group vg-one has no lock manager")
	assert.Equal(t, `sed -i.bak 's/exit 0/onehost offline "$HOST_ID" \&\& exit 0/' `+script, found[0].Fix.Command)
	_, err := run.Exec{}.Run(t.Context(), run.Cmd{Path: "sh", Args: []string{"-c", found[0].Fix.Command}})
	require.NoError(t, err)
	mended, err := os.ReadFile(script)
	require.NoError(t, err)
	assert.Equal(t, "# onehost offline\n"+right+"exit 1\n", string(mended))
	assert.Empty(t, judged("$TEMPLATE -m", right))
	found = judged("$TEMPLATE -m -u", right)
	require.Len(t, found, 1)
	assert.Contains(t, found[0].Text, "Take -u out")

	for _, n := range v.Nodes {
		leased(n.Facts)
	}
	assert.Empty(t, judged("$TEMPLATE -m", stock), "sanlock knows whether the disks are free, and starts nothing")

	v.Nodes = v.Nodes[:1]
	v.Nodes[0].Facts.LVM.Groups[0].LockManager = "none"
	assert.Empty(t, judged("$TEMPLATE -m", stock), "there is no other node")
}

// The hook is judged by its own way to the front-end. That of oneadmin's ssh, which agents still tell
// front-ends of the first release, is not its.
func TestHookWithAWayOfItsOwn(t *testing.T) {
	v := healthy(t)
	for _, n := range v.Nodes {
		n.Facts.FrontEnd = &facts.Reach{Host: "frontend", Error: "Host key verification failed."}
		n.Facts.Hook = &facts.Reach{Host: cxmrc.HookPath}
	}
	found := Run(v)
	assert.True(t, Clean(found), "%+v", found)
}

func TestTrials(t *testing.T) {
	dir := t.TempDir()
	all, err := ReadTrials(dir)
	require.NoError(t, err)
	assert.Empty(t, all)
	for i := range maxTrials + 2 {
		require.NoError(t, Trial{Drill: drillSAN, Node: "node1", At: time.Unix(int64(i), 0).UTC()}.Remember(dir))
	}
	all, err = ReadTrials(dir)
	require.NoError(t, err)
	require.Len(t, all, maxTrials)
	last, ok := lastTrial(append(all, Trial{Drill: drillPath}))
	assert.True(t, ok)
	assert.Equal(t, time.Unix(maxTrials+1, 0).UTC(), last.At)
	require.NoError(t, os.WriteFile(dir+"/drills.json", []byte("{"), 0o600))
	_, err = ReadTrials(dir)
	require.Error(t, err)
	require.Error(t, Trial{}.Remember(dir), "what is there is not thrown away")
}

// The command is typed by a person: it must do in each file what it says.
func TestAssign(t *testing.T) {
	file := t.TempDir() + "/agent.conf"
	for before, after := range map[string]string{
		"":                          "",
		"ALLOWED_VGS=\"\"\n":        "",
		"A=1\nALLOWED_VGS=\"\"\n":   "A=1\n",
		"A=1\nALLOWED_VGS=\"\"":     "A=1\n",
		"ALLOWED_VGS=\"\"\nA=1":     "A=1\n",
		"#ALLOWED_VGS=\"x\"\nA=1\n": "#ALLOWED_VGS=\"x\"\nA=1\n",
	} {
		require.NoError(t, os.WriteFile(file, []byte(before), 0o600))
		_, err := run.Exec{}.Run(t.Context(), run.Cmd{Path: "sh", Args: []string{"-c", assign("ALLOWED_VGS", `ALLOWED_VGS="vg-one"`, file)}})
		require.NoError(t, err)
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		assert.Equal(t, after+"ALLOWED_VGS=\"vg-one\"\n", string(content), "%q", before)
	}
}

func TestOlder(t *testing.T) {
	for _, c := range [][2]string{{"2.02.98", "2.02.158"}, {"2.02.187", "2.03.02"}, {"9.0.0", "10.0.0"}, {"", "1"}, {"3.1", "3.1.7"}} {
		assert.True(t, older(c[0], c[1]), "%s", c)
		assert.False(t, older(c[1], c[0]), "%s", c)
	}
	assert.False(t, older("2.03.16", "2.03.16"))
}

// A slow way is no wrong clock.
func TestSlowWay(t *testing.T) {
	v := healthy(t)
	v.Nodes[1].Asked, v.Nodes[1].Answered = v.Nodes[1].Asked.Add(-time.Minute), v.Nodes[1].Answered.Add(time.Minute)
	assert.True(t, Clean(Run(v)))
}

func TestNobodyAnswers(t *testing.T) {
	v := healthy(t)
	for i := range v.Nodes {
		v.Nodes[i].Facts, v.Nodes[i].Err = nil, errors.New("gone")
	}
	v.Oned = Oned{Err: errors.New("gone")}
	for _, f := range Run(v) {
		assert.NotEqual(t, OK, f.Severity, "nobody can say that %s is well", f.Check)
	}
}

// silent is an oned that knows two hosts, of which one is set aside.
type silent struct{ Records }

func (silent) Hosts(context.Context) ([]opennebula.Host, error) {
	return []opennebula.Host{{Name: "node1"}, {Name: "node2", State: opennebula.HostOffline}, {Name: "bad name"}}, nil
}
func (silent) VMs(context.Context) ([]opennebula.VM, error) { return nil, errors.New("no VMs told") }
func (silent) Datastores(context.Context) ([]opennebula.Datastore, error) {
	return nil, nil
}
func (silent) Images(context.Context) ([]opennebula.Image, error) {
	return []opennebula.Image{{ID: 7, Source: "testdata"}, {ID: 8, Source: "testdata/node1.json"}}, nil
}
func (silent) Files(context.Context) (opennebula.Files, error)  { return opennebula.Files{}, nil }
func (silent) Hooks(context.Context) ([]opennebula.Hook, error) { return nil, nil }
func (silent) DaemonConfig(context.Context) (*opennebula.DaemonConfig, error) {
	return nil, errors.New("not authorized")
}

func TestLook(t *testing.T) {
	one := recorded(t, "node1")
	ask := func(_ context.Context, node string, q agent.Request) (agent.Result, error) {
		assert.Equal(t, "node1", node)
		assert.Equal(t, agent.OpFacts, q.Op)
		return agent.Result{Facts: one}, nil
	}
	front := healthy(t).FrontEnd
	v, err := Look(t.Context(), front, silent{}, ask, nil)
	require.NoError(t, err)
	require.Len(t, v.Nodes, 2)
	assert.Same(t, one, v.Nodes[0].Facts)
	require.Error(t, v.Nodes[1].Err, "its name cannot be one")
	assert.Len(t, v.Oned.Unasked, 2)
	assert.Equal(t, map[int]bool{7: true}, v.Oned.Unpacked)

	v, err = Look(t.Context(), front, silent{}, ask, []string{"node1"})
	require.NoError(t, err)
	assert.Len(t, v.Nodes, 1)
}

// mixed is an oned with hosts that the suite has nothing to do with.
type mixed struct {
	silent
	datastores []opennebula.Datastore
}

func (mixed) Hosts(context.Context) ([]opennebula.Host, error) {
	return []opennebula.Host{{Name: "node1", ClusterID: 100}, {Name: "ceph1", ClusterID: 101}, {Name: "off", ClusterID: 100, State: opennebula.HostOffline}, {Name: "node2", ClusterID: 102, VMMAD: "rhcs"}}, nil
}
func (m mixed) Datastores(context.Context) ([]opennebula.Datastore, error) { return m.datastores, nil }

func TestHostsOfOthers(t *testing.T) {
	system := opennebula.Datastore{ID: 0, Type: opennebula.DatastoreSystem, TMMAD: "clvm", ClusterIDs: []int{100}}
	ceph := opennebula.Datastore{ID: 1, Type: opennebula.DatastoreSystem, TMMAD: "ceph", ClusterIDs: []int{101}}
	everywhere := system
	everywhere.ClusterIDs = nil
	for name, c := range map[string]struct {
		datastores    []opennebula.Datastore
		named         []string
		asked, others []string
	}{
		"of two kinds":       {[]opennebula.Datastore{system, ceph}, nil, []string{"node1", "node2"}, []string{"ceph1"}},
		"a host by its name": {[]opennebula.Datastore{system, ceph}, []string{"ceph1"}, []string{"ceph1"}, nil},
		"of all clusters":    {[]opennebula.Datastore{everywhere}, nil, []string{"node1", "ceph1", "node2"}, nil},
		"before it is used":  {[]opennebula.Datastore{ceph}, nil, []string{"node1", "ceph1", "node2"}, nil},
	} {
		ask := func(context.Context, string, agent.Request) (agent.Result, error) { return agent.Result{}, nil }
		v, err := Look(t.Context(), healthy(t).FrontEnd, mixed{datastores: c.datastores}, ask, c.named)
		require.NoError(t, err)
		var asked []string
		for _, n := range v.Nodes {
			asked = append(asked, n.Name)
		}
		assert.Equal(t, c.asked, asked, name)
		assert.Equal(t, c.others, v.Others, name)
	}
	v := healthy(t)
	v.Others = []string{"ceph1"}
	i := slices.IndexFunc(Run(v), func(f Finding) bool { return f.Check == "ssh" })
	assert.Equal(t, "2 nodes answer; not asked: ceph1, whose clusters have no datastore of the suite", Run(v)[i].Text)
}

func TestNames(t *testing.T) {
	manual, err := os.ReadFile("../../docs/doctor.md")
	require.NoError(t, err)
	seen := map[string]bool{}
	for _, c := range Checks() {
		assert.False(t, seen[c.Name], c.Name)
		seen[c.Name] = true
		assert.True(t, strings.HasSuffix(c.Why, "."), c.Name)
		assert.Contains(t, string(manual), "\n| `"+c.Name+"` |")
	}
}
