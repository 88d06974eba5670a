package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"one-clvm/cxmrc"
	"one-clvm/test/debian"
	"one-clvm/test/fakeoned"
	"one-clvm/test/testbed"
)

// fanned is how many VMs get a disk of one image file.
const fanned = 20

// stateDir has the sockets by which ssh shares connections.
var stateDir = cxmrc.Defaults(cxmrc.Driver).String("STATE_DIR")

// fanOut: CLONE of one image file for many VMs, with each of them sent by the front-end, against the cached
// image that the first one leaves on the SAN; one after the other, and four at a time. What the disk takes for the
// data alone is the limit of both. Over a link as most front-ends have it, that is the limit of the first way.
func (b *bench) fanOut(ctx context.Context) error {
	raw, err := b.rawImage(ctx, 8)
	if err != nil {
		return err
	}
	image := b.image(160, raw, map[string]string{"MODE": "RAW"})
	series := func(share, atOnce int) measured {
		return func(ctx context.Context) (time.Duration, error) {
			if err := b.machine.Configure(nodeSettings, map[string]string{"CACHE_SPACE": strconv.Itoa(share)}); err != nil {
				return 0, err
			}
			return b.deployMany(ctx, image, atOnce)
		}
	}
	for _, c := range []struct {
		name   string
		atOnce int
	}{{"fan-out", 1}, {"fan-out-4", 4}} {
		sent, copied, err := b.alternate(ctx, b.runs, series(0, c.atOnce), series(50, c.atOnce))
		if err != nil {
			return err
		}
		b.report.ratio(c.name, sent, copied, 2.5, b.zeroing)
		written, err := median(ctx, b.runs, func(ctx context.Context) (time.Duration, error) { return b.writeMany(ctx, c.atOnce) })
		if err != nil {
			return err
		}
		b.report.ratio("limit-"+c.name, written, copied, 0, b.zeroing)
	}
	if err := b.limitLink(ctx, gigabit); err != nil {
		return err
	}
	sent, copied, err := b.alternate(ctx, b.fullRuns, series(0, 4), series(50, 4))
	if err != nil {
		return err
	}
	b.report.ratio("fan-out-1g", sent, copied, 2.5, b.zeroing)
	return errors.Join(b.limitLink(ctx, unlimited), b.machine.Configure(nodeSettings, nil))
}

// deployMany has all VMs there before the first one gets its disk, as onetemplate instantiate --multiple does.
func (b *bench) deployMany(ctx context.Context, image fakeoned.Image, atOnce int) (time.Duration, error) {
	first := b.vm + 1
	for range fanned {
		b.newVM(fakeoned.CloneDisk(0, image, 0))
		image.VMs = append(image.VMs, b.vm)
	}
	b.machine.Oned.Put(fakeoned.Images, image.ID, image.Document())
	took, err := b.forMany(ctx, first, atOnce, func(ctx context.Context, vm int) (testbed.Result, error) {
		return b.machine.RunAsOneadmin(ctx, testbed.Verb("clone"), "frontend:"+image.Source, targetOf(vm), strconv.Itoa(vm), strconv.Itoa(fakeoned.ImageDS))
	})
	if err != nil {
		return 0, err
	}
	return took, b.root(ctx, program, "reap", testbed.Group, "--cached")
}

// writeMany has as much written onto volumes that are there, by nodes that need not read it from the disk, over a
// shared connection.
func (b *bench) writeMany(ctx context.Context, atOnce int) (time.Duration, error) {
	first := b.vm + 1
	for range fanned {
		if err := b.empty(ctx, "", 8*gib); err != nil {
			return 0, err
		}
	}
	return b.forMany(ctx, first, atOnce, func(ctx context.Context, vm int) (testbed.Result, error) {
		return b.machine.RunAsOneadmin(ctx, "/usr/bin/ssh", "-o", "ControlMaster=auto", "-o", "ControlPersist=60", "-S", stateDir+"/dd", node, "sudo -n /usr/bin/dd if="+debian.Prepared()+" of="+diskOf(vm)+" bs=4M oflag=direct conv=fdatasync")
	})
}

// forMany measures what gives the VMs from first on their disks, from cold caches, and removes these.
func (b *bench) forMany(ctx context.Context, first, atOnce int, fill func(ctx context.Context, vm int) (testbed.Result, error)) (time.Duration, error) {
	if err := dropCaches(); err != nil {
		return 0, err
	}
	begin := time.Now()
	fills, filling := errgroup.WithContext(ctx)
	fills.SetLimit(atOnce)
	for vm := first; vm <= b.vm; vm++ {
		fills.Go(func() error {
			result, err := fill(filling, vm)
			if err == nil && result.Status != 0 {
				err = fmt.Errorf("VM %d: exit status %d\n%s", vm, result.Status, result.Stderr)
			}
			return err
		})
	}
	if err := fills.Wait(); err != nil {
		return 0, err
	}
	took := time.Since(begin)
	for vm := first; vm <= b.vm; vm++ {
		if _, err := b.verb(ctx, "delete", filepath.Dir(targetOf(vm)), strconv.Itoa(vm), strconv.Itoa(fakeoned.SystemDS)); err != nil {
			return 0, err
		}
	}
	return took, b.logOut(ctx)
}

// logOut ends the shared connections: no series begins with that of the last one.
func (b *bench) logOut(ctx context.Context) error {
	entries, err := os.ReadDir(stateDir)
	if errors.Is(err, fs.ErrNotExist) { // the first shared connection makes it
		return nil
	}
	for _, entry := range entries {
		if entry.Type() == fs.ModeSocket {
			_, exitErr := b.machine.RunAsOneadmin(ctx, "/usr/bin/ssh", "-S", filepath.Join(stateDir, entry.Name()), "-O", "exit", node) // it may have ended by itself
			err = errors.Join(err, exitErr)
		}
	}
	return err
}
