package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/internal/command"
	"one-clvm/internal/run"
)

// connectTimeout limits the time to open an SSH connection to a node.
const connectTimeout = 10 * time.Second

// peerArgv returns a function that builds the command with which a node starts the privileged end of another node.
func peerArgv(cfg *cxmrc.Config) func(host string) []string {
	return func(host string) []string {
		return agent.Remote(host, "ssh", cfg.MigrationSSHOptions(), connectTimeout, installed).Argv
	}
}

// runPeer replaces this process with the program that another node requested over SSH. It returns only if the
// request is refused or the program cannot be started. runPeer is the forced command of MIGRATION_KEY, so that the
// key gives access to a live migration's programs and not to a shell.
func runPeer(_ context.Context, _ []string, io command.Stdio) int {
	fmt.Fprintln(io.Err, "vmm-rhcs peer:", execPeerRequest(os.Getenv("SSH_ORIGINAL_COMMAND")))
	return 1
}

// execPeerRequest replaces this process with the program for request, or returns an error.
func execPeerRequest(request string) error {
	cfg, err := cxmrc.LoadAgent(cxmrc.AgentPath)
	if err != nil {
		return err
	}
	argv, err := resolvePeerRequest(request, cfg.String("LIBVIRT_URI"), run.Installed)
	if err != nil {
		return err
	}
	path, err := run.LookPath(argv[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("start %s: %w", path, unix.Exec(path, argv, os.Environ()))
}

// libvirtSocket is the socket of libvirt before 6.9, which has no virt-ssh-helper.
const libvirtSocket = "/var/run/libvirt/libvirt-sock"

// resolvePeerRequest returns the argument vector for the command line that an SSH client requested. The request only
// selects one of three fixed commands; no part of the request is executed.
func resolvePeerRequest(request, libvirtURI string, isInstalled func(program string) bool) ([]string, error) {
	for _, program := range []string{tmClvm, installed} {
		if argv := []string{"sudo", "-n", program, "agent"}; request == strings.Join(argv, " ") {
			return argv, nil
		}
	}
	// libvirt's client sends a shell script whose text depends on the release.
	if !strings.Contains(request, "virt-ssh-helper") && !strings.Contains(request, "libvirt-sock") {
		return nil, fmt.Errorf("refused %.100q: this key allows only live migration; log in with another key", request)
	}
	if isInstalled("virt-ssh-helper") {
		return []string{"virt-ssh-helper", libvirtURI}, nil
	}
	return []string{"nc", "-U", libvirtSocket}, nil
}
