package opennebula

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/mattn/go-isatty"

	"one-clvm/internal/errtext"
)

const (
	blockBegin = "ERROR MESSAGE --8<------"
	blockEnd   = "ERROR MESSAGE ------>8--"

	maxLine = 8 << 10 // of one line, bytes
	// Up to 5.4 oned reads standard error only after standard output ended: what does
	// not fit the pipe (64 KiB) would stop the driver for ever.
	maxStderr = 60 << 10
	reserve   = maxLine + 256 // of maxStderr, for the error at the end
	maxHeld   = 1000          // lines, see Close
)

// form is how a version of oned reads a driver's standard error.
type form int

const (
	terminal form = iota // a person reads it
	block                // up to 6.0.2: the message is between two marker lines
	whole                // 6.0.3 to 6.10: everything is the message
	levels               // 7.x: lines with a level are log lines, the others the message
)

// Reporter tells oned, or the person at the terminal, what a verb does and how it
// ended, on standard error. Every line ends in a newline: without the last one the
// stream from a host hangs. It is safe for concurrent use.
type Reporter struct {
	// Syslog, if set, also receives every warning.
	Syslog func(line string) error

	mu      sync.Mutex
	w       io.Writer
	form    form
	limited bool
	written int
	cut     bool
	held    []string

	warnings []string // for StoreWarnings
}

// NewReporter writes to w in the form of the version, or plain sentences when w is a
// terminal.
func NewReporter(w io.Writer, v Version) *Reporter {
	return &Reporter{w: w, form: formOf(w, v), limited: !v.AtLeast(5, 6, 0)}
}

func formOf(w io.Writer, v Version) form {
	if f, ok := w.(*os.File); ok && isatty.IsTerminal(f.Fd()) {
		return terminal
	}
	switch {
	case v.AtLeast(6, 99, 0):
		return levels
	case v.AtLeast(6, 0, 3):
		return whole
	}
	return block
}

// Error reports why the action failed, and must be the last report. A nil error reports nothing. oned receives the
// cause before the context, because oned stores only the beginning of the message in a VM's ERROR attribute.
func (r *Reporter) Error(err error) {
	if err == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = nil
	text := err.Error()
	if r.form != terminal {
		text = errtext.CauseFirst(err)
	}
	text = r.readable(text, maxLine)
	if strings.HasPrefix(text, "-") { // oned takes such a message for an empty one
		text = "failed: " + text
	}
	if text == "" {
		text = "failed without a message"
	}
	if r.form == block {
		text = blockBegin + "\n" + text + "\n" + blockEnd
	}
	r.write(text)
}

// Debug reports a detail to the log.
func (r *Reporter) Debug(format string, args ...any) { r.log("DEBUG", "", format, args) }

// Info reports a step to the log.
func (r *Reporter) Info(format string, args ...any) { r.log("INFO", "", format, args) }

// Warn reports a problem that does not fail the action. The warning goes to standard error and to the system log at
// once, and is kept for StoreWarnings.
func (r *Reporter) Warn(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.mu.Lock()
	if len(r.warnings) < maxHeld && !slices.Contains(r.warnings, text) {
		r.warnings = append(r.warnings, text)
	}
	r.mu.Unlock()
	r.logWarning(text)
}

// logWarning writes a warning to standard error and to the system log.
func (r *Reporter) logWarning(text string) {
	if r.form == levels {
		r.log("WARN", "", "%s", []any{text})
	} else {
		r.log("INFO", "warning: ", "%s", []any{text}) // before 7.x there is no level WARN
	}
	if r.Syslog == nil {
		return
	}
	if err := r.Syslog(asciiLine(text, maxLine)); err != nil {
		r.Debug("cannot write the warning to the system log: %v", err)
	}
}

// readable is one line of at most so many bytes that whoever reads it takes as it is meant. What ASCII
// makes of a text is looked at for oned's marks, too.
func (r *Reporter) readable(text string, most int) string {
	if r.form == terminal {
		return shorten(Sanitize(text), most)
	}
	return asciiLine(text, most)
}

// asciiLine returns the text as one sanitized line of at most that many bytes of ASCII.
func asciiLine(text string, most int) string {
	return inASCII(shorten(Sanitize(inASCII(text)), most))
}

func (r *Reporter) log(level, mark, format string, args []any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	text := mark + r.readable(fmt.Sprintf(format, args...), maxLine-64)
	switch r.form {
	case terminal:
		r.write(text)
	case whole:
		r.hold(level + ": " + text)
	case levels:
		r.writeLog(level + ": " + wordFirst(text))
	case block:
		r.writeLog(level + ": " + text)
	}
}

// wordFirst: 7.x takes a number at the beginning for the id of a VM.
func wordFirst(text string) string {
	if text != "" && text[0] >= '0' && text[0] <= '9' {
		return "(" + text + ")"
	}
	return text
}

// hold keeps a log line until the verb's end is known: from 6.0.3 to 6.10 all that a
// failing verb writes is shown to the user as its message.
func (r *Reporter) hold(line string) {
	if len(r.held) < maxHeld {
		r.held = append(r.held, line)
	}
}

// Close writes what was held back. Call it when the verb has ended; after Error it
// writes nothing.
func (r *Reporter) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, line := range r.held {
		r.write(line)
	}
	r.held = nil
}

// writeLog writes a log line while there is room for it and the error.
func (r *Reporter) writeLog(line string) {
	switch {
	case r.cut:
	case r.limited && r.written+len(line)+1 > maxStderr-reserve-64:
		r.cut = true
		r.write("INFO: further log lines are left out")
	default:
		r.write(line)
	}
}

// write has nobody to report an error to: standard error is where it would go.
func (r *Reporter) write(text string) {
	n, _ := io.WriteString(r.w, text+"\n")
	r.written += n
}

// ExitStatus of a verb that ended with err: 0, 1, or 2 for arguments that oned never
// gives. Never 42, which makes oned copy all its scripts to the host.
func ExitStatus(err error) int {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, ErrUsage):
		return 2
	}
	return 1
}
