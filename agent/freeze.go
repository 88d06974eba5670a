package agent

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"one-clvm/internal/clock"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/run"
)

// Freeze is how a VM is kept from writing while the snapshots of its disks are taken; "" not at all.
type Freeze string

// The ways: its guest agent flushes and freezes the file systems, or the whole VM stands still.
const (
	FreezeAgent   Freeze = "agent"
	FreezeSuspend Freeze = "suspend"
)

// commands of virsh that freeze and thaw a VM that way.
func (f Freeze) commands() (freeze, thaw string) {
	if f == FreezeSuspend {
		return "suspend", "resume"
	}
	return "domfsfreeze", "domfsthaw"
}

// stillFrozen says what to do about a guest that hangs.
func (f Freeze) stillFrozen(domain string, err error) error {
	_, thaw := f.commands()
	return fmt.Errorf("the guest may be frozen still: on its node, run virsh %s %s: %w", thaw, domain, err)
}

const (
	// freezeTime is how long a VM may be frozen. Snapshots take a second each; what takes longer waits for
	// a lock manager or the SAN, and no guest is to wait with it.
	freezeTime = 30 * time.Second
	thawTime   = 2 * time.Minute // a guest that does not thaw is lost to its users
)

// whileFrozen does something while the VM writes nothing. One that cannot be frozen is backed up as it is:
// better than not at all.
func (c *session) whileFrozen(do func() error) error {
	if c.req.Freeze == "" {
		return do()
	}
	thaw, err := c.freeze()
	if err != nil {
		c.log("warn", "FS_FREEZE failed, so the backup is only crash-consistent, as after a power cut; FS_FREEZE=AGENT requires qemu-guest-agent in the guest: %v", err)
		return do()
	}
	err = do()
	if thawErr := thaw(); thawErr != nil {
		c.log("warn", "%v", thawErr)
	}
	return err
}

const isFrozen = "frozen\n"

// freeze freezes the VM by a process of its own, which thaws it when thaw is called, when this process is no
// more, or after freezeTime.
func (c *session) freeze() (thaw func() error, err error) {
	hold, letGo, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	reports, theirs, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, hold.Close(), letGo.Close())
	}
	domain, ended := fmt.Sprintf("one-%d", c.req.VM), make(chan error, 1)
	go func() {
		_, err := c.Runner.Run(context.Background(), run.Cmd{
			Path: c.Self, Args: []string{"frozen", string(c.req.Freeze), c.Config.Hypervisor, domain}, Stdin: hold, Files: []*os.File{theirs}, Writer: true,
		})
		var failed *run.Error
		if errors.As(err, &failed) && failed.Stderr != "" { // the user needs virsh's error, not this program's command line
			err = errors.New(strings.TrimSpace(failed.Stderr))
		}
		ended <- errors.Join(err, hold.Close(), theirs.Close()) // the process had its own
	}()
	said, _ := bufio.NewReader(reports).ReadString('\n')
	_ = reports.Close() // only read
	failpoint.Hit("backup.frozen")
	if said != isFrozen {
		_ = letGo.Close() // nothing was written
		return nil, cmp.Or(<-ended, io.ErrUnexpectedEOF)
	}
	return func() error {
		var late error
		if len(ended) > 0 {
			late = fmt.Errorf("FS_FREEZE ended after %s, before all snapshots were taken, so the backup is only crash-consistent, as after a power cut", freezeTime)
		}
		_ = letGo.Close() // nothing was written
		err := <-ended
		failpoint.Hit("backup.thawed")
		if err != nil {
			err = c.req.Freeze.stillFrozen(domain, err)
		}
		return errors.Join(late, err)
	}, nil
}

// Frozen is the process that freeze starts. It says on descriptor 3 that the VM is frozen, and thaws it when
// its standard input has ended.
func Frozen(how Freeze, hypervisor, domain string) error {
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM) // of who ends the agent's session
	virsh := func(ctx context.Context, words ...string) (string, error) {
		result, err := run.Exec{}.Run(ctx, run.Cmd{Path: "virsh", Args: append([]string{"-c", hypervisor}, words...)})
		return strings.TrimSpace(string(result.Stdout)), err
	}
	freeze, thaw := how.commands()
	freezing, cancel := context.WithTimeout(context.Background(), freezeTime)
	defer cancel()
	if how == FreezeSuspend {
		if state, err := virsh(freezing, "domstate", domain); err != nil || state != "running" { // who paused it resumes it
			return errors.Join(fmt.Errorf("its state is %q", state), err)
		}
	}
	_, err := virsh(freezing, freeze, domain)
	refused := err != nil && freezing.Err() == nil
	if err == nil {
		_, _ = io.WriteString(os.NewFile(3, "report"), isFrozen) // an agent that is no more has let go, too
		ended := make(chan struct{})
		go func() { _, _ = io.Copy(io.Discard, os.Stdin); close(ended) }()
		select {
		case <-ended:
		case <-freezing.Done():
		}
	}
	thawing, cancel := context.WithTimeout(context.Background(), thawTime)
	defer cancel()
	for {
		_, thawErr := virsh(thawing, thaw, domain)
		switch {
		case thawErr == nil, refused: // a guest without an agent refuses both
			return err
		case clock.Sleep(thawing, time.Second) == nil: // also one that was cut off in between may freeze yet
		case err == nil:
			return thawErr // freeze says what to do
		default:
			return errors.Join(err, how.stillFrozen(domain, thawErr))
		}
	}
}
