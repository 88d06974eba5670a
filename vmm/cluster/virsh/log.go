package virsh

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"one-clvm/internal/lazyregexp"
	"one-clvm/vmm/cluster"
)

// logTail is the number of bytes at the end of a domain's log that are searched for the end of its last run.
const logTail = 64 << 10

var (
	logStart  = lazyregexp.New(`^\S+ \S+: starting up`)
	logEnd    = lazyregexp.New(`^\S+ \S+: shutting down, reason=(\w+)`)
	logSignal = lazyregexp.New(`: terminating on signal \d+(?: from pid (\d+)(?: \((.*)\))?)?`)
)

// daemons are the programs of libvirt that run QEMU.
var daemons = []string{"libvirtd", "virtqemud"}

// WasShutDownByGuest reports whether the last run of a domain on this node ended because the guest powered off. It
// returns false if the domain's log does not prove that. root is "/" outside of tests.
//
// libvirt forgets a transient domain when the domain stops, so only the log has the reason.
func WasShutDownByGuest(root string, s cluster.Service) (bool, error) {
	if !ofThisNode(s) {
		return false, nil
	}
	log, err := readTail(filepath.Join(root, "var/log/libvirt/qemu", filepath.Base(s.Name)+".log"))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("cannot read libvirt's log of %s: %w", s.Name, err)
	}
	var pids []string
	for _, daemon := range daemons {
		if pid, err := os.ReadFile(filepath.Join(root, "run", daemon+".pid")); err == nil { // A node runs only one of them.
			pids = append(pids, strings.TrimSpace(string(pid)))
		}
	}
	return endsInGuestShutdown(log, pids), nil
}

// readTail returns the last logTail bytes of a file.
func readTail(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close() // The file was only read.
	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.NewSectionReader(file, max(info.Size()-logTail, 0), logTail))
	return string(text), err
}

// endsInGuestShutdown reports whether the last run in a log ended because the guest powered off. pids are the
// processes of libvirt.
//
// libvirt also logs reason=shutdown if another program terminates QEMU. QEMU logs the sender of the signal, but
// without its name if SELinux or AppArmor confines QEMU. The two lines can be in either order.
func endsInGuestShutdown(log string, pids []string) bool {
	reason, terminated := "", false
	for line := range strings.Lines(log) {
		if logStart.MatchString(line) {
			reason, terminated = "", false
		} else if end := logEnd.FindStringSubmatch(line); end != nil {
			reason = end[1]
		} else if signal := logSignal.FindStringSubmatch(line); signal != nil {
			byLibvirt := signal[1] != "" && slices.Contains(pids, signal[1]) || slices.Contains(daemons, filepath.Base(signal[2]))
			terminated = terminated || !byLibvirt
		}
	}
	return reason == "shutdown" && !terminated
}
