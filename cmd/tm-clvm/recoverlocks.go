package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"one-clvm/internal/run"
	"one-clvm/lvm/lvm2"
)

// recoverLocksCommand returns the command that systemd runs before and after each start of lvmlockd.
func recoverLocksCommand() *cobra.Command {
	var prepare bool
	c := &cobra.Command{
		Use: "recover-locks", Args: cobra.NoArgs,
		Short: "Recovers this node's LVM locks after a restart of lvmlockd. VMs keep running.",
		Long: `Run this command as root on the node. Active logical volumes keep their locks. The locks of inactive logical volumes and of interrupted LVM commands are released.

The exit status is 0 if no orphan lock remains, and 1 otherwise.`,
		Example: `Restart a crashed lvmlockd without systemd:
  tm-clvm recover-locks --prepare
  lvmlockd --adopt 1 -g dlm
  tm-clvm recover-locks
`,
		RunE: func(c *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errors.New("cannot recover locks: only root can query the lock managers; run this command as root")
			}
			if prepare {
				return lvm2.PrepareLockRecovery(c.Context(), run.Exec{})
			}
			recovered, err := lvm2.RecoverLocks(c.Context(), run.Exec{})
			for _, vg := range recovered {
				fmt.Fprintf(c.OutOrStdout(), "%s: the lockspace is started and has no orphan locks\n", vg)
			}
			if err == nil && len(recovered) == 0 {
				fmt.Fprintln(c.OutOrStdout(), "nothing to do: neither dlm nor sanlock has the lockspace of a volume group on this node")
			}
			return err
		},
	}
	c.Flags().BoolVar(&prepare, "prepare", false, "before lvmlockd starts, remove the adopt file that would hang lvmlockd 2.03.25 and later")
	return c
}
