// Package syslog writes to the system log, which journald also reads. Unlike log/syslog it does not import net,
// which would slow down the start of one-migrate-hook, and it never blocks for long.
package syslog

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Socket is where the system log listens.
const Socket = "/dev/log"

// Priority is a severity in the facility daemon.
type Priority int

const daemon Priority = 3 << 3

// The priorities that the programs use.
const (
	Error   = daemon | 3
	Warning = daemon | 4
	Notice  = daemon | 5
)

// sendTimeout is how long Send waits for a log that accepts no messages.
var sendTimeout = unix.Timeval{Usec: 200_000}

// Send writes one line of a program to the log that listens on socket. The log adds the time.
func Send(socket, program string, priority Priority, line string) error {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("socket: %w", err)
	}
	if err = unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &sendTimeout); err == nil {
		err = unix.Sendto(fd, fmt.Appendf(nil, "<%d>%s[%d]: %s", priority, program, os.Getpid(), line), 0, &unix.SockaddrUnix{Name: socket})
	}
	return errors.Join(err, unix.Close(fd))
}
