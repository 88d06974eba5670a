package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"one-clvm/internal/command"
	"one-clvm/internal/lazyregexp"
	"one-clvm/internal/run"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

// runMigration runs on the front-end and starts a live migration between kvm hosts. It returns the exit status.
//
// The destination host chooses the driver, because the source host is down when the hook reports a failover. If the
// destination does not choose the cluster driver, the source host chooses again.
func runMigration(ctx context.Context, script string, args []string, stdin []byte, stdio command.Stdio) int {
	remotes := remotesOf(script)
	call, err := opennebula.ParseVMM("migrate_local", replaceDeployID(args))
	if err != nil {
		return reportFailure(remotes, stdio, err)
	}
	stockIsLocal := filepath.Base(script) == "migrate_local" // The administrator had configured that script.
	if choosesClusterDriver(ctx, call.To, stdin) || stockIsLocal && choosesClusterDriver(ctx, call.Host, stdin) {
		return runVerb(ctx, script, "migrate_local", args, stdio)
	}
	if stockIsLocal {
		err = run.Replace(filepath.Join(remotes, "vmm", onedconf.StockDriver, "migrate_local"), args, stdin)
	} else {
		err = migrateOnSource(remotes, call.Host, args, stdin)
	}
	return reportFailure(remotes, stdio, err)
}

// replaceDeployID returns the arguments of a migration without the deploy ID, which can be any domain name for a VM
// of OpenNebula's own driver.
func replaceDeployID(args []string) []string {
	if len(args) == 0 {
		return nil
	}
	return append([]string{"-"}, args[1:]...)
}

// choosesClusterDriver reports whether a host chooses the cluster driver for the VM. It returns false if the host is
// unreachable or does not have one-clvm.
func choosesClusterDriver(ctx context.Context, host string, stdin []byte) bool {
	timeout := "ConnectTimeout=" + strconv.Itoa(int(connectTimeout.Seconds()))
	result, err := run.Exec{}.Run(ctx, run.Cmd{
		Path: "env", Args: []string{"ssh", "-o", "BatchMode=yes", "-o", timeout, "--", host, installed, "choose-driver"},
		Env: os.Environ(), Stdin: bytes.NewReader(stdin), Reads: true,
	})
	return err == nil && strings.HasSuffix("\n"+string(result.Stdout), "\n"+onedconf.ClusterDriver+"\n")
}

// migrateOnSource replaces this process with an SSH session that runs the migrate script on the source host. The
// session has the options that one_vmm_exec uses for that script (ssh_stream.rb).
func migrateOnSource(remotes, source string, args []string, stdin []byte) error {
	document, err := opennebula.ReadDocument(bytes.NewReader(stdin))
	if err != nil {
		return fmt.Errorf("cannot read the action data: %w", err)
	}
	directory, err := readRemoteDirectory(remotes)
	if err != nil {
		return err
	}
	argv := []string{"ssh", "-o", "ForwardAgent=yes", "-o", "ControlMaster=no", "-o", "ControlPath=none", "--", source}
	for _, word := range append([]string{filepath.Join(directory, "vmm", onedconf.RouterDirectory, "migrate")}, args...) {
		argv = append(argv, "'"+strings.ReplaceAll(word, "'", `'\''`)+"'") // for the remote shell
	}
	return run.Replace("/usr/bin/env", argv, append(document, '\n'))
}

var remoteDirectory = lazyregexp.New(`(?m)^SCRIPTS_REMOTE_DIR=(.+)$`)

// readRemoteDirectory returns SCRIPTS_REMOTE_DIR from the copy of its configuration that oned writes for drivers.
func readRemoteDirectory(remotes string) (string, error) {
	text, err := os.ReadFile(filepath.Join(remotes, "../config"))
	if err != nil {
		return "", fmt.Errorf("cannot read SCRIPTS_REMOTE_DIR: %w", err)
	}
	if match := remoteDirectory.FindStringSubmatch(string(text)); match != nil {
		return strings.TrimSpace(match[1]), nil
	}
	return hostRemotes, nil
}
