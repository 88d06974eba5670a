package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"one-clvm/cxmrc"
	"one-clvm/internal/command"
	"one-clvm/internal/filelock"
	"one-clvm/internal/progress"
	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/lvm/lvm2"
)

// pvmoveCommand returns the command that evacuates a physical volume of a shared VG. Root runs it on each node in turn.
func pvmoveCommand() *cobra.Command {
	return &cobra.Command{
		Use: "pvmove VG DISK", Args: cobra.ExactArgs(2),
		Short: "Moves the volumes of this node, and those that are off, to the other disks of their volume group. VMs run on.",
		RunE: func(c *cobra.Command, words []string) error {
			return evacuatePV(c.Context(), words[0], words[1], command.StdioOf(c))
		},
	}
}

func evacuatePV(ctx context.Context, group, disk string, io command.Stdio) error {
	cfg, err := cxmrc.LoadAgent(cxmrc.AgentPath)
	if err != nil {
		return err
	}
	node, err := os.Hostname()
	if err != nil {
		return err
	}
	// The VG's tag excludes only other nodes. This lock excludes other processes on this node.
	lock, err := lockPvmove(cfg.String("LOCK_DIR"), group)
	if err != nil {
		return err
	}
	defer lock.Close() // releases the lock
	g := lvm2.New(group, run.Exec{}, lvm2.Options{Others: cfg.List("ALLOWED_VGS")})
	g.OnWait(func(reason string) { fmt.Fprintln(io.Err, "waiting: "+reason) })
	var meter *progress.Meter
	err = g.EvacuatePV(ctx, disk, node, func(volume string, done, size int64) {
		if meter == nil {
			meter = progress.Start(io.Err, volume, size, func(line string) { fmt.Fprintln(io.Err, line) })
		}
		meter.Set(done, size)
		if done == size {
			meter.Stop()
			meter = nil
			fmt.Fprintf(io.Out, "%s has moved\n", volume)
		}
	})
	if meter != nil {
		meter.Stop()
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(io.Out, "%s is empty. To take it out, and keep nobody's data on it:\n  vgreduce %s %s &&\n  pvremove %s &&\n  blkdiscard --zeroout %s\nIf the playbook made the group: name a disk that stays as one_clvm_disk in its inventory.\n", disk, group, disk, disk, disk)
	return nil
}

func lockPvmove(dir, group string) (*os.File, error) {
	err := lvm.ValidateGroupName(group)
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return nil, err
	}
	lock, err := filelock.Try(filepath.Join(dir, "pvmove-"+group+".lock"))
	if errors.Is(err, filelock.ErrHeld) {
		err = fmt.Errorf("this node is already moving volumes of %s; repeat the command when that move has ended: %w", group, err)
	}
	return lock, err
}
