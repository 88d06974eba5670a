//go:build oned

package oned

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/syslog"
	"one-clvm/opennebula"
)

// oned discards the standard error of a driver action that succeeds. The warnings of such an action must be visible
// with OpenNebula's own commands and in the system log.
func TestWarnings(t *testing.T) {
	s := startAlone(t)
	logged := s.listenToSyslog()
	web := &vm{site: s}
	warned := func(show, text string) {
		s.Helper()
		_, value, found := strings.Cut(s.admin("%s", show), opennebula.WarningAttribute+"=")
		require.True(s, found, show)
		s.Logf("%s: %s", show, strings.SplitN(value, "\n", 2)[0])
		assert.Contains(s, value, text)
		assert.Contains(s, logged(), text)
	}
	s.step("a VM that runs", func() {
		s.datastore("backups", "TYPE = \"BACKUP_DS\"\nTM_MAD = \"-\"\nDS_MAD = \"rsync\"\nRSYNC_HOST = \"fe\"\nRSYNC_USER = \"oneadmin\"\n")
		web.id = s.creates("onevm create --hold %s", s.file("vm.txt", `NAME   = "web"
CPU    = 0.1
MEMORY = 32
DISK   = [ IMAGE = "disk" ]
BACKUP_CONFIG = [ MODE = "INCREMENT", FS_FREEZE = "AGENT", KEEP_LAST = "5" ]
`))
		s.admin("onevm deploy %d fe %s", web.id, san)
		web.is("RUNNING")
	})
	directory := fmt.Sprintf("%s/datastores/%d/%d", s.variable, web.is("RUNNING").History[0].DatastoreID, web.id)
	digests := directory + "/digests"
	backUp := func() {
		s.admin("onevm backup web -d backups")
		web.is("RUNNING")
	}
	s.step("a failed freeze", func() {
		require.NoError(s, os.Remove(fmt.Sprintf("/run/virsh/one-%d.xml", web.id)), "the fake virsh freezes any domain that it knows")
		backUp()
		warned("onevm show web", "FS_FREEZE failed")
	})
	s.step("lost digests", func() {
		require.NoError(s, os.RemoveAll(digests))
		backUp()
		warned("onevm show web", "increment 1 contains all of disk 0")
	})
	s.step("a torn image", func() {
		disk, err := os.Open(directory + "/disk.0") // a volume group in files takes no snapshot of an open disk
		require.NoError(s, err)
		defer disk.Close()
		image := s.creates("onevm disk-saveas web 0 torn")
		s.ready(image)
		web.is("RUNNING")
		warned("oneimage show torn", "the saved image may be torn")
		warned("onevm show web", "FS_FREEZE failed")
	})
	s.step("a sparsifying datastore", func() {
		s.admin("onedatastore update backups --append %s", s.file("sparsify.txt", `RSYNC_SPARSIFY = "YES"`))
		s.admin("onevm backup web -d backups")
		s.await("the backup is refused", time.Minute, func() bool { return strings.Contains(s.admin("onevm show web"), "RSYNC_SPARSIFY") })
		assert.NoDirExists(s, digests)
	})
}

// listenToSyslog takes the place of the system log. The returned function returns all lines received so far.
func (s *site) listenToSyslog() func() string {
	path, err := os.Readlink(syslog.Socket) // under systemd it leads into /run, which is the test's own
	if err != nil {
		path = syslog.Socket
	}
	require.NoError(s, os.MkdirAll(filepath.Dir(path), 0o755))
	log, err := net.ListenPacket("unixgram", path)
	require.NoError(s, err, "this test needs a machine with journald or without a syslog daemon")
	s.whole.Cleanup(func() { assert.NoError(s.whole, errors.Join(log.Close(), os.Remove(path))) })
	require.NoError(s, os.Chmod(path, 0o666))
	var mu sync.Mutex
	var lines strings.Builder
	go func() { // sudo and sshd block while nobody reads
		for buf := make([]byte, 16<<10); ; {
			n, _, err := log.ReadFrom(buf)
			if err != nil {
				return // the test has ended
			}
			mu.Lock()
			lines.WriteString(string(buf[:n]) + "\n")
			mu.Unlock()
		}
	}()
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		return lines.String()
	}
}
