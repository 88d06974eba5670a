package agent

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"one-clvm/internal/errtext"
	"one-clvm/lvm"
	"one-clvm/tarmode"
)

// RemoteError is an agent's error on its way to the caller.
type RemoteError struct {
	Kind string `json:"kind,omitempty"`
	Text string `json:"text"`
	Host string `json:"-"`
	// Hints describe Text. Older agents send none.
	errtext.Hints
}

// newRemoteError returns err in the form in which it is sent.
func newRemoteError(err error) *RemoteError {
	remote := &RemoteError{Kind: kindOf(err), Text: err.Error(), Hints: errtext.HintsOf(err)}
	if len(remote.Text) > maxErrorText {
		remote.Text = remote.Text[:maxErrorText] + " …"
	}
	if len(remote.Context) > maxErrorContext {
		remote.Context = ""
	}
	return remote
}

// An error frame has room for so many bytes of text and of context, even if JSON needs six bytes for each byte.
const (
	maxErrorText    = maxFrame / 8
	maxErrorContext = maxFrame / 32
)

// ErrorHints returns the agent's hints, with the host added to the context.
func (e *RemoteError) ErrorHints() errtext.Hints {
	hints := e.Hints
	if e.Host != "" {
		hints.Context = strings.TrimSuffix(e.Host+": "+hints.Context, ": ")
	}
	return hints
}

// HintsAreComplete hides the summary of the sentinel, because Kind may stem from a failure of the rollback.
func (e *RemoteError) HintsAreComplete() {}

func (e *RemoteError) Error() string {
	if e.Host == "" { // the confined child's
		return e.Text
	}
	return e.Host + ": " + e.Text
}

// Unwrap gives the sentinel that the agent's error wrapped, if it is one of kinds.
func (e *RemoteError) Unwrap() error {
	for _, k := range kinds {
		if k.name == e.Kind {
			return k.sentinel
		}
	}
	return nil
}

// unknownOp is how an agent refuses an operation that it does not have.
const unknownOp = "operation %q is not known to this agent"

// kinds are the sentinels that survive the way over the wire.
var kinds = []struct {
	name     string
	sentinel error
}{
	{"not-found", lvm.ErrNotFound},
	{"no-group", lvm.ErrNoGroup},
	{"exists", lvm.ErrExists},
	{"no-space", lvm.ErrNoSpace},
	{"in-use", lvm.ErrInUse},
	{"locked", lvm.ErrLocked},
	{"unlocked", lvm.ErrUnlocked},
	{"unknown-outcome", lvm.ErrUnknownOutcome},
	{"not-larger", lvm.ErrNotLarger},
	{"snapshots", lvm.ErrSnapshots},
	{"invalid", lvm.ErrInvalid},
	{"not-exclusive", lvm.ErrNotExclusive},
	{"stream", ErrStream},
	{"busy", ErrBusy},
	{"stalled", ErrStalled},
	{"stopped", ErrStopped},
	{"protocol", ErrProtocol},
	{"truncated", tarmode.ErrTruncated},
	{"corrupt", tarmode.ErrCorrupt},
	{"unsafe", tarmode.ErrUnsafe},
	{"too-large", tarmode.ErrTooLarge},
	{"format", tarmode.ErrFormat},
}

// kindOf is the first of kinds that an error wraps.
func kindOf(err error) string {
	for _, k := range kinds {
		if errors.Is(err, k.sentinel) {
			return k.name
		}
	}
	return ""
}

// peakRSS is this process's largest resident set so far, in bytes; 0 if unknown.
func peakRSS() int64 {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib int64
	_, _ = fmt.Sscan(rest, &kib) // 0: unknown
	return kib << 10
}
