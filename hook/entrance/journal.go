package entrance

import (
	"fmt"
	"io"

	"one-clvm/internal/syslog"
)

// Journal is where goes what a person has to see, also when nothing else works.
type Journal interface {
	Note(format string, args ...any)
	Alarm(format string, args ...any)
}

// Syslog is the Journal of the programs: the system's own log through its socket, which
// journald reads as well, and standard error. Callers of the entrances drop what these say;
// and no other program has to be started.
type Syslog struct {
	Program string // who writes
	Stderr  io.Writer
	Socket  string // of the log
}

// System is the log of this machine, for one-migrate-hook.
func System(stderr io.Writer) *Syslog {
	return &Syslog{Program: "one-migrate-hook", Stderr: stderr, Socket: syslog.Socket}
}

// Note writes a line.
func (s *Syslog) Note(format string, args ...any) {
	s.write(syslog.Notice, fmt.Sprintf(format, args...))
}

// Alarm writes a line as an error.
func (s *Syslog) Alarm(format string, args ...any) {
	s.write(syslog.Error, fmt.Sprintf(format, args...))
}

func (s *Syslog) write(priority syslog.Priority, line string) {
	fmt.Fprintf(s.Stderr, "%s: %s\n", s.Program, line)
	if err := syslog.Send(s.Socket, s.Program, priority, line); err != nil {
		fmt.Fprintf(s.Stderr, "%s: system log: %v\n", s.Program, err)
	}
}
