// Package errtext reorders the text of an error so that the cause comes first.
//
// A Go error names its context before its cause: "clone of VM 7: node1: create vg/lv: volume already exists". oned
// stores only the first 100 bytes of a VM's error, which the context alone can fill. The code that adds a prefix marks
// the prefix as context, and a common failure carries a short summary. Neither changes the result of Error.
package errtext

import (
	"errors"
	"fmt"
	"strings"
)

// The number of bytes of a driver's error that oned stores is 100, less the length of oned's own prefix.
const (
	// MaxSummary applies to the transfer manager, whose prefix is "Error executing image transfer script: ".
	MaxSummary = 61
	// MaxVMMSummary applies to the VMM driver, whose longest prefix is "DISKSNAPSHOTCREATE: ".
	MaxVMMSummary = 80
)

// Hints describe the text of an error. The agents send the hints to the drivers together with the text.
type Hints struct {
	// Summary states the cause and the remedy in at most MaxSummary bytes, or MaxVMMSummary bytes if only the VMM driver
	// reports it. A host name goes last, because its length is unknown.
	Summary string `json:"summary,omitempty"`
	// Context is the beginning of the text, which names the operation and its object, without the ": " that follows.
	Context string `json:"context,omitempty"`
}

// Hinter is an error that describes its own text. The hints of the errors that it wraps are added by HintsOf.
type Hinter interface{ ErrorHints() Hints }

// Complete is implemented by a Hinter whose hints already include the hints of the errors that it wraps.
type Complete interface{ HintsAreComplete() }

type hinted struct {
	error
	hints Hints
}

// ErrorHints implements Hinter.
func (e *hinted) ErrorHints() Hints { return e.hints }

func (e *hinted) Unwrap() error { return e.error }

// WithHints returns an error that wraps err, has the same text and has the given hints.
func WithHints(err error, hints Hints) error { return &hinted{err, hints} }

// WithSummary returns an error that wraps err and has the same text. The summary replaces any summary of err.
func WithSummary(err error, summary string) error { return WithHints(err, Hints{Summary: summary}) }

// New returns a sentinel error with a summary.
func New(text, summary string) error { return WithSummary(errors.New(text), summary) }

// WithContext returns an error that wraps err and has the text "CONTEXT: ERR". The context is formatted as by
// fmt.Sprintf. The text of err must be understandable without the context.
func WithContext(err error, format string, args ...any) error {
	context := fmt.Sprintf(format, args...)
	return WithHints(fmt.Errorf("%s: %w", context, err), Hints{Context: context})
}

// HintsOf returns the outermost summary of err, and all context with which the text of err begins. Where an error
// wraps several errors, only the first counts: the others are details, or failures of a rollback.
func HintsOf(err error) Hints {
	var all Hints
	text := err.Error()
	rest := text
	for ; err != nil; err = unwrapFirst(err) {
		hinter, ok := err.(Hinter)
		if !ok {
			continue
		}
		own := hinter.ErrorHints()
		if all.Summary == "" {
			all.Summary = own.Summary
		}
		if own.Context != "" {
			rest = strings.TrimPrefix(rest, own.Context+": ")
		}
		if _, complete := hinter.(Complete); complete {
			break
		}
	}
	all.Context = strings.TrimSuffix(text[:len(text)-len(rest)], ": ")
	return all
}

func unwrapFirst(err error) error {
	if several, ok := err.(interface{ Unwrap() []error }); ok && len(several.Unwrap()) > 0 {
		return several.Unwrap()[0]
	}
	return errors.Unwrap(err)
}

// CauseFirst returns the complete text of err in the order "SUMMARY. CAUSE [CONTEXT]". Absent parts are left out.
func CauseFirst(err error) string {
	hints, text := HintsOf(err), err.Error()
	if cause := strings.TrimPrefix(text, hints.Context+": "); hints.Context != "" && cause != "" {
		text = cause + " [" + hints.Context + "]"
	}
	if hints.Summary != "" {
		text = hints.Summary + ". " + text
	}
	return text
}
