package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"one-clvm/internal/run"
)

// maskedUnits do nothing that a test needs, and delay the boot of an emulated node.
var maskedUnits = []string{
	// These units rebuild caches that the installation of the packages has already built.
	"ldconfig.service", "systemd-hwdb-update.service", "systemd-journal-catalog-update.service",
	// The image does not contain the modules for these units.
	"systemd-binfmt.service", "proc-sys-fs-binfmt_misc.automount", "nfs-blkmap.service",
	// Nobody logs in on a console, and periodic maintenance would compete with the test.
	"getty.target", "e2scrub_reap.service", "apt-daily.timer", "apt-daily-upgrade.timer", "dpkg-db-backup.timer",
	"e2scrub_all.timer", "fstrim.timer", "logrotate.timer", "xfs_scrub_all.timer", "systemd-tmpfiles-clean.timer",
}

// settle writes below newRoot what Debian's installer would, and has systemd serve the lab.
func settle(o options) error {
	for path, text := range map[string]string{
		"/etc/hostname":           o.name() + "\n",
		"/etc/machine-id":         fmt.Sprintf("%032x\n", o.node),
		"/etc/network/interfaces": fmt.Sprintf(interfaces, o.node),
	} {
		if err := putFile(newRoot+path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	for _, unit := range maskedUnits {
		if err := os.Symlink("/dev/null", filepath.Join(newRoot, "etc/systemd/system", unit)); err != nil {
			return err
		}
	}
	const wants = newRoot + "/etc/systemd/system/multi-user.target.wants"
	return errors.Join(
		os.MkdirAll(wants, 0o755),
		os.Symlink("../lab.service", filepath.Join(wants, "lab.service")),
		giveHome(newRoot),
	)
}

// plugIn puts the power switch where fence agents are, at each start: whoever has pulled a node's
// cables has taken it away.
func plugIn() error {
	err := os.Symlink(installed, filepath.Join(newRoot, "usr/sbin", fenceName))
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	return err
}

// interfaces are those of startNetwork.
const interfaces = `auto lo eth0 eth1
iface lo inet loopback
iface eth0 inet static
	address 10.0.2.15/24
iface eth1 inet static
	address 10.77.0.%d/24
`

// awaitSystemd waits until it has started all that is to be started. What fails there is the
// administrator's business.
func awaitSystemd(ctx context.Context) error {
	r, err := run.Exec{}.Run(ctx, run.Cmd{Path: "systemctl", Args: []string{"is-system-running", "--wait"}})
	if state := strings.TrimSpace(string(r.Stdout)); state != "running" && state != "degraded" {
		return fmt.Errorf("systemd is %q: %w", state, err)
	}
	return nil
}
