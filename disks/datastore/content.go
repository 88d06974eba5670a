package datastore

import (
	"context"
	"io"
	"math"
	"strings"

	"one-clvm/tarmode/imagestream"
)

// openContent returns the content of the image's source. It fills in the options that all callers share.
func (d *Driver) openContent(ctx context.Context, c *call, source io.ReadCloser, o imagestream.Options) (*imagestream.Stream, error) {
	o.Name, o.Runner = c.Image.Path, d.Runner
	return imagestream.Open(ctx, source, o)
}

// readFromStart returns a reader of a complete file. Closing the reader leaves the file open.
func readFromStart(file io.ReaderAt) io.ReadCloser {
	return io.NopCloser(io.NewSectionReader(file, 0, math.MaxInt64))
}

// keepsCompression reports whether the datastore takes compressed files as they are.
func (c *call) keepsCompression() bool { return isYes(c.Datastore.Template["NO_DECOMPRESS"]) }

func isYes(text string) bool {
	return strings.EqualFold(text, "yes") || strings.EqualFold(text, "true")
}
