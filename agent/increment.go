package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"one-clvm/internal/beneath"
	"one-clvm/internal/clock"
	"one-clvm/internal/digests"
	"one-clvm/internal/diskimage"
	"one-clvm/internal/failpoint"
	"one-clvm/lvm"
)

// Increment is one of a chain in a backup image: what has changed since the one before it. Number 0 has all.
type Increment struct {
	Number int `json:"number"`
	// Image is the one with the chain; of a new chain it is not known yet, only the newest that the VM has.
	// NoImage where there is none.
	Image  int `json:"image"`
	Newest int `json:"newest"`
}

// NoImage stands for a backup image that there is not.
const NoImage = digests.None

// digestsDir is where the home keeps, of each disk, the digests of its blocks in the last increment, in
// disk.N.I of increment I. They survive the node, as the home does. oned tells at the next backup whether the
// last one was a success: until then those of the one before it stay, too.
const digestsDir = "digests"

// incrementName is that of a disk's file in an increment, and of its digests.
func incrementName(disk, increment int) string { return fmt.Sprintf("disk.%d.%d", disk, increment) }

// openDigests opens that directory, without what no later increment can refer to.
func (c *session) openDigests(home *home) (*beneath.Dir, error) {
	if err := home.dir.Mkdir(digestsDir, 0o700, home.uid, home.gid); err != nil {
		return nil, fmt.Errorf("home of VM %d: %w", c.req.VM, err)
	}
	dir, err := home.dir.OpenDir(digestsDir)
	if err != nil {
		return nil, fmt.Errorf("home of VM %d: %w", c.req.VM, err)
	}
	isOlder := func(name string) bool {
		return !strings.HasSuffix(name, fmt.Sprintf(".%d", c.req.Increment.Number-1))
	}
	names, err := dir.Names()
	for _, name := range names {
		if err == nil && isOlder(name) {
			err = dir.Remove(name)
			failpoint.Hit("digests.removed")
		}
	}
	if err != nil {
		err = fmt.Errorf("home of VM %d: %w", c.req.VM, err)
	} else {
		err = c.refuseOtherDisks(slices.DeleteFunc(names, isOlder))
	}
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// refuseOtherDisks: all increments of a chain have the same disks. One that joins late could not be restored. Where
// one is missing, OpenNebula's datastores fail half-way when they join increments (KEEP_LAST), and then none can be
// restored. Up to OpenNebula 7.2 a chain goes on when a disk is detached, or BACKUP_VOLATILE changes. last are the
// names of the last increment's digests: none if they are lost, and all disks are whole in this one.
func (c *session) refuseOtherDisks(last []string) error {
	if len(last) == 0 {
		return nil
	}
	const instead = "begin anew (onevm backup %d --reset)"
	for _, disk := range c.req.Disks {
		i := slices.Index(last, incrementName(disk, c.req.Increment.Number-1))
		if i < 0 {
			return fmt.Errorf("disk %d is not in the increments before, and could not be restored from this one: "+instead, disk, c.req.VM)
		}
		last = slices.Delete(last, i, i+1)
	}
	if len(last) > 0 {
		return fmt.Errorf("the increments before have a disk that is not backed up any more (%s), and could not be joined with this one (KEEP_LAST): "+instead, last[0], c.req.VM)
	}
	return nil
}

// lastDigests are those of a disk in the increment before the request's; nil if they are not known.
func (c *session) lastDigests(dir *beneath.Dir, disk int) (*digests.Table, func(), error) {
	number := c.req.Increment.Number - 1
	file, size, err := dir.OpenFile(incrementName(disk, number))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, func() {}, nil
	}
	if err != nil {
		return nil, nil, err
	}
	done := func() { _ = file.Close() } // only read
	table, err := digests.Open(file, size)
	if err == nil && table.IsOf(int64(c.req.Increment.Image), int64(number)) {
		return table, done, nil
	}
	done()
	if err != nil && !errors.Is(err, digests.ErrDamaged) {
		return nil, nil, err
	}
	return nil, func() {}, nil
}

// writeIncrement puts what of a disk is not as it was in the increment before into a QCOW2 file, and the
// digests of the whole disk into tables. Where those of before are not known, the increment has all of it.
func (c *session) writeIncrement(ctx context.Context, home *home, tables *beneath.Dir, from, to *os.File, disk int, v lvm.Volume) (written int64, err error) {
	old, done, err := c.lastDigests(tables, disk)
	if err != nil {
		return 0, err
	}
	defer done()
	chain := c.req.Increment
	all := old == nil && chain.Number > 0
	if all {
		c.log("warn", "increment %d contains all of disk %d, because the digests of the previous backup (%s/%s in the VM directory) are missing, damaged or belong to another backup; the backup is complete and no action is needed",
			chain.Number, disk, digestsDir, incrementName(disk, chain.Number-1))
	}
	pace, image := clock.NewPace(c.Config.BackupRate), diskimage.NewQCOW2Writer(to, v.Size)
	scan := func(table *os.File) error {
		now := digests.NewWriter(table, digests.Header{Size: v.Size, Image: int64(chain.Image), Newest: int64(chain.Newest), Increment: int64(chain.Number)})
		err := digests.Scan(ctx, from, v.Size, func(off int64, block []byte, d digests.Digest) (err error) {
			var was, zero digests.Digest // below the first increment all is zero
			if old != nil {
				was, err = old.Next()
			}
			switch {
			case err != nil:
			case d == was && !all:
			case d == zero:
				err = image.Zero(off)
			default:
				_, err = image.WriteAt(block, off)
				written += int64(len(block))
			}
			now.Add(d)
			c.progress(off)
			return errors.Join(err, pace.Wait(ctx, off))
		})
		if err == nil {
			err = errors.Join(image.Close(), now.Close())
		}
		return err
	}
	err = tables.CreateFile(incrementName(disk, chain.Number), 0o600, home.uid, home.gid, scan)
	failpoint.Hit("digests.written")
	return written, err
}
