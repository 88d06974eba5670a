//go:build oned

package oned

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/cxmrc"
	"one-clvm/internal/run"
	"one-clvm/test/guest"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/testbed"
	"one-clvm/test/transcript"
)

// This file plays the reader of docs/example.md, who types the commands and pulls the cables.

// ansibleVariable names a directory with another ansible-playbook than the distribution's.
const ansibleVariable = "ONE_CLVM_ANSIBLE"

// oneDeployConfig has the settings of one-deploy's ansible.cfg that affect another playbook. The last line keeps
// Ansible's temporary files inside the test's namespaces.
const oneDeployConfig = `[ssh_connection]
pipelining = true
[privilege_escalation]
become = true
[defaults]
collections_path = ./ansible_collections/
gathering = explicit
any_errors_fatal = true
timeout = 120
remote_tmp = /var/tmp/ansible-$USER
`

// slowNodeSettings are the timeouts that emulated CPUs need.
const slowNodeSettings = "CONNECT_TIMEOUT=120\nSTART_TIMEOUT=600\nSHUTDOWN_TIMEOUT=120\nSETTLE_TIMEOUT=120\n"

// failoverTime limits the wait until oned has noticed that a node is off, and has recorded the new host of its VM.
const failoverTime = 3 * stateTime

// prepareReader creates the files that the reader would download or build. Their guest is a boot sector, because the
// nodes are already emulated.
func (s *site) prepareReader() {
	require.True(s, run.Installed("ansible-playbook"), "ansible-playbook is missing: install the package ansible-core")
	s.file(packages+"/ansible.cfg", oneDeployConfig)
	s.root("mkdir -p %s/remotes/etc/tm/clvm /srv/root/etc", oneadminHome)
	s.file("remotes/etc/tm/clvm/cxmrc", slowNodeSettings)
	raw := s.file("/var/tmp/debian-13.raw", string(guest.Disk())+string(make([]byte, 64<<20)))
	s.root("qemu-img convert -c -f raw -O qcow2 %s /var/tmp/debian-13.qcow2", raw)
	s.file("/srv/root/vmlinuz", string(guest.Kernel()))
	s.file("/srv/root/initrd.img", "not used by this kernel\n")
}

// deployFromQCOW2 imports the reader's image, and starts the VM "web" from that image on a node.
func (s *site) deployFromQCOW2(web *vm, n *cluster.Node) {
	s.hasRoom("images")
	s.ready(s.creates("oneimage create --datastore images --name guest --prefix hd --path /var/tmp/debian-13.qcow2"))
	web.id = s.creates("onevm create --hold %s", s.file("web.txt", "NAME = web\nCPU = 0.1\nMEMORY = 32\nDISK = [ IMAGE = guest ]\n"))
	s.admin("onevm deploy web %s %s", n.Name, san)
	web.begins(n)
}

// follow runs a command of the page, compares its output with the page, and returns the output. A command that shows
// the state of an object is repeated until the object has that state.
func (s *site) follow(c transcript.Command) string {
	s.Helper()
	if name, content, ok := c.File(); ok {
		const ipmi = "fence_ipmilan, lanplus: 1, ip: …, username: …, password: …"
		s.file(filepath.Join(workingDirectory(c), name), strings.ReplaceAll(content, ipmi, "fence_lab"))
		return content
	}
	if strings.HasPrefix(c.Line, "tm-clvm doctor") {
		s.extendDoctorTimeout()
		s.synchronizeClocks()
	}
	repeats := strings.HasPrefix(c.Line, "onevm show ") || strings.HasPrefix(c.Line, "oneimage show ")
	for deadline := time.Now().Add(failoverTime); ; time.Sleep(5 * time.Second) {
		output, err := s.typeCommand(c)
		var failed *run.Error
		if c.ShowsFindings() && errors.As(err, &failed) && failed.Status == 1 {
			err = nil
		}
		require.NoError(s, err, output)
		err = c.Compare(output)
		if err == nil || !repeats || strings.Contains(output, "_FAILURE") || time.Now().After(deadline) {
			require.NoError(s, err)
			return output
		}
	}
}

func workingDirectory(c transcript.Command) string {
	if c.Root {
		return packages
	}
	return oneadminHome
}

// extendDoctorTimeout gives emulated CPUs the time to run all programs that doctor starts at once.
func (s *site) extendDoctorTimeout() {
	for _, n := range s.Nodes {
		s.Output(s.T, n, "sed", "-i", "s/^#DOCTOR_TIMEOUT=.*/DOCTOR_TIMEOUT=100/", cxmrc.AgentPath)
	}
}

// synchronizeClocks does the work of chrony. The nodes have no time server, and their clocks lag on a busy machine.
func (s *site) synchronizeClocks() {
	for _, n := range s.Nodes {
		s.Output(s.T, n, "date", "--set", time.Now().UTC().Format(time.RFC3339Nano))
	}
}

// typeCommand runs a command in a shell on the command's machine, and returns its standard output and error.
func (s *site) typeCommand(c transcript.Command) (string, error) {
	script := "exec 2>&1\n" + strings.ReplaceAll(c.Line, "VERSION", "1.0.0")
	if c.Host != frontEnd {
		n, err := s.Node(c.Host)
		require.NoError(s, err)
		r, err := n.Run(s.Context(), run.Cmd{Path: "sh", Args: []string{"-c", script}, Env: []string{"NO_COLOR=1"}})
		return string(r.Stdout), err
	}
	cmd := s.asOneadmin("sh", "-c", script)
	if c.Root {
		cmd = run.Cmd{Path: "sh", Args: []string{"-c", script}, Dir: workingDirectory(c), Env: s.rootEnvironmentForAnsible()}
	}
	if arguments, ok := strings.CutPrefix(c.Line, "tm-clvm doctor drill network "); ok {
		n, err := s.Node(strings.Fields(arguments)[0])
		require.NoError(s, err)
		return s.runDrill(cmd, n)
	}
	r, err := run.Exec{}.Run(s.Context(), cmd)
	return string(r.Stdout), err
}

// rootEnvironmentForAnsible returns root's environment for a run beside one-deploy's ansible.cfg, as install.md
// describes it. The verbosity makes Ansible print the warnings of the programs that it runs.
func (s *site) rootEnvironmentForAnsible() []string {
	environment := append(s.environment("root", testbed.Scratch), "SYSTEMD_OFFLINE=1", "ANSIBLE_VERBOSITY=1",
		"ANSIBLE_COLLECTIONS_PATH=/usr/share/ansible/collections", "ANSIBLE_LOG_PATH=/var/log/ansible.log")
	if directory := os.Getenv(ansibleVariable); directory != "" {
		environment = append(environment, "PATH="+directory+":"+run.Path)
	}
	return environment
}

// inventory is the file that the reader writes. sanDirectory is the system datastore that the playbook creates.
const (
	inventory    = packages + "/inventory.yml"
	sanDirectory = oneadminHome + "/datastores/101"
)

// runPlaybook runs a playbook of the collection, which must succeed, and returns its output.
func (s *site) runPlaybook(name string, options ...string) string {
	s.Helper()
	line := "ansible-playbook -i " + inventory + " one_clvm.san." + name + " " + strings.Join(options, " ")
	return s.follow(transcript.Command{Host: frontEnd, Root: true, Line: line})
}

// runDrill runs the network drill. When the drill asks, runDrill disconnects the node and presses Enter.
func (s *site) runDrill(cmd run.Cmd, n *cluster.Node) (string, error) {
	ctx, cancel := context.WithTimeout(s.Context(), failoverTime)
	defer cancel()
	keyboard, keys, err := os.Pipe()
	require.NoError(s, err)
	defer keyboard.Close()
	terminal := &promptWatcher{prompt: "Press Enter when it is done.", onPrompt: sync.OnceFunc(func() {
		// Without its cables, the node cannot reach the other node's power switch either.
		_, err := n.Output(ctx, "rm", "/usr/sbin/fence_lab")
		assert.NoError(s, errors.Join(err, n.Cut(ctx, cluster.Private)))
		_, err = io.WriteString(keys, "\n")
		assert.NoError(s, err)
	})}
	cmd.Stdin, cmd.Stdout = keyboard, terminal
	_, err = run.Exec{}.Run(ctx, cmd)
	return terminal.output.String(), errors.Join(err, keys.Close())
}

// promptWatcher collects output, and calls onPrompt whenever the output contains the prompt.
type promptWatcher struct {
	prompt   string
	onPrompt func()
	output   bytes.Buffer
}

func (w *promptWatcher) Write(p []byte) (int, error) {
	w.output.Write(p)
	if strings.Contains(w.output.String(), w.prompt) {
		w.onPrompt()
	}
	return len(p), nil
}
