package opennebula

import (
	"bytes"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"one-clvm/internal/errtext"
	"one-clvm/internal/run"
)

func TestErrorBeginsWithTheCause(t *testing.T) {
	failure := errtext.WithContext(errtext.WithContext(errors.New("the cause; the remedy"), "node1"), "clone of VM 42 disk 0")
	for _, version := range []Version{v54, v68, v74} {
		var out bytes.Buffer
		NewReporter(&out, version).Error(failure)
		assert.Regexp(t, `(?m)^the cause; the remedy \[clone of VM 42 disk 0: node1\]$`, out.String(), version)
	}

	var out bytes.Buffer
	(&Reporter{w: &out, form: terminal}).Error(failure)
	assert.Equal(t, "clone of VM 42 disk 0: node1: the cause; the remedy\n", out.String(), "a terminal cuts nothing off")
}

func TestErrorOfAProgramBeginsWithItsMessage(t *testing.T) {
	for want, failure := range map[string]*run.Error{
		"Input/output error [lvs vg: exit status 1]\n": {Argv: []string{"lvs", "vg"}, Stderr: "  Input/output error\n"},
		"lvs vg: exit status 1\n":                      {Argv: []string{"lvs", "vg"}},
		// oned stores no ERROR for a message that begins with a dash.
		"failed: -bash: no such file [ssh node1: exit status 1]\n": {Argv: []string{"ssh", "node1"}, Stderr: "-bash: no such file\n"},
	} {
		var out bytes.Buffer
		failure.Status, failure.Err = 1, errors.New("exit status 1")
		NewReporter(&out, v74).Error(failure)
		assert.Equal(t, want, out.String())
	}
}
