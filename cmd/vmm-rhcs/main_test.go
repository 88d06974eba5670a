package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/cxmrc"
	"one-clvm/hook/entrance"
	"one-clvm/internal/command"
	"one-clvm/opennebula"
	"one-clvm/packaging/remotes"
	"one-clvm/vmm"
)

func call(argv ...string) (status int, stdout, stderr string) {
	var out, err bytes.Buffer
	status = vmmrhcs(argv, command.Stdio{In: strings.NewReader(""), Out: &out, Err: &err})
	return status, out.String(), err.String()
}

// TestScripts: each names the installed program, and a probe is known by where it lies.
func TestScripts(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, remotes.Write(root, remotes.VMs, remotes.Probes))
	verbs, err := filepath.Glob(filepath.Join(root, remotes.VMs, "*"))
	require.NoError(t, err)
	assert.Len(t, verbs, len(opennebula.VMMVerbs))
	poll := filepath.Join(root, remotes.Probes, "poll.sh")
	probe, found := vmm.ProbeOf(poll)
	assert.Equal(t, []any{vmm.ProbePoll, root}, []any{probe, found})
	verbs = append(verbs, poll, "../../packaging/entrances/route")
	for _, script := range append(verbs, "../../packaging/ocf/VirtualDomain", "../../packaging/libvirt/hooks/qemu") {
		text, err := os.ReadFile(script)
		require.NoError(t, err)
		assert.Equal(t, "#!"+installed+"\n", string(text), script)
		info, err := os.Stat(script)
		require.NoError(t, err)
		assert.Equal(t, os.FileMode(0o111), info.Mode().Perm()&0o111, script)
	}
}

// TestDirectoryOfLocksIsMadeAtBoot, before anybody else could make it.
func TestDirectoryOfLocksIsMadeAtBoot(t *testing.T) {
	text, err := os.ReadFile("../../packaging/systemd/one-clvm-hook.tmpfiles")
	require.NoError(t, err)
	assert.Contains(t, string(text), "\nd "+cxmrc.Defaults(cxmrc.Agent).String("LOCK_DIR")+" 0700 root ")
}

// TestHostProbesOfOldReleases: up to 5.10 a host's probes are called by their names, in their
// directory, with what the collector was started with; the stock one calls poll with two options.
func TestHostProbesOfOldReleases(t *testing.T) {
	remotes := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(remotes, "im/kvm-probes.d"), 0o755))
	t.Chdir(filepath.Join(remotes, "im/kvm-probes.d"))
	probe, found := vmm.ProbeOf("./poll.sh")
	assert.Equal(t, vmm.ProbePoll, probe)
	assert.Equal(t, remotes, found)
	for _, argv := range [][]string{{"./poll.sh", "kvm", "/var/lib/one//datastores", "4124", "20", "0", "node1"}, {"../../vmm/kvm/poll", "--kvm", "-t"}} {
		status, stdout, stderr := call(argv...)
		assert.Zero(t, status, "%s: nobody answers, which must not put the host in ERROR", argv)
		assert.Empty(t, stdout+stderr, "%s: both are taken for figures", argv)
	}
	var out, log bytes.Buffer
	journal := &entrance.Syslog{Program: "vmm-rhcs", Stderr: &log, Socket: filepath.Join(remotes, "log")}
	assert.Zero(t, pollAll(t.Context(), remotes, command.Stdio{In: strings.NewReader(""), Out: &out, Err: &out}, journal))
	assert.Empty(t, out.String())
	assert.Contains(t, log.String(), "vmm-rhcs: poll of the VMs of this node: ")
	for _, script := range []string{"poll.sh", "agent", "/var/tmp/one/vmm/rhcs/poll", "/var/tmp/one/im/kvm.d/run_probes"} {
		probe, _ := vmm.ProbeOf(script)
		assert.Empty(t, probe, script)
	}
	assert.False(t, vmm.IsPollAll("/var/tmp/one/vmm/rhcs/poll", []string{"one-42", "node1", "42", "node1"}))
	assert.False(t, vmm.IsPollAll("/var/tmp/one/vmm/rhcs/poll", []string{"one-42", "-t"}))
}

// TestProbeThatFails prints nothing that would count as an answer.
func TestProbeThatFails(t *testing.T) {
	status, stdout, stderr := call(filepath.Join(t.TempDir(), "im/rhcs-probes.d/vm/status/one-clvm"), "rhcs", "0", "node1")
	assert.NotZero(t, status)
	assert.Empty(t, stdout)
	assert.NotEmpty(t, stderr)
}

func TestHelp(t *testing.T) {
	status, stdout, _ := call("--help")
	assert.Zero(t, status)
	for _, verb := range opennebula.VMMVerbs {
		assert.Contains(t, stdout, "  "+verb+" ")
		status, usage, _ := call(verb, "--help")
		assert.Zero(t, status)
		assert.True(t, strings.HasPrefix(usage, "vmm-rhcs "+verb+" "), usage)
		assert.Contains(t, usage, "--dry-run")
		_, same, _ := call("help", verb)
		assert.Equal(t, usage, same)
	}
	for _, c := range program().Commands() {
		assert.Contains(t, stdout, "  "+c.Name()+" ")
	}
	status, usage, _ := call("frontend-ha", "show", "--help")
	assert.Zero(t, status)
	assert.Contains(t, usage, "--twin")
	status, stdout, _ = call("version")
	assert.Zero(t, status)
	assert.Contains(t, stdout, "vmm-rhcs ")
}

func TestWrongCalls(t *testing.T) {
	for _, argv := range [][]string{{}, {"frobnicate"}, {"agent", "x"}, {"resource"}, {"resource", "start", "x"}, {"libvirt-hook"}, {"/etc/libvirt/hooks/qemu", "one-42"}, {"networks"}, {"networks", "post"}} {
		status, stdout, stderr := call(argv...)
		assert.Equal(t, 2, status, argv)
		assert.Empty(t, stdout, argv)
		assert.NotEmpty(t, stderr, argv)
	}
	remotes := t.TempDir()
	for _, argv := range [][]string{{"one-42"}, {"--dry-run", "one-42"}, {"one-42", "--dry-run"}} {
		status, stdout, stderr := call(append([]string{filepath.Join(remotes, "vmm/rhcs/cancel")}, argv...)...)
		assert.Equal(t, 2, status)
		assert.Empty(t, stdout)
		assert.Contains(t, stderr, fmt.Sprintf("%d given; usage: cancel DEPLOY_ID HOST VM_ID HOST", len(argv)-strings.Count(argv[0], "--dry-run")))
	}
}

func TestMetadataByTheScriptOfTheResourceAgent(t *testing.T) {
	status, stdout, _ := call("/usr/lib/ocf/resource.d/one-clvm/VirtualDomain", "meta-data")
	assert.Zero(t, status)
	assert.Contains(t, stdout, `<resource-agent name="VirtualDomain"`)
}

func TestRemotesOfAScript(t *testing.T) {
	assert.Equal(t, "/var/tmp/one", remotesOf("/var/tmp/one/vmm/rhcs/deploy"))
	assert.Equal(t, "/var/tmp/one", remotesOf("deploy"))
}
