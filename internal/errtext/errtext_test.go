package errtext

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCauseFirst(t *testing.T) {
	exists, full := errors.New("volume exists"), New("no free extents", "the VG is full; extend it")
	for want, err := range map[string]error{
		"volume exists":                         exists,
		"volume exists [clone of VM 7: node1]":  WithContext(WithContext(exists, "node1"), "clone of VM %d", 7),
		"volume exists; run audit [a: b]":       WithContext(fmt.Errorf("%w; run audit", WithContext(exists, "b")), "a"),
		"cannot copy: b: volume exists [a]":     WithContext(fmt.Errorf("cannot copy: %w", WithContext(exists, "b")), "a"),
		"volume exists\nb: no free extents [a]": errors.Join(WithContext(exists, "a"), WithContext(full, "b")),
		"a: ":                                   WithContext(errors.New(""), "a"),
		"volume exists!":                        WithHints(errors.New("volume exists!"), Hints{Context: "not its beginning"}),

		"the VG is full; extend it. no free extents: 3 needed [a]": WithContext(fmt.Errorf("%w: %w", full, errors.New("3 needed")), "a"),
		"the VG is full; extend it. cannot copy: no free extents":  fmt.Errorf("cannot copy: %w", full),
		"do not terminate. no free extents [a]":                    WithSummary(WithContext(full, "a"), "do not terminate"),
	} {
		assert.Equal(t, want, CauseFirst(err))
	}
}

func TestHintsChangeNeitherTextNorIdentity(t *testing.T) {
	full := New("no free extents", "the VG is full; extend it")
	err := WithSummary(WithContext(full, "node%d", 1), "another summary")
	assert.EqualError(t, err, "node1: no free extents")
	assert.ErrorIs(t, err, full)
}
