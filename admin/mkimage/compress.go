package mkimage

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"

	"one-clvm/internal/diskimage"
	"one-clvm/tarmode"
)

// zeroRun is the number of zero bytes in the gzip member or zstd frame that is repeated for empty space.
const zeroRun = 8 << 20

// compressDisk writes a raw disk to a compressed stream. It neither reads nor compresses large empty areas: a stream may
// consist of several members, so compressDisk repeats one member of zeros.
func (j *job) compressDisk(ctx context.Context, raw *os.File, to io.Writer) error {
	disk, err := diskimage.Format("").Open(ctx, raw, j.path)
	if err != nil {
		return err
	}
	c := &diskCompressor{job: j, to: to, zeros: make([]byte, zeroRun)}
	err = disk.Send(ctx, func(off int64, p []byte) error {
		if err := c.skipTo(ctx, off); err != nil {
			return err
		}
		return c.write(p)
	})
	if err == nil {
		err = c.skipTo(ctx, disk.Size)
	}
	return errors.Join(err, c.endMember())
}

// diskCompressor is the state of compressDisk.
type diskCompressor struct {
	job        *job
	to         io.Writer
	member     io.WriteCloser // the member that is being written, or nil
	offset     int64          // in the disk
	zeros      []byte
	zeroMember bytes.Buffer // zeros in compressed form, once they are needed
}

// write adds data to the current member, or starts a member.
func (c *diskCompressor) write(p []byte) (err error) {
	if len(p) == 0 {
		return nil
	}
	if c.member == nil {
		if c.member, err = tarmode.NewCompressor(c.to, c.job.Mode.Compression(), c.job.cfg.Int("COMPRESS_LEVEL")); err != nil {
			return err
		}
	}
	_, err = c.member.Write(p)
	c.advance(int64(len(p)))
	return err
}

// skipTo adds zeros up to an offset of the disk.
func (c *diskCompressor) skipTo(ctx context.Context, offset int64) error {
	for offset-c.offset >= zeroRun {
		err := errors.Join(ctx.Err(), c.endMember())
		if err == nil && c.zeroMember.Len() == 0 {
			err = c.job.packed(&c.zeroMember, func(w io.Writer) error { _, err := w.Write(c.zeros); return err })
		}
		if err == nil {
			_, err = c.to.Write(c.zeroMember.Bytes())
		}
		if err != nil {
			return err
		}
		c.advance(zeroRun)
	}
	return c.write(c.zeros[:offset-c.offset])
}

func (c *diskCompressor) advance(length int64) {
	c.offset += length
	c.job.Progress(c.offset, c.job.result.Size)
}

func (c *diskCompressor) endMember() error {
	member := c.member
	if c.member = nil; member == nil {
		return nil
	}
	return member.Close()
}
