//go:build oned

package oned

import (
	"bytes"
	"regexp"
	"strconv"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/test/lab/cluster"
)

// backUp keeps a running VM's disks on the front-end, and brings back what disk 1 had.
func (s *site) backUp(web *vm, n *cluster.Node, kept, other []byte) {
	if !s.can("back up") {
		return
	}
	s.creates("onedatastore create %s", s.file("backups.txt", `NAME       = "backups"
TYPE       = "BACKUP_DS"
DS_MAD     = "rsync"
TM_MAD     = "-"
RSYNC_HOST = "fe"
RSYNC_USER = "oneadmin"
`))
	s.hasRoom("backups")
	s.admin("onevm updateconf web --append %s", s.file("freeze.txt", `BACKUP_CONFIG = [ FS_FREEZE = "AGENT" ]`))
	s.admin("onevm backup web -d backups")
	web.goesOn(n)
	assert.Contains(s, s.admin("onevm show web"), "FS_FREEZE failed", "the guest has no agent")
	backup := s.backup()
	said := s.admin("oneimage restore %d -d plain --no_ip", backup)
	restored := regexp.MustCompile(`(?m)^Images: (\d+) (\d+)`).FindStringSubmatch(said)
	require.NotNil(s, restored, said)
	disk, err := strconv.Atoi(restored[2])
	require.NoError(s, err)
	s.ready(disk)
	assert.True(s, bytes.HasPrefix(s.source(disk), kept), "the image of disk 1 has another content")
	if !s.can("restore in place") {
		return
	}
	web.write(n, 1, other)
	s.admin("onevm poweroff web")
	web.is("POWEROFF")
	s.admin("onevm restore web %d", backup)
	web.is("POWEROFF")
	s.admin("onevm resume web")
	web.last.Writes = 0 // the guest has forgotten those since
	web.begins(n)
	web.holds(n, 1, kept)
}

var backedUp = regexp.MustCompile(`(?m)^ *(\d+) .* BK `)

// backup is the only one that there is.
func (s *site) backup() int {
	s.Helper()
	all := backedUp.FindAllStringSubmatch(s.admin("oneimage list"), -1)
	require.Len(s, all, 1)

	id, err := strconv.Atoi(all[0][1])
	require.NoError(s, err)
	return id
}
