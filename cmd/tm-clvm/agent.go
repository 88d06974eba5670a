package main

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"one-clvm/agent"
	"one-clvm/agent/facts"
	"one-clvm/cxmrc"
	"one-clvm/internal/command"
	"one-clvm/internal/run"
	"one-clvm/internal/version"
	"one-clvm/lvm"
	"one-clvm/lvm/filevg"
	"one-clvm/lvm/lvm2"
)

func agentCommand() *cobra.Command {
	return &cobra.Command{
		Use: "agent", Short: "Serves one request on standard input; oned's driver starts it over ssh.",
		RunE: func(c *cobra.Command, _ []string) error { return runAgent(c.Context(), command.StdioOf(c)) },
	}
}

func runAgent(ctx context.Context, io command.Stdio) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	server := &agent.Server{Runner: run.Exec{}, Version: version.String(), Self: self}
	cfg, err := cxmrc.LoadAgent(cxmrc.AgentPath)
	if err != nil {
		return server.Refuse(io.Out, err)
	}
	server.Config = settings(cfg)
	if hook, err := cxmrc.LoadHook(cxmrc.HookPath); err == nil { // else its own programs say what is wrong
		server.Config.SpoolDir = hook.String("SPOOL_DIR")
	}
	server.OpenGroup = func(name string) (lvm.Group, error) { return openGroup(cfg, name) }
	server.Disks = func(ctx context.Context) ([]lvm.PhysicalVolume, error) {
		if !run.Installed("lvm") {
			return nil, nil // this node sees none
		}
		return lvm2.PhysicalVolumes(ctx, run.Exec{}, cfg.List("ALLOWED_VGS"))
	}
	server.Facts = func(ctx context.Context, frontEnd string, peers []string) *facts.Facts {
		return facts.Collector{
			Runner: run.Exec{}, Root: "/", Installed: run.Installed, Version: version.String(), Now: time.Now,
			Groups: cfg.List("ALLOWED_VGS"), HomeBases: cfg.List("HOME_BASE"), Owner: cfg.String("OWNER"), FileVGDir: cfg.String("FILE_VG_DIR"), FrontEnd: frontEnd,
			MigrationURI: cfg.MigrationURI(), Peers: peers, Timeout: time.Duration(cfg.Int("DOCTOR_TIMEOUT")) * time.Second,
		}.Collect(ctx)
	}
	return server.Serve(ctx, io.In, io.Out)
}

// zeroings are the values of WIPE_METHOD.
var zeroings = map[string]lvm.ZeroMode{"auto": lvm.ZeroAuto, "write": lvm.ZeroWrite}

func settings(cfg *cxmrc.Config) agent.Config {
	return agent.Config{
		Groups: cfg.List("ALLOWED_VGS"), Prefix: cfg.String("LV_PREFIX"), HomeBases: cfg.List("HOME_BASE"),
		FSTypes: cfg.List("FSTYPES"), ReadGuestFS: cfg.Bool("READ_GUEST_FS"), SharedDirs: cfg.List("SHARED_DIRS"), Wipe: agent.Wipe(cfg.String("WIPE")), Zeroing: zeroings[cfg.String("WIPE_METHOD")],
		WipeRate: cfg.Size("WIPE_RATE"), WipeJobs: cfg.Int("WIPE_JOBS"), BackupRate: cfg.Size("BACKUP_RATE"), Hypervisor: cfg.String("LIBVIRT_URI"), RunDir: cfg.String("TMP_ROOT"), LockDir: cfg.String("LOCK_DIR"),
		SingleWriter: cfg.Bool("SINGLE_WRITER"), Owner: cfg.String("OWNER"), StallTimeout: agent.StallTimeout, WipeTime: agent.WipeTime,
	}
}

// openGroup opens a file-backed volume group if there is one of that name, else LVM's.
func openGroup(cfg *cxmrc.Config, name string) (lvm.Group, error) {
	dir := filepath.Join(cfg.String("FILE_VG_DIR"), name)
	if _, err := os.Stat(filepath.Join(dir, "metadata.json")); err == nil {
		g, err := filevg.Open(dir)
		return lvm.Traced(g), err
	}
	return lvm2.New(name, run.Exec{}, lvm2.Options{Others: cfg.List("ALLOWED_VGS"), SingleWriter: cfg.Bool("SINGLE_WRITER")}), nil
}
