package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/dustin/go-humanize"

	"one-clvm/internal/beneath"
	"one-clvm/internal/blockdev"
	"one-clvm/internal/clock"
	"one-clvm/internal/diskimage"
	"one-clvm/internal/failpoint"
	"one-clvm/lvm"
	"one-clvm/tarmode"
)

// What oned's backup drivers find in a VM's home: a directory with a file for each disk, disk.N.I of
// increment I, the state of the VM's TPM, and the VM's document.
const (
	backupDir      = "backup"
	backupDocument = "vm.xml"
	maxDocument    = 16 << 20 // bytes
)

// backup puts the content of disks into files. A disk in use is read from a temporary
// snapshot, and is not held up by more than that.
// A crash leaves the directory, and perhaps snapshots: the next backup, endBackup, and
// the removal of the home clear them away.
func (c *session) backup(ctx context.Context, g lvm.Group) (res Result, err error) {
	document, err := io.ReadAll(io.LimitReader(c.payload, maxDocument+1))
	if err != nil {
		return res, err
	}
	if len(document) > maxDocument {
		return res, fmt.Errorf("%w: the VM's document has more than %d bytes", ErrProtocol, maxDocument)
	}
	if err := c.endBackup(ctx, g); err != nil {
		return res, err
	}
	res, err = c.writeBackup(ctx, g, document)
	if err != nil {
		return Result{}, errors.Join(err, c.endBackup(context.WithoutCancel(ctx), g))
	}
	return res, c.removeTemporary(context.WithoutCancel(ctx), g)
}

func (c *session) writeBackup(ctx context.Context, g lvm.Group, document []byte) (res Result, err error) {
	home, err := c.openHome(true)
	if err != nil {
		return res, err
	}
	defer home.close()
	if err := home.dir.Mkdir(backupDir, 0o755, home.uid, home.gid); err != nil {
		return res, fmt.Errorf("home of VM %d: %w", c.req.VM, err)
	}
	failpoint.Hit("backup.made")
	dir, err := home.dir.OpenDir(backupDir)
	if err != nil {
		return res, err
	}
	defer dir.Close() // only lookups went through it
	var tables *beneath.Dir
	if c.req.Increment != nil {
		if tables, err = c.openDigests(home); err != nil {
			return res, err
		}
		defer tables.Close() // only lookups went through it
	}
	sources, err := c.backupSources(ctx, g)
	if err != nil {
		return res, err
	}
	if err := c.backupTPM(home, dir); err != nil {
		return res, err
	}
	if err := c.readIdle(ctx, g, sources, func() error { return c.backupDisks(ctx, g, home, dir, tables, sources, &res) }); err != nil {
		return res, err
	}
	return res, dir.WriteFile(backupDocument, document, 0o640, home.uid, home.gid)
}

// backupDisks copies the sources, which are in the order of the request's disks, into files in dir.
func (c *session) backupDisks(ctx context.Context, g lvm.Group, home *home, dir, tables *beneath.Dir, sources []lvm.Volume, res *Result) error {
	for i, v := range sources {
		err := c.whileOn(ctx, g, v, func(v lvm.Volume) error {
			return c.readTemporary(ctx, g, v, func(v lvm.Volume) error { return c.backupDisk(ctx, home, dir, tables, c.req.Disks[i], v, res) })
		})
		if err != nil {
			return err
		}
		failpoint.Hit("backup.copied")
	}
	return nil
}

// backupSources are what the disks are read from: themselves, or snapshots, all taken before the first one
// is read, while the guest stands still if that is asked for.
func (c *session) backupSources(ctx context.Context, g lvm.Group) ([]lvm.Volume, error) {
	disks, err := c.disks(ctx, g)
	if err != nil {
		return nil, err
	}
	var sources []lvm.Volume
	for _, number := range c.req.Disks {
		i := slices.IndexFunc(disks, func(v lvm.Volume) bool { return v.Tags.Has(lvm.KeyTag(lvm.TagDisk, number)) })
		if i < 0 {
			return nil, &lvm.Error{Op: "backup", Group: g.Name(), Volume: lvm.DiskName(c.Config.Prefix, c.req.VM, number).String(), Err: lvm.ErrNotFound}
		}
		if err := errors.Join(c.finishExtend(ctx, g, disks[i]), c.refuseBackup(disks[i])); err != nil {
			return nil, err
		}
		sources = append(sources, disks[i])
	}
	if !slices.ContainsFunc(sources, c.mayBeWritten) {
		return sources, nil // whileOn sees to those that are off
	}
	if err := c.roomForSnapshots(ctx, g, sources); err != nil {
		return nil, err
	}
	return sources, c.whileFrozen(func() error {
		for i, v := range sources {
			if !c.mayBeWritten(v) {
				continue
			}
			if sources[i], err = c.takeTemporary(ctx, g, v, c.req.Disks[i], tagBackup); err != nil {
				return err
			}
			failpoint.Hit("livebackup.snapshot")
		}
		return nil
	})
}

// mayBeWritten reports whether a disk must be backed up from a snapshot. While the cluster restarts a VM, the disks
// are active before QEMU opens them.
func (c *session) mayBeWritten(disk lvm.Volume) bool { return disk.Open || c.req.Live }

// refuseBackup of a disk that no snapshot can be taken of.
func (c *session) refuseBackup(disk lvm.Volume) error {
	switch {
	case disk.Mode == lvm.Shared:
		return stillShared("backup", disk)
	case !c.mayBeWritten(disk):
		return nil
	case disk.Mode == lvm.Off:
		// Activating the disk would block the VM's restart. Without a lock manager, another node may be writing to it.
		return &lvm.Error{Op: "backup", Group: disk.Group, Volume: disk.Name, Err: fmt.Errorf("VM %d is not running on this node, probably because the cluster is restarting or has moved the VM; repeat the backup when OpenNebula shows the VM's current host", c.req.VM)}
	}
	return refuseClone(disk, "backup", fmt.Sprintf("no snapshot can be taken of it while VM %d runs: back it up powered off", c.req.VM))
}

// roomForSnapshots has the group hold the snapshots of those disks that are in use, or refuses the backup
// before it begins: what is in quarantine is not wiped while the guest stands still.
func (c *session) roomForSnapshots(ctx context.Context, g lvm.Group, disks []lvm.Volume) error {
	var needed int64
	for _, v := range disks {
		if c.mayBeWritten(v) {
			needed += c.snapshotRequest(v, "", nil).Space
		}
	}
	_, err := c.withRoom(ctx, g, needed, func() (none lvm.Volume, err error) {
		info, err := g.Info(ctx)
		if err == nil && needed > info.Free {
			err = fmt.Errorf("the snapshots need %s, and %s of that are missing in volume group %s: %w: grow it, or give snapshots less (SNAPSHOT_SPACE)",
				humanize.IBytes(uint64(needed)), humanize.IBytes(uint64(needed-info.Free)), g.Name(), lvm.ErrNoSpace)
		}
		return none, err
	})
	return err
}

func (c *session) backupDisk(ctx context.Context, home *home, dir, tables *beneath.Dir, number int, v lvm.Volume, res *Result) error {
	disk, err := blockdev.Open(v.Path)
	if err != nil {
		return fmt.Errorf("read volume %s: %w", v.Name, err)
	}
	defer disk.Close() // only read
	increment, copyTo := 0, func(f *os.File) (int64, error) { return c.copyWhole(ctx, disk, f, v) }
	if i := c.req.Increment; i != nil {
		increment, copyTo = i.Number, func(f *os.File) (int64, error) { return c.writeIncrement(ctx, home, tables, disk, f, number, v) }
	}
	write := func(f *os.File) error {
		written, err := copyTo(f)
		res.Content += written
		return err
	}
	err = c.step("copy "+v.Name, func() error {
		return dir.CreateFile(incrementName(number, increment), 0o640, home.uid, home.gid, write)
	})
	if err != nil {
		return fmt.Errorf("backup of volume %s: %w", v.Name, err)
	}
	return nil
}

// copyWhole puts a disk into a QCOW2 file, as OpenNebula's own drivers do: of a raw one restic, which knows no holes,
// would count, fetch and unpack all zeros. Besides, who reads a backup goes by its first bytes, which must never be a
// guest's.
func (c *session) copyWhole(ctx context.Context, disk, f *os.File, v lvm.Volume) (written int64, err error) {
	source := &reader{ctx: ctx, r: io.LimitReader(disk, v.Size), progress: c.progress, pace: clock.NewPace(c.Config.BackupRate)}
	image := diskimage.NewQCOW2Writer(f, v.Size)
	size, written, err := tarmode.CopySparse(ctx, source, image, v.Size, nil)
	if err == nil && size < v.Size {
		err = fmt.Errorf("it ends at byte %d of %d", size, v.Size)
	}
	if err != nil {
		return written, err
	}
	return written, image.Close()
}

// endBackup removes what a backup has left in the home and in the group. What is not there
// is fine.
func (c *session) endBackup(ctx context.Context, g lvm.Group) error {
	if err := c.removeTemporary(ctx, g); err != nil {
		return err
	}
	return c.inHome(func(home *home) error {
		if err := home.dir.RemoveAll(backupDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("home of VM %d: %w", c.req.VM, err)
		}
		failpoint.Hit("unbackup.removed")
		return nil
	})
}

// unbackup ends a backup. If the request asks for it, unbackup also removes the digests of the VM's disks.
func (c *session) unbackup(ctx context.Context, g lvm.Group) error {
	if err := c.endBackup(ctx, g); err != nil || !c.req.Remove {
		return err
	}
	return c.inHome(func(home *home) error {
		if err := home.dir.RemoveAll(digestsDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove the backup digests of VM %d: %w", c.req.VM, err)
		}
		failpoint.Hit("digests.removed")
		return nil
	})
}
