package pacemaker

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"one-clvm/internal/errtext"
	"one-clvm/internal/run"
	"one-clvm/vmm/cluster"
)

// reasonRoom is what Pacemaker keeps of a resource agent's exit reason, in bytes: it cuts off the
// rest, in all releases, also in the middle of a character.
const reasonRoom = 128

// Reason is why an operation of the resource agent failed. Pacemaker is told what it has room for; a
// verb on the same node tells its user the whole.
type Reason struct {
	Told  string `json:"told"`
	Whole string `json:"whole"`
}

// ReasonOf is that of an error. Where Pacemaker has no room for all of it, a program that failed is
// left out with what it said, but for the end of it: that is the cause.
func ReasonOf(err error, clean func(string) string) Reason {
	r := Reason{Whole: clean(errtext.CauseFirst(err))}
	r.Told = r.Whole
	var failed *run.Error
	if len(r.Told) > reasonRoom && errors.As(err, &failed) && strings.TrimSpace(failed.Stderr) != "" {
		before, _, _ := strings.Cut(err.Error(), failed.Error())
		r.Told = clean(before + failed.LastCause(reasonRoom-len(before)))
	}
	r.Told = r.Told[:min(len(r.Told), reasonRoom)]
	for !utf8.ValidString(r.Told) {
		r.Told = r.Told[:len(r.Told)-1]
	}
	return r
}

func reasonFile(dir, service string) string { return filepath.Join(dir, "reason-"+service) }

// Keep has the verbs on this node find the reason, if Pacemaker has no room for it.
func (r Reason) Keep(dir, service string) error {
	if r.Told == r.Whole {
		return nil
	}
	text, err := json.Marshal(r)
	if err == nil {
		err = OwnDirectory(dir)
	}
	if err != nil {
		return err
	}
	return os.WriteFile(reasonFile(dir, service), text, 0o600)
}

// inFull puts the whole reason into a failure on this node whose reason is what Pacemaker was told.
func inFull(dir, service string, f *cluster.Failure) {
	var r Reason
	text, err := os.ReadFile(reasonFile(dir, service))
	if err == nil && json.Unmarshal(text, &r) == nil && r.Told == f.Reason {
		f.Reason = r.Whole
	}
}
