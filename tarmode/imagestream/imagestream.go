// Package imagestream removes the compression and the OVA around a file that a user imports.
package imagestream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"

	"one-clvm/internal/diskimage"
	"one-clvm/internal/run"
	"one-clvm/internal/xz"
	"one-clvm/tarmode"
)

// Options specify how Open treats a file.
type Options struct {
	// Name is the user's path or URL. It appears in the errors.
	Name string
	// Runner runs xz.
	Runner run.Runner
	// KeepCompression leaves a compressed file as it is.
	KeepCompression bool
	// KeepOVA leaves an OVA as it is.
	KeepOVA bool
	// Warn is called if other data follows a gzip stream. It may be nil.
	Warn func(message string)
}

// Stream reads the content of a file. Its errors about the content begin with the cause and name the file.
type Stream struct {
	io.Reader
	// Head holds the first diskimage.ProbeSize bytes of the content, which Read also returns.
	Head []byte
	// Name names the content in errors. For an OVA, it includes the name of the disk file.
	Name string
	// Compression is the compression of the file itself.
	Compression tarmode.Compression
	// InOVA is true if the content is the disk file of an OVA.
	InOVA bool
	// Size is the size of the content in bytes if an OVA specifies it, and -1 otherwise.
	Size int64

	source        io.Closer
	decompressors []io.Closer
}

// Open reads the beginning of a file and returns its content. It decompresses the file, takes the only disk file out of
// an OVA, and decompresses that disk file. The stream owns source: Open closes source if it fails.
func Open(ctx context.Context, source io.ReadCloser, o Options) (*Stream, error) {
	s := &Stream{Name: o.Name, Compression: tarmode.None, Size: -1, source: source}
	if err := s.unwrap(ctx, source, o); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Stream) unwrap(ctx context.Context, source io.Reader, o Options) error {
	err := s.setContent(source)
	if err == nil && !o.KeepCompression {
		s.Compression = tarmode.Sniff(s.Head)
		err = s.decompress(ctx, o)
	}
	if err != nil || o.KeepOVA || !diskimage.IsOVA(s.Head) {
		return err
	}
	disk, err := diskimage.OpenOVA(s.Reader, s.Name)
	if err != nil {
		return err
	}
	s.InOVA, s.Name, s.Size = true, disk.Member+" in "+s.Name, disk.Size
	if err := s.setContent(disk); err != nil {
		return err
	}
	return s.decompress(ctx, o)
}

// setContent makes r the content of the stream and reads Head.
func (s *Stream) setContent(r io.Reader) (err error) {
	s.Head, err = io.ReadAll(io.LimitReader(r, diskimage.ProbeSize))
	s.Reader = bytes.NewReader(s.Head)
	if len(s.Head) == diskimage.ProbeSize {
		s.Reader = io.MultiReader(s.Reader, r)
	}
	return err
}

// decompress replaces compressed content by the plain content.
func (s *Stream) decompress(ctx context.Context, o Options) (err error) {
	kind, input := tarmode.Sniff(s.Head), &errorRecorder{r: s.Reader}
	var plain io.ReadCloser
	switch kind {
	case tarmode.None:
		return nil
	case tarmode.Xz:
		plain = xz.NewReader(ctx, o.Runner, input)
	default:
		if plain, err = tarmode.NewDecompressor(input, kind); err != nil {
			return err
		}
	}
	s.decompressors, s.Size = append(s.decompressors, plain), -1
	content := tarmode.Gunzipped(plain, func() {
		if o.Warn != nil {
			o.Warn("behind the compressed disk there is something else, which is left out")
		}
	})
	return s.setContent(&errorExplainer{ctx: ctx, plain: content, input: input, kind: kind, name: s.Name})
}

// IsWrapped reports whether the content differs from the file.
func (s *Stream) IsWrapped() bool { return s.InOVA || s.Compression != tarmode.None }

// Close closes the source and ends the decompression. It closes the source first, because a decompressor waits for a
// read that is in progress.
func (s *Stream) Close() error {
	err := s.source.Close()
	for _, decompressor := range slices.Backward(s.decompressors) {
		err = errors.Join(err, decompressor.Close())
	}
	return err
}

// errorRecorder keeps the error of a decompressor's input, which the decompressor reads in another goroutine.
type errorRecorder struct {
	r   io.Reader
	err atomic.Pointer[error]
}

func (e *errorRecorder) Read(p []byte) (int, error) {
	n, err := e.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		failure := err
		e.err.Store(&failure)
	}
	return n, err
}

// errorExplainer rewrites the errors of a decompressor for the user.
type errorExplainer struct {
	ctx   context.Context
	plain io.Reader
	input *errorRecorder
	kind  tarmode.Compression
	name  string
}

func (e *errorExplainer) Read(p []byte) (int, error) {
	n, err := e.plain.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = e.explain(err)
	}
	return n, err
}

func (e *errorExplainer) explain(err error) error {
	if failure := e.input.err.Load(); failure != nil {
		return *failure
	}
	if cause := context.Cause(e.ctx); cause != nil {
		return cause
	}
	detail := err.Error()
	var failed *run.Error
	if errors.As(err, &failed) && failed.Stderr != "" {
		detail = strings.Join(strings.Fields(strings.ReplaceAll(failed.Stderr, "(stdin): ", "")), " ")
	}
	if errors.Is(err, tarmode.ErrTruncated) || strings.Contains(detail, "Unexpected end of input") {
		return diskimage.NewTruncatedError(fmt.Sprintf("%s file", e.kind), e.name, "the compressed stream has no end")
	}
	return diskimage.NewError(err, fmt.Sprintf("the %s file cannot be decompressed", e.kind), e.name, detail)
}
