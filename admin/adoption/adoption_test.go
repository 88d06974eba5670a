package adoption

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/admin/audit"
	"one-clvm/agent"
	"one-clvm/agent/facts"
	"one-clvm/cxmrc"
	"one-clvm/disks/steps"
	"one-clvm/internal/filelock"
	"one-clvm/lvm"
	"one-clvm/opennebula"
)

const group = "vg-one-100"

func volumeOf(name string, mode lvm.Mode, tags ...string) lvm.Volume {
	return lvm.Volume{Group: group, Name: name, Size: 8 << 20, Mode: mode, Open: mode != lvm.Off, Tags: lvm.NewTags(tags...), Path: "/dev/" + group + "/" + name}
}

// laidOut is a group as fs_lvm leaves it: VM 42 runs on node1 with a disk of an image and a volatile
// one, VM 43 is undeployed.
func laidOut() *audit.State {
	vm := func(id int, state opennebula.State, disks ...opennebula.Disk) opennebula.VM {
		return opennebula.VM{ID: id, State: state, LCMState: opennebula.LCMRunning, Disks: disks, History: []opennebula.History{{Hostname: "node1", DatastoreID: 100, TMMAD: "fs_lvm"}}}
	}
	image := opennebula.Disk{ID: 0, ImageID: 7, TMMAD: "fs_lvm", Size: 8, Source: "/var/lib/one/datastores/1/abc"}
	volatile := opennebula.Disk{ID: 1, ImageID: opennebula.None, Size: 8}
	home := agent.Home{Path: "/var/lib/one/datastores/100/42", DS: 100, VM: 42, Links: map[string]string{"disk.0": "/dev/vg-one-100/lv-one-42-0", "disk.1": "/dev/vg-one-100/lv-one-42-1"}}
	node := func(name string, mode lvm.Mode, homes ...agent.Home) *audit.Node {
		return &audit.Node{Names: []string{name}, Report: agent.Result{Audit: &agent.Audit{Homes: homes}, Volumes: []lvm.Volume{
			volumeOf("gfs2", lvm.Shared), volumeOf("lv-one-42-0", mode), volumeOf("lv-one-42-1", mode), volumeOf("lv-one-43-0", lvm.Off),
		}}}
	}
	return &audit.State{
		Group: group, Prefix: lvm.DefaultPrefix, Bases: map[int]string{100: "/var/lib/one/datastores/100"}, Unasked: map[string]string{},
		VMs:   map[int]opennebula.VM{42: vm(42, opennebula.StateActive, image, volatile), 43: vm(43, opennebula.StateUndeployed, image)},
		Disks: map[int][]int{42: {0, 1}, 43: {0}},
		Nodes: []*audit.Node{node("node2", lvm.Off), node("node1", lvm.Exclusive, home)},
	}
}

func TestDecide(t *testing.T) {
	s := laidOut()
	all := Decide(s, nil)
	require.Len(t, all, 3)
	for _, d := range all {
		assert.Equal(t, Adopt, d.Verdict, "%+v", d)
	}
	assert.Equal(t, "node1", all[0].Node, "where it is active")
	assert.Equal(t, agent.Request{Op: agent.OpAdopt, Group: group, VM: 42, Disk: 1, DS: 100, Home: "/var/lib/one/datastores/100/42", Size: 8 << 20}, all[1].Request(agent.OpAdopt, group))
	assert.True(t, all[2].Request(agent.OpAdopt, group).Rests)
	assert.Equal(t, agent.Request{Op: agent.OpRelease, Group: group, VM: 43, Disk: 0, DS: 100, Home: "/var/lib/one/datastores/100/43", Rests: true}, all[2].Request(agent.OpRelease, group))
	assert.False(t, all[0].Request(agent.OpRelease, group).Rests)
	assert.Empty(t, Missing(s))
}

// each changes a volume on all nodes.
func each(s *audit.State, name string, change func(*lvm.Volume)) {
	for i := range s.Nodes {
		for j := range s.Nodes[i].Report.Volumes {
			if v := &s.Nodes[i].Report.Volumes[j]; v.Name == name {
				change(v)
			}
		}
	}
}

// What speaks against a volume, each alone. The first disk of VM 42 is looked at.
func TestVerdicts(t *testing.T) {
	vm := func(s *audit.State, change func(*opennebula.VM)) {
		vm := s.VMs[42]
		vm.Disks = append([]opennebula.Disk{}, vm.Disks...)
		change(&vm)
		s.VMs[42] = vm
	}
	for name, c := range map[string]struct {
		inject  func(s *audit.State)
		verdict Verdict
		why     string
	}{
		"is ours": {func(s *audit.State) {
			each(s, "lv-one-42-0", func(v *lvm.Volume) { v.Tags = lvm.DiskTags(42, 0, 100) })
		}, Adopted, ""},
		"tags of another disk": {func(s *audit.State) {
			each(s, "lv-one-42-0", func(v *lvm.Volume) { v.Tags = lvm.DiskTags(42, 1, 100) })
		}, Refused, "tm-clvm audit"},
		"no such VM":        {func(s *audit.State) { delete(s.VMs, 42) }, Refused, "no VM 42"},
		"never deployed":    {func(s *audit.State) { vm(s, func(vm *opennebula.VM) { vm.History = nil }) }, Refused, "no VM 42"},
		"another datastore": {func(s *audit.State) { vm(s, func(vm *opennebula.VM) { vm.History[0].DatastoreID = 101 }) }, Refused, "another volume group"},
		"no such disk":      {func(s *audit.State) { vm(s, func(vm *opennebula.VM) { vm.Disks = vm.Disks[1:] }) }, Refused, "no disk 0"},
		"a verb is at it":   {func(s *audit.State) { vm(s, func(vm *opennebula.VM) { vm.LCMState = 1 }) }, Refused, "PROLOG"},
		"another driver":    {func(s *audit.State) { vm(s, func(vm *opennebula.VM) { vm.Disks[0].TMMAD = "ceph" }) }, Refused, "TM ceph"},
		"the cxm drivers":   {func(s *audit.State) { vm(s, func(vm *opennebula.VM) { vm.Disks[0].TMMAD = "cxm" }) }, Adopt, ""},
		"volatile elsewhere": {func(s *audit.State) {
			vm(s, func(vm *opennebula.VM) { vm.Disks[0].ImageID, vm.History[0].TMMAD = -1, "ssh" })
		}, Refused, "TM ssh"},
		"too small":        {func(s *audit.State) { vm(s, func(vm *opennebula.VM) { vm.Disks[0].Size = 9 }) }, Refused, "9 MiB"},
		"size not known":   {func(s *audit.State) { vm(s, func(vm *opennebula.VM) { vm.Disks[0].Size = 0 }) }, Adopt, ""},
		"host not asked":   {func(s *audit.State) { s.Unasked["node1"] = "no route" }, Refused, "could not be asked"},
		"active elsewhere": {func(s *audit.State) { s.Nodes[0].Report.Volumes[1].Mode = lvm.Exclusive }, Refused, "active on node2"},
		"stopped, and its memory elsewhere": {func(s *audit.State) {
			s.Nodes[1].Report.Volumes[1].Mode = lvm.Off
			vm(s, func(vm *opennebula.VM) { vm.State = opennebula.StateStopped })
		}, Refused, "/var/lib/one/datastores/100/42/checkpoint"},
		"stopped": {func(s *audit.State) {
			s.Nodes[1].Report.Volumes[1].Mode = lvm.Off
			s.Nodes[1].Report.Audit.Homes[0].Files = []string{"checkpoint"}
			vm(s, func(vm *opennebula.VM) { vm.State = opennebula.StateStopped })
		}, Adopt, ""},
		"qcow2 in the LV":    {func(s *audit.State) { vm(s, func(vm *opennebula.VM) { vm.Disks[0].Driver = "qcow2" }) }, Refused, "DRIVER=qcow2"},
		"raw in the LV":      {func(s *audit.State) { vm(s, func(vm *opennebula.VM) { vm.Disks[0].Driver = "raw" }) }, Adopt, ""},
		"inactive":           {func(s *audit.State) { s.Nodes[1].Report.Volumes[1].Mode = lvm.Off }, Adopt, ""},
		"active and stopped": {func(s *audit.State) { vm(s, func(vm *opennebula.VM) { vm.State = opennebula.StateStopped }) }, Refused, "STOPPED"},
		"link elsewhere": {func(s *audit.State) {
			s.Nodes[1].Report.Audit.Homes[0].Links["disk.0"] = "/dev/vg-one-100/lv-one-43-0"
		}, Refused, "leads to /dev/vg-one-100/lv-one-43-0"},
		"no link": {func(s *audit.State) { delete(s.Nodes[1].Report.Audit.Homes[0].Links, "disk.0") }, Adopt, ""},
		"thin": {func(s *audit.State) {
			s.Nodes[0].Report.Volumes = append(s.Nodes[0].Report.Volumes, volumeOf("lv-one-42-pool", lvm.Off))
		}, Refused, "onevm disk-saveas"},
		"thin pool of another": {func(s *audit.State) {
			s.Nodes[0].Report.Volumes = append(s.Nodes[0].Report.Volumes, volumeOf("lv-one-420-pool", lvm.Off))
		}, Adopt, ""},
		"snapshot by name": {func(s *audit.State) {
			s.Nodes[0].Report.Volumes = append(s.Nodes[0].Report.Volumes, volumeOf("lv-one-42-0_s0", lvm.Off))
		}, Refused, "snapshots"},
		"snapshot by origin": {func(s *audit.State) { each(s, "gfs2", func(v *lvm.Volume) { v.Origin = "lv-one-42-0" }) }, Refused, "snapshots"},
	} {
		s := laidOut()
		c.inject(s)
		d := Decide(s, nil)[0]
		assert.Equal(t, "lv-one-42-0", d.Volume, name)
		assert.Equal(t, c.verdict, d.Verdict, "%s: %s", name, d.Why)
		if c.why == "" {
			assert.Empty(t, d.Why, name)
			continue
		}
		assert.Contains(t, d.Why, c.why, name)
	}
}

// fs_lvm_ssh copies a VM's home from node to node. The suite does not, so that one on a node's own disk would stay
// behind at the first migration.
func TestHomesOfTheirOwn(t *testing.T) {
	on := func(fstype string) map[string]*facts.Facts {
		return map[string]*facts.Facts{"node1": {Homes: []facts.Home{{Path: "/var/lib/one/datastores/99", Type: "nfs4"}, {Path: "/var/lib/one/datastores/100", Type: fstype}}}}
	}
	s := laidOut()
	assert.Equal(t, Adopt, Decide(s, on("ext4"))[0].Verdict, "fs_lvm would not work either")
	s.VMs[42].History[0].TMMAD = "fs_lvm_ssh"
	for fstype, verdict := range map[string]Verdict{"ext4": Refused, "nfs4": Adopt} {
		all := Decide(s, on(fstype))
		assert.Equal(t, verdict, all[0].Verdict, fstype)
	}
	assert.Contains(t, Decide(s, nil)[0].Why, "/var/lib/one/datastores/100 is not a shared file system on node1", "the node did not answer")
	halfway := on("nfs4")
	halfway["node2"] = on("ext4")["node1"]
	assert.Contains(t, Decide(s, halfway)[0].Why, "not a shared file system on node2")
	s.Nodes = s.Nodes[1:]
	assert.Equal(t, Adopt, Decide(s, on("ext4"))[0].Verdict, "there is no other node")
}

// fs_lvm_ssh moves the directory of an undeployed VM to the front-end, with its kernel, UEFI variables and TPM state.
func TestUndeployedVMNeedsItsDirectory(t *testing.T) {
	s := laidOut()
	s.VMs[43].History[0].TMMAD = "fs_lvm_ssh"
	assert.Contains(t, Decide(s, nil)[2].Why, "onevm resume 43")
	report := s.Nodes[0].Report.Audit
	report.Homes = append(report.Homes, agent.Home{DS: 100, VM: 43})
	assert.Equal(t, Adopt, Decide(s, nil)[2].Verdict)
}

// adopted returns laidOut after the adoption of all its LVs.
func adopted() *audit.State {
	s := laidOut()
	for _, d := range Decide(s, nil) {
		each(s, d.Volume, func(v *lvm.Volume) { v.Tags = lvm.DiskTags(d.VM, d.Disk, d.DS) })
	}
	return s
}

func TestReleaseObstacles(t *testing.T) {
	for _, d := range Decide(adopted(), nil) {
		assert.Empty(t, d.ReleaseObstacle, d.Volume)
	}
	for want, change := range map[string]func(*opennebula.VM){
		"PROLOG":          func(vm *opennebula.VM) { vm.State, vm.LCMState = opennebula.StateActive, opennebula.LCMProlog },
		"onevm resume 43": func(vm *opennebula.VM) { vm.History[0].TMMAD = "fs_lvm_ssh" },
		"DRIVER=qcow2":    func(vm *opennebula.VM) { vm.Disks[0].Driver = "qcow2" },
	} {
		s := adopted()
		vm := s.VMs[43]
		change(&vm)
		s.VMs[43] = vm
		assert.Contains(t, Decide(s, nil)[2].ReleaseObstacle, want)
	}
}

// recordingAgents records the requests to the nodes.
type recordingAgents []string

func (r *recordingAgents) Do(_ context.Context, host string, q agent.Request, _ agent.Transfer) (agent.Result, error) {
	*r = append(*r, fmt.Sprintf("%s %s %s", host, q.Op, q.Activate))
	return agent.Result{}, nil
}

// noDatastores is an oned without datastores.
type noDatastores struct{ steps.Records }

func (noDatastores) Datastores(context.Context) ([]opennebula.Datastore, error) { return nil, nil }

// fs_lvm does not activate the disks of a powered-off VM when the VM resumes.
func TestReleaseActivatesTheDisksOfAVMOnItsHost(t *testing.T) {
	dir := t.TempDir()
	cfg, err := cxmrc.Parse(strings.NewReader("LOCK_DIR="+dir+"\nSTATE_DIR="+dir), "cxmrc", cxmrc.Driver)
	require.NoError(t, err)
	release := func(s *audit.State, index int) []string {
		each(s, "lv-one-42-0", func(v *lvm.Volume) { v.Mode = lvm.Off })
		var requests recordingAgents
		a := &Adopter{Auditor: &audit.Auditor{Executor: &steps.Executor{Config: cfg, Agents: &requests, Records: noDatastores{}}}}
		require.NoError(t, a.Carry(t.Context(), agent.OpRelease, group, Decide(s, nil)[index]))
		return requests
	}
	assert.Equal(t, []string{"node1 activate exclusive", "node1 release off"}, release(adopted(), 0))
	assert.Equal(t, []string{"node1 release off"}, release(adopted(), 1), "the LV is active")
	assert.Equal(t, []string{"node1 release off"}, release(adopted(), 2), "the VM is undeployed")
	assert.Equal(t, []string{"node1 release off"}, release(laidOut(), 0), "a trial leaves the LV as it was")
}

// A VM that was deployed with TM clvm keeps it: without the tags nothing could be done with its disks any more.
func TestDisksOfTheSuiteStay(t *testing.T) {
	s := laidOut()
	each(s, "lv-one-42-0", func(v *lvm.Volume) { v.Tags = lvm.DiskTags(42, 0, 100) })
	each(s, "lv-one-42-1", func(v *lvm.Volume) { v.Tags = lvm.DiskTags(42, 1, 100) })
	free, stay := Releasable(Decide(s, nil))
	assert.Len(t, free, 2, "that of VM 43 was not adopted")
	assert.Empty(t, stay)

	s.VMs[42].History[0].TMMAD = "clvm"
	free, stay = Releasable(Decide(s, nil))
	require.Len(t, free, 1)
	assert.Equal(t, "lv-one-42-0", free[0].Volume, "its image's datastore has another driver")
	require.Len(t, stay, 1)
	assert.Equal(t, "lv-one-42-1", stay[0].Volume)
	s.VMs[42].Disks[0].TMMAD = ""
	_, stay = Releasable(Decide(s, nil))
	assert.Len(t, stay, 2)
}

// A released disk is fs_lvm's on the node where its VM is, active or not, and only that can say so.
func TestWhereADiskIsReleased(t *testing.T) {
	for name, c := range map[string]struct {
		inject func(s *audit.State)
		node   string
		rests  bool
	}{
		"active":           {func(*audit.State) {}, "node1", false},
		"inactive":         {func(s *audit.State) { s.Nodes[1].Report.Volumes[1].Mode = lvm.Off }, "node1", false},
		"active elsewhere": {func(s *audit.State) { s.Nodes[0].Report.Volumes[1].Mode = lvm.Exclusive }, "node2", true},
		"host not asked": {func(s *audit.State) {
			s.Nodes = s.Nodes[:1]
			s.Unasked["node1"] = "no route"
		}, "node2", true},
	} {
		s := laidOut()
		c.inject(s)
		d := Decide(s, nil)[0]
		assert.Equal(t, c.node, d.Node, name)
		assert.Equal(t, c.rests, d.Request(agent.OpRelease, group).Rests, name)
	}
}

func TestMissing(t *testing.T) {
	s := laidOut()
	s.Disks[42] = append(s.Disks[42], 5)
	assert.Equal(t, []string{"disk 5 of VM 42 has no volume lv-one-42-5"}, Missing(s))
}

func TestScriptsOfFSLVMAreKeptOut(t *testing.T) {
	dir := t.TempDir()
	cfg, err := cxmrc.Parse(strings.NewReader("LOCK_DIR="+dir), "cxmrc", cxmrc.Driver)
	require.NoError(t, err)
	a := &Adopter{Auditor: &audit.Auditor{Executor: &steps.Executor{Config: cfg}}}
	release, err := a.keepOut(t.Context(), 100)
	require.NoError(t, err)
	release()
	lock := filepath.Join(dir, "tm-fs_lvm-100.lock")
	assert.NoFileExists(t, lock, "fs_lvm could not open one of another user")

	require.NoError(t, os.WriteFile(lock, nil, 0o640))
	release, err = a.keepOut(t.Context(), 100)
	require.NoError(t, err)
	_, err = filelock.Try(lock)
	require.ErrorIs(t, err, filelock.ErrHeld)
	release()
	file, err := filelock.Try(lock)
	require.NoError(t, err)
	require.NoError(t, file.Close())
}
