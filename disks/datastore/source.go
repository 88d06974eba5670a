package datastore

import (
	"context"
	"crypto/md5" // what markets tell of their images; so is SHA-1
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"one-clvm/cxmrc"
	"one-clvm/internal/clock"
	"one-clvm/internal/diskimage"
	"one-clvm/lvm"
	"one-clvm/tarmode"
)

// scheme of a PATH that is no file: lvm, vol, http, … ; "" for a file.
func scheme(path string) string {
	name, _, found := strings.Cut(path, "://")
	if !found || strings.HasPrefix(path, "/") {
		return ""
	}
	return name
}

// openSource opens what an image is to be made of as a local file: the user's own, or a
// nameless one that an address was fetched into, whole and with the right checksum.
func (d *Driver) openSource(ctx context.Context, c *call) (*os.File, error) {
	path := c.Image.Path
	switch scheme(path) {
	case "":
		file, err := c.openLocal(path)
		if err != nil {
			return nil, err
		}
		if err := c.verify(file); err != nil {
			return nil, errors.Join(err, file.Close())
		}
		return file, nil
	case "http", "https":
		return d.Filled(func(file *os.File) error { return d.fetch(ctx, c, file) })
	}
	return nil, fmt.Errorf("%w: %s:// is nothing that an image on the SAN can be made of: use a path, http, https, lvm://VM/DISK or vol://IMAGE", ErrRefused, scheme(path))
}

func (d *Driver) fetcher(c *call, path string) *fetcher {
	second := func(name string) time.Duration { return time.Duration(c.cfg.Int(name)) * time.Second }
	return newFetcher(path, second("CONNECT_TIMEOUT"), second("STALL_TIMEOUT"))
}

func (d *Driver) fetch(ctx context.Context, c *call, to *os.File) error {
	sums, err := c.checksums()
	if err != nil {
		return err
	}
	limit, err := c.bandwidth()
	if err != nil {
		return err
	}
	most, err := c.most()
	if err != nil {
		return err
	}
	w := limited(ctx, io.MultiWriter(sums.writers(&bounded{to, most, c.reportTooLarge(fmt.Sprintf("the download has more than %d MiB", most>>20))})...), limit)
	n, err := d.fetcher(c, c.Image.Path).copy(ctx, w)
	if err != nil {
		return err
	}
	d.Report.Info("%d bytes of %s are here", n, c.Image.Path)
	return sums.compare()
}

// checksum is one that the image's record tells.
type checksum struct {
	name, want string
	sum        hash.Hash
}

type checksums []checksum

// ErrChecksum says that it is not the file that the image's record means.
var ErrChecksum = errors.New("wrong checksum")

func (c *call) checksums() (checksums, error) {
	var out checksums
	for _, kind := range []checksum{{"MD5", "", md5.New()}, {"SHA1", "", sha1.New()}, {"SHA256", "", sha256.New()}} {
		kind.want = strings.ToLower(strings.TrimSpace(c.Image.Template[kind.name]))
		if kind.want == "" {
			continue
		}
		if text, err := hex.DecodeString(kind.want); err != nil || len(text) != kind.sum.Size() {
			return nil, fmt.Errorf("%w: %s of the image is %q, which is none", ErrChecksum, kind.name, kind.want)
		}
		out = append(out, kind)
	}
	return out, nil
}

func (s checksums) writers(first ...io.Writer) []io.Writer {
	for _, sum := range s {
		first = append(first, sum.sum)
	}
	return first
}

func (s checksums) compare() error {
	for _, sum := range s {
		if got := hex.EncodeToString(sum.sum.Sum(nil)); got != sum.want {
			return fmt.Errorf("%w: %s is %s, the image's record says %s", ErrChecksum, sum.name, got, sum.want)
		}
	}
	return nil
}

// verify reads a file for the checksums that its record tells, if any.
func (c *call) verify(file *os.File) error {
	sums, err := c.checksums()
	if err != nil || len(sums) == 0 {
		return err
	}
	if _, err := io.Copy(io.MultiWriter(sums.writers()...), file); err != nil {
		return fmt.Errorf("image file: %w", err)
	}
	_, err = file.Seek(0, io.SeekStart)
	return errors.Join(sums.compare(), err)
}

// spare is what a file may have beside the content of its disk: tables, headers.
const spare = 64 << 20

// most is how many bytes a file may have that is kept on the front-end while an image is
// made: something more than the disk that oned was told of, so that no source fills
// TMP_ROOT.
func (c *call) most() (int64, error) {
	size, err := c.copiedSize(0)
	return size + size/8 + spare, err
}

// isApp reports whether the image is exported from a marketplace. oned then records the app's SIZE and does not call stat.
func (c *call) isApp() bool { return c.Image.Template["FROM_APP"] != "" }

// reportTooLarge returns the error for a source that exceeds c.most. evidence states the size of the source.
func (c *call) reportTooLarge(evidence string) error {
	evidence += fmt.Sprintf(", but OpenNebula has recorded %d MiB; ", c.Image.Size)
	if c.isApp() {
		return diskimage.NewError(tarmode.ErrTooLarge, "the SIZE of the marketplace app is too small", c.Image.Path,
			evidence+`have the app's SIZE corrected, or import the URL with "oneimage create --path"`)
	}
	return diskimage.NewError(tarmode.ErrTooLarge, "the source is larger than the image", c.Image.Path, evidence+"give SIZE in the template")
}

// copiedSize returns the size in bytes of the volume for a disk of least bytes: the largest of least, oned's size and SIZE
// in the template. DEFAULT_LV_SIZE applies only if both least and oned's size are 0.
func (c *call) copiedSize(least int64) (size int64, err error) {
	if size = least; least == 0 || c.Image.Size != 0 {
		if size, err = c.size("", least); err != nil {
			return 0, err
		}
	}
	if c.Image.Template["SIZE"] == "" {
		return size, nil
	}
	return c.size(c.Image.Template["SIZE"], size)
}

// size is that of the disk that becomes of the image: SIZE of a template, or else what oned knows; at
// least so many bytes.
func (c *call) size(template string, least int64) (int64, error) {
	return cxmrc.DiskSize(cxmrc.DiskSizeInput{Disk: c.Image.Size, Template: template, Default: c.cfg.Size("DEFAULT_LV_SIZE"), Content: least})
}

// bounded is a writer that takes no more than so many bytes.
type bounded struct {
	io.Writer
	left int64
	full error // the result of a write beyond the limit
}

func (b *bounded) Write(p []byte) (int, error) {
	if int64(len(p)) > b.left {
		return 0, b.full
	}
	b.left -= int64(len(p))
	return b.Writer.Write(p)
}

// bandwidth is LIMIT_TRANSFER_BW of the datastore in bytes a second; 0 is no limit. A
// number without a unit is bytes, as the stock drivers have it.
func (c *call) bandwidth() (int64, error) {
	text := strings.TrimSpace(c.Datastore.Template["LIMIT_TRANSFER_BW"])
	if text == "" || text == "-" || text == "0" {
		return 0, nil
	}
	if strings.Trim(text, "0123456789") == "" {
		text += "b"
	}
	n, err := lvm.ParseSize(text)
	if err != nil {
		return 0, fmt.Errorf("LIMIT_TRANSFER_BW of %s: %w", c.Datastore.Origin(), err)
	}
	return n, nil
}

// limited writes to w no more than so many bytes a second, 0 as many as it takes.
func limited(ctx context.Context, w io.Writer, limit int64) io.Writer {
	if limit <= 0 {
		return w
	}
	return &limitedWriter{ctx: ctx, w: w, step: int(max(limit/10, 1)), pace: clock.NewPace(limit)}
}

type limitedWriter struct {
	ctx  context.Context
	w    io.Writer
	step int // bytes of a tenth of a second
	pace *clock.Pace
	n    int64
}

func (l *limitedWriter) Write(p []byte) (written int, err error) {
	for part := range slices.Chunk(p, l.step) {
		n, err := l.w.Write(part)
		written, l.n = written+n, l.n+int64(n)
		if err == nil {
			err = l.pace.Wait(l.ctx, l.n)
		}
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
