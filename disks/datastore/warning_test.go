package datastore

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// AddImageWarnings implements steps.Records.
func (b *bench) AddImageWarnings(_ context.Context, id int, warnings []string) error {
	b.warnings = append(b.warnings, fmt.Sprintf("image %d: %s", id, warnings))
	return nil
}

func TestWarningsReachTheImage(t *testing.T) {
	b := newBench(t)
	path := b.file("disk", someDisk())
	b.Report.Warn("the file system gets no label")
	require.NoError(t, b.do("stat", image{"ID": "", "PATH": path}, nil))
	assert.Empty(t, b.warnings, "the image does not exist yet")
	require.NoError(t, b.do("cp", image{"PATH": path, "SIZE": "3"}, nil))
	require.Len(t, b.warnings, 1)
	assert.Regexp(t, `^image \d+: .* cp: the file system gets no label`, b.warnings[0])
}
