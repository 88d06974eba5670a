package mkimage

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"one-clvm/tarmode"
	"one-clvm/tarmode/imagestream"
)

// ErrUnsaid means that the format of the source has to be said.
var ErrUnsaid = errors.New("the source may be two things")

// open opens the source, and tells its size; 0 where nobody knows it.
func (j *job) open(ctx context.Context) (io.ReadCloser, int64, error) {
	if j.From == "-" {
		return j.stdin(ctx), 0, nil
	}
	source, err := os.Open(j.From)
	if err != nil {
		return nil, 0, err
	}
	st, err := source.Stat()
	if err == nil && !st.Mode().IsRegular() && st.Mode()&os.ModeDevice == 0 {
		err = fmt.Errorf("%s is neither a file nor a device", j.From)
	}
	if err != nil {
		return nil, 0, errors.Join(err, source.Close())
	}
	return source, st.Size(), nil
}

// stdin is standard input, whose reader need not wait for more of it when ctx has ended.
// Whoever reads it for him may wait on, to the end of the program.
func (j *job) stdin(ctx context.Context) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		_, err := io.CopyBuffer(struct{ io.Writer }{w}, struct{ io.Reader }{j.Stdin}, make([]byte, 256<<10))
		_ = w.CloseWithError(err) // never fails
	}()
	context.AfterFunc(ctx, func() { _ = w.CloseWithError(context.Cause(ctx)) })
	return r
}

// layered is a reader on top of what is to be closed.
type layered struct {
	io.Reader
	end func() error
}

// Close ends what is below, too.
func (l *layered) Close() error { return l.end() }

// openArchive opens the source as the nodes can read it: they know no xz.
func (j *job) openArchive(ctx context.Context) (io.ReadCloser, int64, error) {
	source, total, err := j.open(ctx)
	if err != nil {
		return nil, 0, err
	}
	buffered := bufio.NewReader(source)
	if head, _ := buffered.Peek(16); tarmode.Sniff(head) != tarmode.Xz { // the next read repeats an error
		return &layered{buffered, source.Close}, total, nil
	}
	plain, err := j.openContent(ctx, &layered{buffered, source.Close}, imagestream.Options{KeepOVA: true})
	if err != nil {
		return nil, 0, err
	}
	return plain, 0, nil
}

// openContent returns the content of the source. It fills in the options that all callers share.
func (j *job) openContent(ctx context.Context, source io.ReadCloser, o imagestream.Options) (*imagestream.Stream, error) {
	o.Name, o.Runner = j.getSourceName(), j.Runner
	o.Warn = func(message string) { j.result.Warnings = append(j.result.Warnings, message) }
	return imagestream.Open(ctx, source, o)
}

// getSourceName returns the name of the source for errors.
func (j *job) getSourceName() string {
	if j.From == "-" {
		return "standard input"
	}
	return j.From
}
