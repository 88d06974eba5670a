package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"one-clvm/internal/run"
	"one-clvm/test/lab/profile"
)

// startTimeout is how long the services may take, all together, until the node is given
// up. An emulated machine on a busy host is slow.
const startTimeout = 10 * time.Minute

// startServices starts what the profile needs and returns when all of it works on this
// node, and with the others.
func startServices(ctx context.Context, o options) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if o.profile.Bare {
		return awaitSystemd(ctx)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return startSSH(ctx) })
	group.Go(func() error {
		if err := startDevices(ctx, o.profile); err != nil {
			return err
		}
		switch o.profile.LockManager {
		case profile.LockDLM:
			if err := startDLM(ctx, o.profile); err != nil {
				return err
			}
		case profile.LockSanlock:
			return startSanlock(ctx)
		}
		if o.profile.Pacemaker {
			if err := startPacemaker(ctx, o.profile); err != nil {
				return err
			}
		}
		if !o.profile.StartsLibvirt() {
			return nil
		}
		// Last: what it does at its start would keep the only processor from the others.
		return startLibvirt(ctx)
	})
	return group.Wait()
}

func startSSH(ctx context.Context) error {
	return call(ctx, "/usr/sbin/sshd", "-E", "/var/log/sshd.log")
}

func startDevices(ctx context.Context, p profile.Profile) error {
	if err := call(ctx, installed, "udevd"); err != nil {
		return err
	}
	modules := []string{"dm-mod"}
	switch p.LockManager {
	case profile.LockDLM:
		modules = append(modules, "dlm", "gfs2")
	case profile.LockSanlock:
		modules = append(modules, "softdog")
	}
	if err := call(ctx, "modprobe", append([]string{"-a"}, modules...)...); err != nil {
		return err
	}
	if err := call(ctx, "udevadm", "trigger", "--action=add", "--subsystem-match=block", "--subsystem-match=misc"); err != nil {
		return err
	}
	return call(ctx, "udevadm", "settle")
}

// becomeUdevd goes on as udevd, with the control socket that systemd would give it. The one that udevd 252 makes
// itself asks for the sender's credentials only after accept (udev-ctrl.c): a message that comes between the two is
// taken for a stranger's, and "udevadm settle" fails with "Broken pipe".
func becomeUdevd() error {
	const (
		udevd   = "/lib/systemd/systemd-udevd"
		control = "/run/udev/control"
		passed  = 3 // sd_listen_fds(3)
	)
	socket, err := unix.Socket(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("%s: %w", control, err)
	}
	err = errors.Join(unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_PASSCRED, 1),
		unix.Bind(socket, &unix.SockaddrUnix{Name: control}), unix.Listen(socket, unix.SOMAXCONN))
	if err == nil && socket != passed {
		err = errors.Join(unix.Dup2(socket, passed), unix.Close(socket))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", control, err)
	}
	return unix.Exec(udevd, []string{udevd, "--daemon"}, append(os.Environ(), "LISTEN_FDS=1", fmt.Sprint("LISTEN_PID=", os.Getpid())))
}

// startDLM starts corosync, waits for all members, and only then dlm_controld: one that
// finds a member missing at its start fences it.
func startDLM(ctx context.Context, p profile.Profile) error {
	if err := (mount{"configfs", "/sys/kernel/config", "configfs", ""}).do(); err != nil {
		return err
	}
	if err := call(ctx, "corosync"); err != nil {
		return err
	}
	if err := until(ctx, "all members of the cluster are there", func() bool {
		out, err := output(ctx, "corosync-quorumtool", "-l")
		return err == nil && strings.Count(out, "node") >= p.Nodes
	}); err != nil {
		return err
	}
	if err := until(ctx, "udev made /dev/misc/dlm_plock", func() bool {
		_, err := os.Stat("/dev/misc/dlm_plock")
		return err == nil
	}); err != nil {
		return err
	}
	if err := call(ctx, "dlm_controld"); err != nil {
		return err
	}
	if err := until(ctx, "dlm_controld knows all members", func() bool {
		out, err := output(ctx, "dlm_tool", "status")
		return err == nil && strings.Count(out, " M add") >= p.Nodes
	}); err != nil {
		return err
	}
	return startLVMLockd(ctx, profile.LockDLM)
}

// startSanlock starts the daemons of leases on disk: the watchdog's, sanlock, lvmlockd.
func startSanlock(ctx context.Context) error {
	for _, argv := range [][]string{{"wdmd"}, {"sanlock", "daemon"}} {
		if err := call(ctx, argv[0], argv[1:]...); err != nil {
			return err
		}
	}
	if err := until(ctx, "sanlock answers", func() bool {
		_, err := output(ctx, "sanlock", "client", "status")
		return err == nil
	}); err != nil {
		return err
	}
	return startLVMLockd(ctx, profile.LockSanlock)
}

// startLVMLockd starts lvmlockd with the options that Pacemaker's resource agent uses.
func startLVMLockd(ctx context.Context, manager string) error {
	return call(ctx, "lvmlockd", "--adopt", "1", "-g", manager)
}

// call runs a program that does its work, or goes into the background, and ends.
func call(ctx context.Context, program string, args ...string) error {
	_, err := output(ctx, program, args...)
	return err
}

// output of a program. A file takes it: a daemon in the background would keep a pipe
// open for ever.
func output(ctx context.Context, program string, args ...string) (string, error) {
	file, err := os.CreateTemp("/run/lab", "output")
	if err != nil {
		return "", err
	}
	defer file.Close()           // only read again
	defer os.Remove(file.Name()) // in memory
	_, err = run.Exec{}.Run(ctx, run.Cmd{Path: program, Args: args, Stdout: file, Stderr: file})
	text, readErr := os.ReadFile(file.Name())
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, strings.Join(strings.Fields(string(text)), " "))
	}
	return string(text), readErr
}

// until asks again and again; processes are dear here, so not too often.
func until(ctx context.Context, what string, done func() bool) error {
	for !done() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting until %s: %w", what, errors.Join(ctx.Err(), context.Cause(ctx)))
		case <-time.After(100 * time.Millisecond):
		}
	}
	return nil
}
