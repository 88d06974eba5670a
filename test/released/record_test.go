//go:build embedded && record

package released

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"one-clvm/test/build"
	"one-clvm/test/fakeoned"
	"one-clvm/test/testbed"
)

func init() {
	prepare = buildRelease
	builds = []testbed.Build{testbed.Plain, testbed.Virsh}
}

// release is the tag or commit whose programs are recorded.
var release = os.Getenv("RELEASE")

// releasePrograms is where they are, by their commit.
func releasePrograms() (programs, checkout string, err error) {
	checkout, err = build.Repository()
	if err != nil || release == "" {
		return "", "", errors.Join(err, errors.New("RELEASE=… must name a tag or a commit"))
	}
	commit, err := exec.Command("git", "-c", "safe.directory=*", "-C", checkout, "rev-parse", "--verify", release+"^{commit}").Output()
	if err != nil {
		return "", "", fmt.Errorf("RELEASE=%s: %w", release, err)
	}
	return filepath.Join(checkout, ".cache/released", strings.TrimSpace(string(commit))), checkout, nil
}

// buildRelease builds the programs of the release, tm-clvm also with failpoints.
func buildRelease() error {
	programs, checkout, err := releasePrograms()
	if err != nil {
		return err
	}
	if _, err := os.Stat(programs); err == nil {
		return nil
	}
	work := programs + ".new"
	if err := errors.Join(os.RemoveAll(work), os.MkdirAll(work+"/tree", 0o755)); err != nil {
		return err
	}
	goBuild := []string{"go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-X one-clvm/internal/version.Version=" + release}
	for _, argv := range [][]string{
		{"git", "-c", "safe.directory=*", "-C", checkout, "archive", "--output", work + "/tar", release},
		{"tar", "-xf", work + "/tar"},
		append(goBuild, "-o", work+"/", "./cmd/..."),
		append(goBuild, "-tags", "failpoint", "-o", work+"/tm-clvm-failpoint", "./cmd/tm-clvm"),
	} {
		command := exec.Command(argv[0], argv[1:]...)
		command.Dir, command.Env, command.Stderr = work+"/tree", append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
		if err := command.Run(); err != nil {
			return fmt.Errorf("build %s: %v: %w", release, argv, err)
		}
	}
	return os.Rename(work, programs)
}

// sample is a file of the release's samples.
func sample(name string) string { return filepath.Join("testdata", release, name) }

// record makes a machine with the programs and the configuration of the release. What is said to
// its agents is listened to.
func record(t *testing.T) (s *site, programs string) {
	t.Helper()
	programs, _, err := releasePrograms()
	require.NoError(t, err)
	ssh, err := peer(listens)
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(sample(""), 0o755))
	keepSurface(t, programs)
	s = start(t, testbed.Options{
		Program: programs + "/tm-clvm-failpoint", GroupSize: "256M",
		AgentEnv: map[string]string{"ONE_CLVM_FAILPOINTS": failpoints},
	})
	s.configure(sample(""), ssh)
	s.makeFiles()
	return s, programs
}

// TestRecordDisks keeps a SAN with all that can be there, and how commands end on it.
func TestRecordDisks(t *testing.T) {
	s, programs := record(t)
	s.installPrograms(programs+"/vmm-rhcs", programs+"/one-migrate-hook", programs+"/one-migrate-hook-commands")
	made, _ := life()
	for _, call := range made {
		s.call(call)
	}
	s.deploy()
	s.makeOthers()
	s.keepSAN(sample(""))
	require.NoError(t, os.WriteFile(sample("statuses.txt"), []byte(s.statuses(people)), 0o644))
	document := s.machine.Oned.Document(fakeoned.Images, savedImage)
	require.NoError(t, os.WriteFile(sample("image-9.xml"), []byte(document), 0o644))
}

// TestRecordExchanges keeps what the release's front-end and agents say to each other.
func TestRecordExchanges(t *testing.T) {
	s, _ := record(t)
	made, ended := life()
	require.NoError(t, writeExchanges(sample("exchanges.txt"), s.listenTo(append(made, ended...))))
}

// keepSurface keeps what the programs take, and files with all settings.
func keepSurface(t *testing.T, programs string) {
	t.Helper()
	lines, err := surface(programs, programs+"/tree")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(sample("surface.txt"), []byte(strings.Join(lines, "\n")+"\n"), 0o644))
	if !isFirst(release) {
		collection := describeCollection(t, programs+"/tree")
		require.NoError(t, os.WriteFile(sample("ansible.txt"), []byte(strings.Join(collection, "\n")+"\n"), 0o644))
	}
	for _, file := range []string{"cxmrc", "agent.conf", "hook.conf"} {
		text, err := os.ReadFile(filepath.Join(programs, "tree/cxmrc", file+".example"))
		require.NoError(t, err)
		all := regexp.MustCompile(`(?m)^#([A-Z_]+=)`).ReplaceAll(text, []byte("$1"))
		require.NoError(t, os.WriteFile(sample(file), all, 0o644))
	}
}

// people type these, and scripts ask how they ended. They change nothing.
var people = []string{
	"tm-clvm", "tm-clvm nonsense", "tm-clvm vg", "tm-clvm vg list", "tm-clvm volumes", "tm-clvm volumes --nonsense", "tm-clvm volumes --cluster --vg vg-one",
	"tm-clvm volumes --vg vg-none", "tm-clvm volumes --state nonsense", "tm-clvm audit", "tm-clvm audit --vg vg-none", "tm-clvm trial vg-one", "tm-clvm adopt vg-one", "tm-clvm adopt vg-none",
	"tm-clvm release vg-none", "tm-clvm reap", "tm-clvm reap vg-none --node node1", "tm-clvm config", "tm-clvm config /nonexistent", "tm-clvm doctor print nonsense",
	"tm-clvm doctor print sudoers", "tm-clvm mkimage --size nonsense", "tm-clvm completion nonsense", "tm-clvm clone", "tm-clvm clone --dry-run x", "tm-clvm delete node1:/etc/101/42/disk.0 42 100",
	"vmm-rhcs", "vmm-rhcs nonsense", "vmm-rhcs snapshot_create one-42 42 node1", "vmm-rhcs recover --dry-run", "vmm-rhcs frontend-ha check /nonexistent", "vmm-rhcs resource nonsense",
	"one-migrate-hook", "one-migrate-hook nonsense", "one-migrate-hook report nonsense", "one-migrate-hook deliver x",
}

// makeOthers makes volumes in all states that outlive a process.
func (s *site) makeOthers() {
	s.Helper()
	clone := func(vm int) string {
		return fmt.Sprintf("tm/clone frontend:%s %s %d 100", fileOf(tarImage), diskOf("node1", vm, 0), vm)
	}
	s.call(clone(parkedVM))
	s.call(fmt.Sprintf("tm/mv %s %s %d 100", diskOf("node1", parkedVM, 0), diskOf("frontend", parkedVM, 0), parkedVM))
	s.call(clone(movingVM))
	s.call(fmt.Sprintf("tm/premigrate node1 node2 %s %d 101", homeOf(movingVM), movingVM))

	s.call(fmt.Sprintf("datastore/cp %d", copiedImage))
	snapshots := map[string]string{"VG_NAME": testbed.Group, "CLONE": "snapshot"}
	s.machine.Oned.Put(fakeoned.Datastores, fakeoned.ImageDS, fakeoned.ImageDatastore(snapshots))
	s.call(fmt.Sprintf("tm/clone frontend:lv-oneimg-%d %s %d 100", copiedImage, diskOf("node1", cloneVM, 0), cloneVM))
	s.machine.Oned.Put(fakeoned.Datastores, fakeoned.ImageDS, fakeoned.ImageDatastore(nil))

	s.call(fmt.Sprintf("tm/mkimage 4 raw %s %d 101", diskOf("node1", adoptedVM, 0), adoptedVM))
	// Releases after the first refuse to release a disk that was deployed with their own driver.
	native := s.machine.Oned.Document(fakeoned.VMs, adoptedVM)
	s.machine.Oned.Put(fakeoned.VMs, adoptedVM, strings.ReplaceAll(native, "<TM_MAD><![CDATA[clvm]]>", "<TM_MAD><![CDATA[fs_lvm]]>"))
	for _, command := range []string{"release", "adopt"} {
		result, err := s.machine.RunAsOneadmin(s.Context(), program, command, testbed.Group, "--vm", fmt.Sprint(adoptedVM), "--yes")
		require.NoError(s, err)
		require.Regexp(s, fmt.Sprintf("lv-one-%d-0: (released|adopted)", adoptedVM), result.Stdout)
	}
	s.machine.Oned.Put(fakeoned.VMs, adoptedVM, native)

	s.killAt("create.filled", s.command(clone(brokenVM)))
	s.call(clone(deletedVM))
	s.killAt("discard.renamed", s.command(fmt.Sprintf("tm/delete %s %d 100", diskOf("node1", deletedVM, 0), deletedVM)))
	s.killAt("wipefree.taken", testbed.Command{Argv: []string{program, "wipe-free", testbed.Group, "--node", "node1"}})
}

const failpoints = testbed.Scratch + "/failpoints"

// killAt kills the agent of a command at an instant.
func (s *site) killAt(instant string, command testbed.Command) {
	s.Helper()
	require.NoError(s, errors.Join(os.RemoveAll(failpoints), os.Mkdir(failpoints, 0o777), os.Chmod(failpoints, 0o777)))
	require.NoError(s, os.WriteFile(failpoints+"/stop", []byte(instant+" 0"), 0o666))
	verb, err := s.machine.Start(command)
	require.NoError(s, err)
	var pid []byte
	require.Eventually(s, func() bool {
		pid, err = os.ReadFile(failpoints + "/reached")
		return err == nil
	}, time.Minute, time.Millisecond, instant)
	s.root("kill", "-KILL", string(pid))
	require.NotZero(s, verb.Wait().Status, instant)
	require.NoError(s, os.RemoveAll(failpoints))
}

// keepSAN packs the volume group and the datastores into directory.
func (s *site) keepSAN(directory string) {
	s.Helper()
	require.NoError(s, os.MkdirAll(directory, 0o755))
	s.root("sync")
	s.root("tar", "--sparse", "--numeric-owner", "-czf", directory+"/san.tar.gz", "-C", groupDirectory(), ".")
	s.root("tar", "--sparse", "--numeric-owner", "-czf", directory+"/datastores.tar.gz", "-C", filepath.Dir(testbed.DatastorePath(0)), ".")
}

// TestRecordHook keeps a spool with an event of each entrance, and what deliveries, reports and
// comparisons remember.
func TestRecordHook(t *testing.T) {
	programs, _, err := releasePrograms()
	require.NoError(t, err)
	s := startHook(t, sample(""), programs+"/one-migrate-hook", programs+"/one-migrate-hook-commands")
	s.hook(0, "report", fmt.Sprint(parkedVM))
	t.Log(s.hook(0, "deliver"))
	t.Log(s.hook(1, "reconcile"))
	s.hook(0, "cxm", "one-42", "node1", "node2")
	s.hook(0, "rgmanager", "vm:one-42", "started", "(none)", "node2", "node1")
	s.hook(0, "report", "42")
	for _, c := range []testbed.Command{
		{Argv: []string{hookProgram, "alert"}, Env: []string{"CRM_alert_kind=resource", "CRM_alert_rsc=one-42", "CRM_alert_node=node2", "CRM_alert_task=start", "CRM_alert_rc=0"}},
		{Argv: []string{hookProgram, "libvirt", "one-42", "started", "begin", "-"}, Stdin: "<domain><name>one-42</name></domain>"},
	} {
		result, err := s.machine.Run(t.Context(), c)
		require.NoError(t, err)
		require.Zero(t, result.Status, result.Stderr)
	}
	t.Log(s.hook(0, "deliver"), s.hook(1, "status"))
	s.root("tar", "--numeric-owner", "-czf", sample("hook.tar.gz"), "-C", "/", spoolDir[1:], hookState[1:])
	t.Log(s.root("tar", "-tzvf", sample("hook.tar.gz")))
}
