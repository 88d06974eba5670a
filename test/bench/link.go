package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"one-clvm/test/fakeoned"
	"one-clvm/test/testbed"
)

// overLink: CLONE of a raw disk that is compressed on its way as the link has it, against one that travels as
// it is, and of a QCOW2 file against a raw one that is made of it first.
func (b *bench) overLink(ctx context.Context) error {
	raw, err := b.rawImage(ctx, 8)
	if err != nil {
		return err
	}
	image := b.image(150, raw, map[string]string{"MODE": "RAW"})
	converted, extents, err := b.alternate(ctx, b.runs, b.convertedBy(raw, 8), b.cloneAndRemove(image))
	if err != nil {
		return err
	}
	b.report.ratio("extent-vs-qemu-img-8", converted, extents, 0.6, b.zeroing)
	packed := func(packing string) measured {
		return func(ctx context.Context) (time.Duration, error) {
			if err := b.machine.Configure(nodeSettings, map[string]string{"TRANSFER_COMPRESSION": packing}); err != nil {
				return 0, err
			}
			return b.cloneAndRemove(image)(ctx)
		}
	}
	for _, link := range []struct {
		name  string
		limit []string
		bound float64
		runs  int
	}{
		{"deploy-raw-1g", gigabit, 1.8, 2*b.runs + 1},
		{"deploy-raw-10g", unlimited, 0.97, 10*b.runs + 1}, // 3 % are to be told, and two runs differ by 10
	} {
		if err := b.limitLink(ctx, link.limit); err != nil {
			return err
		}
		plain, ours, err := b.alternate(ctx, link.runs, packed("never"), packed("auto"))
		if err != nil {
			return err
		}
		b.report.ratio(link.name, plain, ours, link.bound, b.zeroing)
	}
	return errors.Join(b.qcow2(ctx, raw), b.machine.Configure(nodeSettings, nil))
}

// What tc makes of the link.
var (
	gigabit   = []string{"tbf", "rate", "1gbit", "burst", "1m", "latency", "50ms"}
	unlimited = []string{"noqueue"}
)

func (b *bench) limitLink(ctx context.Context, limit []string) error {
	return b.root(ctx, append([]string{"tc", "qdisc", "replace", "dev", "lo", "root"}, limit...)...)
}

func (b *bench) root(ctx context.Context, argv ...string) error {
	result, err := b.machine.Run(ctx, testbed.Command{Root: true, Argv: argv})
	if err == nil && result.Status != 0 {
		err = fmt.Errorf("%v: %s", argv, result.Stderr)
	}
	return err
}

// qcow2 compares the disks first: a record without the format has the file's own bytes deployed.
func (b *bench) qcow2(ctx context.Context, raw string) error {
	file, converted := raw+".qcow2", raw+".converted"
	if err := b.root(ctx, "qemu-img", "convert", "-c", "-f", "raw", "-O", "qcow2", raw, file); err != nil {
		return err
	}
	image := b.image(152, file, map[string]string{"SIZE": "8G"})
	image.Format = "qcow2"
	b.machine.Oned.Put(fakeoned.Images, image.ID, image.Document())
	_, err := b.clone(ctx, image)
	if err == nil {
		err = errors.Join(b.root(ctx, "qemu-img", "compare", "-f", "raw", "-F", "raw", raw, b.diskPath()), b.remove(ctx))
	}
	if err != nil {
		return err
	}
	first := func(ctx context.Context) (time.Duration, error) {
		if err := dropCaches(); err != nil {
			return 0, err
		}
		begin := time.Now()
		if err := b.root(ctx, "qemu-img", "convert", "-f", "qcow2", "-O", "raw", file, converted); err != nil {
			return 0, err
		}
		took := time.Since(begin)
		cloned, err := b.cloneAndRemove(b.image(151, converted, map[string]string{"MODE": "RAW"}))(ctx)
		return took + cloned, err
	}
	plain, ours, err := b.alternate(ctx, b.runs, first, b.cloneAndRemove(image))
	if err != nil {
		return err
	}
	b.report.ratio("deploy-qcow2", plain, ours, 1.5, b.zeroing)
	return b.root(ctx, "rm", file, converted)
}
