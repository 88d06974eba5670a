//go:build oned

package oned

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/opennebula"
	"one-clvm/test/build"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/lab/labtest"
	"one-clvm/test/lab/profile"
	"one-clvm/test/testbed"
)

// site is an installation of OpenNebula with the suite, from an administrator's chair.
type site struct {
	*testing.T
	labtest.Cluster
	installation
	oned  *opennebula.Client
	whole *testing.T // T is that of a step

	checkout string
}

// oneadminHome is that of the user, wherever OpenNebula is.
const oneadminHome = "/var/lib/one"

// environment of a login.
func (s *site) environment(user, home string) []string {
	path := run.Path
	if s.location != "" {
		path = s.programs + ":" + path
	}
	environment := []string{"HOME=" + home, "USER=" + user, "LOGNAME=" + user, "PATH=" + path, "LC_ALL=C.UTF-8", "NO_COLOR=1", "DEBIAN_FRONTEND=noninteractive",
		"ONE_XMLRPC_TIMEOUT=600"} // of OpenNebula's commands, for a busy machine
	if s.location != "" {
		environment = append(environment, "ONE_LOCATION="+s.location)
	}
	return environment
}

// asOneadmin is a command of the user that oned runs as.
func (s *site) asOneadmin(argv ...string) run.Cmd {
	return run.Cmd{
		Path: "setpriv", Args: append([]string{"--reuid=oneadmin", "--regid=oneadmin", "--init-groups"}, argv...),
		Env: s.environment("oneadmin", oneadminHome), Dir: oneadminHome,
	}
}

// admin types a line as oneadmin on the front-end, and gets what it prints.
func (s *site) admin(line string, words ...any) string {
	s.Helper()
	return s.typed(s.asOneadmin(strings.Fields(fmt.Sprintf(line, words...))...))
}

// root types a line as root on the front-end.
func (s *site) root(line string, words ...any) string {
	s.Helper()
	argv := strings.Fields(fmt.Sprintf(line, words...))
	return s.typed(run.Cmd{Path: argv[0], Args: argv[1:], Env: s.environment("root", testbed.Scratch), Dir: "/"})
}

func (s *site) typed(c run.Cmd) string {
	s.Helper()
	r, err := run.Exec{}.Run(s.Context(), c)
	require.NoError(s, err, "%s", r.Stdout)
	return string(r.Stdout)
}

var allocated = regexp.MustCompile(`(?m)^(?:Image |VM )?ID: (\d+)$`)

// creates is admin of a command that says which ID the new object has.
func (s *site) creates(line string, words ...any) int {
	s.Helper()
	return s.parseID(s.admin(line, words...))
}

// parseID returns the ID in the output of a command that creates an object.
func (s *site) parseID(output string) (id int) {
	s.Helper()
	m := allocated.FindStringSubmatch(output)
	require.NotNil(s, m, output)
	_, err := fmt.Sscan(m[1], &id)
	require.NoError(s, err)
	return id
}

// file writes one in oneadmin's home, as an editor does.
func (s *site) file(name, text string) string {
	s.Helper()
	if !filepath.IsAbs(name) {
		name = filepath.Join(oneadminHome, name)
	}
	require.NoError(s, os.WriteFile(name, []byte(text), 0o644))
	return name
}

// edit changes a file of this machine, where it has to.
func (s *site) edit(path, from, to string) {
	s.Helper()
	text, err := os.ReadFile(path)
	require.NoError(s, err)
	changed := regexp.MustCompile(from).ReplaceAll(text, []byte(to))
	require.NotEqual(s, string(text), string(changed), "%s has no %s", path, from)
	require.NoError(s, os.WriteFile(path, changed, 0o644))
}

// newSite is OpenNebula alone, not started.
func newSite(t *testing.T, nodes labtest.Cluster) *site {
	t.Helper()
	i, err := findInstallation()
	require.NoError(t, err)
	t.Logf("OpenNebula %s, %s", i.version, i.etc)
	checkout, err := build.Repository()
	require.NoError(t, err)
	s := &site{T: t, whole: t, checkout: checkout, Cluster: nodes, installation: i}
	t.Cleanup(s.keepLogs)
	return s
}

// start brings up the nodes and the front-end, up to where an administrator makes VMs.
func start(t *testing.T) *site {
	t.Helper()
	s := newSite(t, labtest.StartBusy(t, profile.Hosts))
	s.step("the suite on the nodes", s.installNodes)
	s.step("ssh between all", s.knowEachOther)
	s.step("the suite on the front-end", func() {
		s.installFrontEnd("frontend")
		s.slowDownProbes()
	})
	s.step("oned starts", s.startOned)
	return s
}

// keepLogs puts what the front-end knows beside what the nodes know.
func (s *site) keepLogs() {
	if !s.whole.Failed() {
		return
	}
	to := filepath.Join(os.Getenv(labtest.FailuresVariable), s.whole.Name(), "frontend-"+time.Now().UTC().Format("20060102T150405"))
	require.NoError(s.whole, os.MkdirAll(to, 0o755))
	logs, err := filepath.Glob(s.variable + "/*.log")
	require.NoError(s.whole, err)
	_, err = run.Exec{}.Run(context.Background(), run.Cmd{Path: "cp", Args: append([]string{"-a", "-t", to, "/var/log", s.etc, s.variable + "/vms"}, logs...)})
	s.whole.Logf("what the front-end knows is in %s (%v)", to, err)
}

// step is a part of the test, with its time. What follows builds on it.
func (s *site) step(name string, do func()) {
	s.Helper()
	labtest.Part(&s.T, name, do)
}

// installFrontEnd installs the named parts of one-clvm ("frontend", "node") on this machine and configures oned.
func (s *site) installFrontEnd(what ...string) {
	s.installOneCLVM(what...)
	s.tuneOned()
}

// installFiles installs or upgrades the files of the named parts of one-clvm on this machine.
func (s *site) installFiles(what ...string) {
	if s.location == "" {
		install := []string{"-i"}
		for _, name := range append(what, "common") {
			debs, err := filepath.Glob(packages + "/one-clvm-" + name + "_*.deb")
			require.NoError(s, err)
			install = append(install, debs...)
		}
		s.root("dpkg %s", strings.Join(install, " "))
	} else {
		s.typed(run.Cmd{Path: "make", Args: []string{"-C", s.checkout, "install", "WHAT=" + strings.Join(what, " "), "ONE_LOCATION=" + s.location}, Env: os.Environ()})
	}
}

// installOneCLVM installs the named parts of one-clvm on this machine and runs "tm-clvm setup frontend".
func (s *site) installOneCLVM(what ...string) {
	s.installFiles(what...)
	settings := "VG_NAME=\"" + cluster.Group + "\"\n"
	if s.location != "" {
		state := s.variable + "/one-clvm"
		s.root("install -d -o oneadmin -g oneadmin %s", state)
		settings += "STATE_DIR=\"" + state + "\"\n"
	}
	s.edit(s.variable+"/remotes/etc/tm/clvm/cxmrc", `\z`, settings)
	s.root("tm-clvm setup frontend --yes")
}

// tuneOned adapts OpenNebula's configuration to a busy machine without KVM or Internet access.
func (s *site) tuneOned() {
	s.edit(s.etc+"/oned.conf", `(MONITORING_INTERVAL_DATASTORE\s*=) 300`, "${1} 30") // an image needs to know of free space
	s.edit(s.etc+"/oned.conf", `(-m http),[^"]*`, "${1}")                            // the other markets are in the Internet
	s.edit(s.etc+"/defaultrc", `\z`, "PRIORITY=0\n")                                 // at 19 drivers get nothing beside the nodes' emulators
	if s.version.AtLeast(5, 12, 0) {
		s.edit(s.etc+"/monitord.conf", `(STATE_VM\s*=) 5`, "${1} 20")                    // emulated nodes would do nothing else
		s.edit(s.etc+"/monitord.conf", `#(MONITORING_INTERVAL_HOST\s*=) 180`, "${1} 60") // their first probes may take too long
	}
	if s.version.AtLeast(5, 12, 0) && !s.version.AtLeast(6, 10, 0) { // its driver wants a library, or oned does not start
		s.edit(s.etc+"/monitord.conf", `(?s)IM_MAD = \[[^\]]*"vcenter"[^\]]*\]`, "")
	}
	// There is no KVM below the lab, which /usr/bin/kvm, the default of older releases, wants.
	s.edit(s.etc+"/vmm_exec/vmm_exec_kvm.conf", `\z`, "EMULATOR = /usr/bin/qemu-kvm-one\n")
	s.emulateDomains()
}

// slowDownProbes adapts the monitoring to emulated nodes, on which each of OpenNebula's probes takes several seconds.
// With the default periods, the probes would use a node's whole CPU.
func (s *site) slowDownProbes() {
	if !s.version.AtLeast(5, 12, 0) {
		return
	}
	conf := s.etc + "/monitord.conf"
	s.edit(conf, `(?m)^(\s*(?:SYSTEM_HOST|MONITOR_HOST|MONITOR_VM|EXEC_VM)\s*=) \d+`, "${1} 86400")
	s.edit(conf, `(?m)^(\s*STATE_VM\s*=) \d+`, "${1} 120")
	s.edit(conf, `(?m)^(MONITORING_INTERVAL_HOST\s*=) \d+`, "${1} 600")
	s.edit(conf, `-w 90\b`, "-w 900") // the timeout for the first run of all probes
	// The probe for the recovery snapshots of the TM "ssh" has a fixed period of a minute. No test uses these snapshots.
	s.root("rm -f %s/remotes/im/kvm-probes.d/vm/snapshot/recovery.rb", s.variable)
}

// enableDummyMonitoring configures the IM_MAD dummy, which runs no probes on its hosts.
func (s *site) enableDummyMonitoring() {
	s.edit(s.etc+"/monitord.conf", `\z`, `IM_MAD = [ NAME = "dummy", EXECUTABLE = "one_im_sh", ARGUMENTS = "-r 3 -t 15 -w 90 dummy", THREADS = 0 ]`+"\n")
}

var kvmDomainType = regexp.MustCompile(`(?s)(VM_MAD = \[[^\]]*?NAME\s*=\s*"(?:kvm|rhcs)"[^\]]*?TYPE\s*=\s*)"kvm"`)

// emulateDomains makes the drivers kvm and rhcs in oned.conf create domains of the type qemu. It is idempotent.
func (s *site) emulateDomains() {
	s.Helper()
	text, err := os.ReadFile(s.etc + "/oned.conf")
	require.NoError(s, err)
	s.file(s.etc+"/oned.conf", kvmDomainType.ReplaceAllString(string(text), `${1}"qemu"`))
}

// startOned starts it with data of its own.
func (s *site) startOned() {
	for _, of := range []string{"one.db", "one.db-journal", ".one", "vms", "datastores"} {
		require.NoError(s, os.RemoveAll(filepath.Join(s.variable, of)))
	}
	s.root("install -d -o oneadmin -g oneadmin %s/datastores %s/vms %s/.one /run/one /run/lock/one", s.variable, s.variable, oneadminHome)
	s.file(".one/one_auth", "oneadmin:opennebula\n")
	s.runOned()
}

const onedPIDFile = "/run/one/oned.pid"

// restartOned stops oned and starts it again with the same database.
func (s *site) restartOned() {
	s.root("start-stop-daemon --stop --pidfile %s --user oneadmin --remove-pidfile --retry TERM/120", onedPIDFile)
	s.runOned()
}

// runOned starts oned and waits until its API answers.
func (s *site) runOned() {
	c := s.asOneadmin("start-stop-daemon", "--start", "--make-pidfile", "--pidfile", onedPIDFile, "--chdir", oneadminHome, "--exec", s.programs+"/oned", "--", "-f")
	c.Env = append(c.Env, "LC_ALL=C", "PATH=/usr/lib/one/sh/override:"+run.Path) // as its unit has them
	ended := s.daemon(c)
	var err error
	s.oned, err = opennebula.NewClient(opennebula.Config{AuthFile: oneadminHome + "/.one/one_auth"})
	require.NoError(s, err)
	s.await("oned answers", 5*time.Minute, func() bool {
		select {
		case err := <-ended:
			_, log := s.logs(0)
			text, readErr := os.ReadFile(log)
			require.NoError(s, errors.Join(errors.New("oned has ended"), err, readErr), "%s", text)
		default:
		}
		_, err := s.oned.Hosts(s.Context())
		return err == nil
	})
}

// daemon runs a program until the test has ended; its error tells that it has before.
func (s *site) daemon(c run.Cmd) <-chan error {
	c.DiesWithCaller = true
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		_, err := run.Exec{}.Run(ctx, c)
		ended <- err
		close(ended)
	}()
	s.whole.Cleanup(func() {
		stop()
		for range ended { // killed
		}
	})
	return ended
}

// await asks again and again until it is so.
func (s *site) await(what string, timeout time.Duration, done func() bool) {
	s.Helper()
	for deadline := time.Now().Add(timeout); !done(); time.Sleep(500 * time.Millisecond) {
		require.True(s, time.Now().Before(deadline), what)
	}
}
