package datastore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/disks/steps"
	"one-clvm/internal/diskimage"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
	"one-clvm/tarmode/imagestream"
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

// maxHeader is how many bytes of a stream are read to find the size of its disk. A VHDX may specify the size after its
// block allocation table.
const maxHeader = 64 << 20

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
	return d.measure(ctx, c, file, info.Size(), readsOfFile, func() (io.ReadCloser, error) { return readFromStart(file), nil })
}

// measure returns the size in bytes of the disk in a file of size bytes. open returns the file as a stream, which is
// needed only for a compressed file or an archive.
func (d *Driver) measure(ctx context.Context, c *call, file io.ReaderAt, size int64, reads int, open func() (io.ReadCloser, error)) (int64, error) {
	_, head, err := diskimage.Detect(file, -1)
	if err != nil {
		return 0, err
	}
	if !diskimage.IsTar(head) && (c.keepsCompression() || tarmode.Sniff(head) == tarmode.None) {
		return c.plainSize(file, size)
	}
	source, err := open()
	if err != nil {
		return 0, err
	}
	content, err := d.openContent(ctx, c, source, imagestream.Options{KeepCompression: c.keepsCompression()})
	if err != nil {
		return 0, err
	}
	disk, err := c.measureContent(content, file, size, reads)
	return disk, errors.Join(err, content.Close())
}

// measureContent returns the size in bytes of the disk in the content of a file. It counts the bytes of a raw disk only
// if the file does not state their number, or if the disk may be a fixed VHD whose footer would add a MiB.
func (c *call) measureContent(content *imagestream.Stream, file io.ReaderAt, size int64, reads int) (int64, error) {
	switch format := diskimage.Sniff(content.Head); {
	case !content.IsWrapped():
		return c.plainSize(file, size)
	case diskimage.IsTar(content.Head): // the size of the disk that the archive is unpacked to
		return c.size(c.Image.Asked, 0)
	case format != "":
		return format.DiskSize(&headerReader{stream: content}, -1, content.Name)
	}
	stated, ok := findStatedSize(content, file, size, reads)
	if ok && !dependsOnFooter(stated) {
		return stated, nil
	}
	// The name is checked by cp, because oned does not pass the template, which may specify a raw disk, to stat.
	count, err := counted(diskimage.TrimVHDFooter(content, content.Name, false))
	if ok && errors.Is(err, errUntold) {
		return stated, nil
	}
	return count, err
}

// findStatedSize returns the size of the content in bytes if an OVA, or an xz or zstd file, states it.
func findStatedSize(content *imagestream.Stream, file io.ReaderAt, size int64, reads int) (int64, bool) {
	if content.InOVA {
		return content.Size, content.Size >= 0
	}
	if _, far := file.(*remote); far && content.Compression == tarmode.Zstd { // each block would cost a request
		if stated, _, ok := frameSize(file, 0); ok {
			return stated, true
		}
	}
	return formatSize(file, size, content.Compression, reads)
}

// dependsOnFooter reports whether content of size bytes takes one MiB less without the footer of a VHD.
func dependsOnFooter(size int64) bool {
	return size > 1<<20 && (size-1)%(1<<20) < diskimage.VHDFooterSize
}

// headerReader provides random access to the first maxHeader bytes of a stream. It reads no further than necessary.
type headerReader struct {
	stream io.Reader
	read   bytes.Buffer
}

// ReadAt implements io.ReaderAt.
func (h *headerReader) ReadAt(p []byte, off int64) (int, error) {
	end := off + int64(len(p))
	if end > maxHeader {
		return 0, fmt.Errorf("%w within the first %d MiB: unpack the file, or, since OpenNebula 7.4, give SIZE in the template", errUntold, maxHeader>>20)
	}
	if _, err := h.read.ReadFrom(io.LimitReader(h.stream, end-int64(h.read.Len()))); err != nil {
		return 0, err
	}
	return bytes.NewReader(h.read.Bytes()).ReadAt(p, off)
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
func counted(r io.Reader) (int64, error) {
	deadline := time.Now().Add(countTime)
	total := int64(0)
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
	if kind := tarmode.Sniff(head[:n]); kind == tarmode.None && f.size < 0 && diskimage.Sniff(head[:n]) == "" && !diskimage.IsOVA(head[:n]) {
		if what := diskimage.Misfit(head[:n]); what != "" {
			return 0, fmt.Errorf("%w: %s: %s", ErrRefused, f.url, what)
		}
		return 0, fmt.Errorf("%w, nor does the server of %s: since OpenNebula 7.4, give SIZE in the template", errUntold, f.url)
	}
	return d.measure(ctx, c, &remote{ctx, f, head[:n]}, f.size, readsOfAddress, func() (io.ReadCloser, error) { return f.open(ctx, 0, func() {}) })
}

func ignoreEnd(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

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
