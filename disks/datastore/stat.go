package datastore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/disks/steps"
	"one-clvm/internal/diskimage"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
)

// countTime is how long stat reads a source whose format does not tell its size: oned gives
// up after 90 seconds.
const countTime = 75 * time.Second

// How often a source is looked at for the size that its format tells: small reads of a
// file, requests to a server.
const (
	readsOfFile    = 1 << 22
	readsOfAddress = 64
)

// described is within how much of a file all formats tell the disk's size; a VHDX does so last.
const described = 4 << 20

// planStat prints how large the image of a source will be, in MiB.
func (d *Driver) planStat(ctx context.Context, c *call) ([]steps.Step, error) {
	if d.Config.IsShared(c.Image.Path) {
		return d.planShared(ctx, c, func(res agent.Result) error {
			_, err := fmt.Fprint(d.Stdout, opennebula.FormatStat(res.Size))
			return err
		})
	}
	if err := c.refuseFiles(); err != nil {
		return nil, err
	}
	return []steps.Step{{What: "look how large " + c.Image.Path + " is", Here: func(ctx context.Context) error {
		size, err := d.sizeOf(ctx, c)
		if err != nil {
			return err
		}
		_, err = fmt.Fprint(d.Stdout, opennebula.FormatStat(size))
		return err
	}}}, nil
}

func (d *Driver) sizeOf(ctx context.Context, c *call) (int64, error) {
	switch scheme(c.Image.Path) {
	case "lvm":
		_, disk, err := d.diskSource(ctx, c)
		if err != nil {
			return 0, err
		}
		return disk.Size << 20, nil
	case "vol":
		image, err := d.imageSource(ctx, c)
		if err != nil {
			return 0, err
		}
		return cxmrc.DiskSize(cxmrc.DiskSizeInput{Disk: image.Size, Template: image.Template["SIZE"], Content: image.Size << 20})
	case "http", "https":
		return c.enlarged(d.sizeOfAddress(ctx, c))
	case "":
		return c.enlarged(d.sizeOfFile(ctx, c))
	}
	return 0, fmt.Errorf("%w: %s:// is nothing that an image on the SAN can be made of", ErrRefused, scheme(c.Image.Path))
}

// errUntold means that the source does not tell how large its disk is.
var errUntold = errors.New("its format does not tell the size of the disk")

// enlarged: SIZE of the image's template makes a disk larger than what was measured, never smaller.
// oned tells it since 7.4; before, it throws it away, and takes what stat says in its place.
func (c *call) enlarged(measured int64, err error) (int64, error) {
	if c.Image.Asked == "" || err != nil && !errors.Is(err, errUntold) {
		return measured, err
	}
	asked, err := lvm.ParseSize(c.Image.Asked)
	if err != nil {
		return 0, fmt.Errorf("SIZE of the image: %w", err)
	}
	return max(measured, asked), nil
}

func (d *Driver) sizeOfFile(ctx context.Context, c *call) (int64, error) {
	file, err := c.openLocal(c.Image.Path)
	if err != nil {
		return 0, err
	}
	defer file.Close() // only read
	info, err := file.Stat()
	if err != nil {
		return 0, err
	}
	return d.measure(ctx, c, file, info.Size(), readsOfFile, func(ctx context.Context, kind tarmode.Compression) (io.ReadCloser, error) {
		return d.decompress(ctx, file, kind)
	})
}

// measure tells a disk's size by the words of its format: raw by the file's, QCOW2 and its like, zstd
// and xz by their own. gzip and bzip2 tell none that can be trusted: what plain gives is
// counted.
func (d *Driver) measure(ctx context.Context, c *call, file io.ReaderAt, size int64, reads int, plain func(context.Context, tarmode.Compression) (io.ReadCloser, error)) (int64, error) {
	kind, err := c.compression(file, "")
	if err != nil {
		return 0, err
	}
	if kind == tarmode.None {
		return c.plainSize(file, size)
	}
	r, err := plain(ctx, kind)
	if err != nil {
		return 0, err
	}
	head := make([]byte, diskimage.HeadSize)
	n, err := io.ReadFull(r, head)
	if err = ignoreEnd(err); err != nil {
		return 0, errors.Join(err, r.Close())
	}
	if diskimage.IsTar(head[:n]) { // what counts is the disk that it is to fill
		disk, err := c.size(c.Image.Asked, 0)
		return disk, errors.Join(err, r.Close())
	}
	if format := diskimage.Sniff(head[:n]); format != "" {
		more, err := io.ReadAll(io.LimitReader(tarmode.Gunzipped(r, func() {}), described))
		if err != nil {
			return 0, errors.Join(err, r.Close())
		}
		raw := slices.Concat(head[:n], more)
		disk, err := format.DiskSize(bytes.NewReader(raw), int64(len(raw)), c.Image.Path)
		return disk, errors.Join(err, r.Close())
	}
	if _, far := file.(*remote); far && kind == tarmode.Zstd { // where each block would be a request
		if known, _, ok := frameSize(file, 0); ok {
			return known, r.Close()
		}
	}
	if known, ok := formatSize(file, size, kind, reads); ok {
		return known, r.Close()
	}
	count, err := counted(tarmode.Gunzipped(r, func() {}), n) // the node says so
	return count, errors.Join(err, r.Close())
}

// plainSize: a disk that begins like an archive counts no less than it is.
func (c *call) plainSize(file io.ReaderAt, size int64) (int64, error) {
	footer := size
	if _, far := file.(*remote); far { // a server without ranges would send all that comes before it
		footer = -1
	}
	format, head, err := diskimage.Detect(file, footer)
	if err == nil && format != "" {
		return format.DiskSize(file, size, c.Image.Path)
	}
	if err != nil || !diskimage.IsTar(head) {
		return size, err
	}
	disk, err := c.size(c.Image.Asked, 0)
	return max(disk, size), err
}

// counted reads to the end, as long as oned waits.
func counted(r io.Reader, already int) (int64, error) {
	deadline := time.Now().Add(countTime)
	total := int64(already)
	for time.Now().Before(deadline) {
		n, err := io.CopyN(io.Discard, r, 16<<20)
		total += n
		if errors.Is(err, io.EOF) {
			return total, nil
		}
		if err != nil {
			return 0, err
		}
	}
	return 0, fmt.Errorf("%w, and reading %d bytes of it took %s: compress the file itself, not a pipe, with zstd or xz, or, since OpenNebula 7.4, give SIZE in the template", errUntold, total, countTime)
}

// sizeOfAddress looks at as little of the file as its format allows.
func (d *Driver) sizeOfAddress(ctx context.Context, c *call) (int64, error) {
	f := d.fetcher(c, c.Image.Path)
	ctx, cancel := context.WithTimeout(ctx, countTime+f.silent)
	defer cancel()
	body, err := f.open(ctx, 0, func() {})
	if err != nil {
		return 0, fmt.Errorf("fetch %s: %w", f.url, err)
	}
	head := make([]byte, diskimage.HeadSize)
	n, err := io.ReadFull(body, head)
	if err = errors.Join(ignoreEnd(err), body.Close()); err != nil {
		return 0, fmt.Errorf("fetch %s: %w", f.url, err)
	}
	if kind := tarmode.Sniff(head[:n]); kind == tarmode.None && f.size < 0 && diskimage.Sniff(head[:n]) == "" {
		if what := diskimage.Misfit(head[:n]); what != "" {
			return 0, fmt.Errorf("%w: %s: %s", ErrRefused, f.url, what)
		}
		return 0, fmt.Errorf("%w, nor does the server of %s: since OpenNebula 7.4, give SIZE in the template", errUntold, f.url)
	}
	return d.measure(ctx, c, &remote{ctx, f, head[:n]}, f.size, readsOfAddress, func(ctx context.Context, kind tarmode.Compression) (io.ReadCloser, error) {
		whole, err := f.open(ctx, 0, func() {})
		if err != nil {
			return nil, err
		}
		plain, err := d.decompressStream(ctx, whole, kind)
		if err != nil {
			return nil, errors.Join(err, whole.Close())
		}
		return &both{plain, whole}, nil
	})
}

func ignoreEnd(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// both is a decompressor with its source, which is closed first: the decompressor waits for
// a read that is under way.
type both struct {
	io.ReadCloser
	source io.Closer
}

// Close closes the source, then what reads it.
func (b *both) Close() error { return errors.Join(b.source.Close(), b.ReadCloser.Close()) }

// remote reads parts of a file at an address.
type remote struct {
	ctx  context.Context
	f    *fetcher
	head []byte
}

// ReadAt asks for the part, unless it is in the beginning that is here already.
func (r *remote) ReadAt(p []byte, off int64) (int, error) {
	if off+int64(len(p)) <= int64(len(r.head)) || off < int64(len(r.head)) && int64(len(r.head)) == r.f.size {
		return bytes.NewReader(r.head).ReadAt(p, off)
	}
	body, err := r.f.open(r.ctx, off, func() {})
	if err != nil {
		return 0, err
	}
	n, err := io.ReadFull(body, p)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = io.EOF
	}
	return n, errors.Join(err, body.Close())
}
