package tm

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/opennebula"
)

func TestBackup(t *testing.T) {
	for line, op := range map[string]agent.Op{
		"prebackup node1:" + home + " 0:1: one-0 0 101":        agent.OpBackup, // 6.6
		"prebackup_live node1:" + home + " 0:1: one-0 - 0 101": agent.OpBackup, // 6.8.0 to 6.8.3
		"prebackup node1:" + home + " 0:1 one-0 - 0 101":       agent.OpBackup,
		"prebackup_live node1:" + home + " 0:1 one-0 7 0 101":  agent.OpBackup,
		"postbackup node1:" + home + " 0:1 one-0 - 0 101":      agent.OpUnbackup,
		"postbackup_live node1:" + home + " 0:1 one-0 - 0 101": agent.OpUnbackup,
	} {
		b := newBench(t)
		b.Stdin = strings.NewReader(string(b.document()))
		require.NoError(t, b.call(line), line)
		require.Len(t, b.nodes.reqs, 1)
		q := b.nodes.reqs[0]
		assert.Equal(t, op, q.Op)
		if op == agent.OpBackup {
			assert.Equal(t, []int{0, 1}, q.Disks)
			assert.Equal(t, strings.HasPrefix(line, "prebackup_live"), q.Live)
			assert.True(t, bytes.Equal(opennebula.EncodeDocument(bytes.TrimSpace(b.document())), b.nodes.sent["backup"]), "in base64, as oned's own drivers write it")
		}
	}
}

// withBackups is the document of a VM with this in its BACKUPS.
func (b *bench) withBackups(backups string) {
	document := string(b.document())
	at := strings.Index(document, "<TEMPLATE>")
	b.Stdin = strings.NewReader(document[:at] + "<BACKUPS>" + backups + "</BACKUPS>" + document[at:])
}

func TestIncrement(t *testing.T) {
	for _, c := range []struct {
		backups   string
		op        agent.Op
		increment *agent.Increment
		freeze    agent.Freeze
	}{
		{"<BACKUP_CONFIG><MODE>FULL</MODE><FS_FREEZE>NONE</FS_FREEZE></BACKUP_CONFIG><BACKUP_IDS/>", agent.OpBackup, nil, ""},
		{"<BACKUP_CONFIG><MODE>FULL</MODE><FS_FREEZE>SUSPEND</FS_FREEZE></BACKUP_CONFIG>", agent.OpBackupAs, nil, agent.FreezeSuspend},
		{
			"<BACKUP_CONFIG><MODE>INCREMENT</MODE><FS_FREEZE>AGENT</FS_FREEZE><LAST_INCREMENT_ID>-1</LAST_INCREMENT_ID><INCREMENTAL_BACKUP_ID>-1</INCREMENTAL_BACKUP_ID></BACKUP_CONFIG><BACKUP_IDS><ID>3</ID><ID>7</ID></BACKUP_IDS>",
			agent.OpBackupAs, &agent.Increment{Number: 0, Image: agent.NoImage, Newest: 7}, agent.FreezeAgent,
		},
		{
			"<BACKUP_CONFIG><MODE>INCREMENT</MODE><LAST_INCREMENT_ID>4</LAST_INCREMENT_ID><INCREMENTAL_BACKUP_ID>8</INCREMENTAL_BACKUP_ID></BACKUP_CONFIG><BACKUP_IDS><ID>8</ID></BACKUP_IDS>",
			agent.OpBackupAs, &agent.Increment{Number: 5, Image: 8, Newest: 8}, "",
		},
	} {
		b := newBench(t)
		b.withBackups(c.backups)
		require.NoError(t, b.call("prebackup_live node1:"+home+" 0 one-0 - 0 101"))
		q := b.nodes.reqs[0]
		assert.Equal(t, c.op, q.Op)
		assert.Equal(t, c.increment, q.Increment)
		assert.Equal(t, c.freeze, q.Freeze)
	}
}

func TestBackupRefuses(t *testing.T) {
	for _, c := range []struct {
		name, config, conf, want string
	}{
		{"interactive", "<INTERACTIVE>YES</INTERACTIVE>", "", "INTERACTIVE=NO"}, // 7.4
		{"other place", "", "# BACKUP_BASE_PATH=/no\nBACKUP_BASE_PATH=\"/backup\"\n", "/backup"},
	} {
		b := newBench(t)
		b.Remotes = t.TempDir()
		require.NoError(t, os.MkdirAll(filepath.Join(b.Remotes, "etc/datastore"), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(b.Remotes, "etc/datastore/datastore.conf"), []byte(c.conf), 0o600))
		b.withBackups("<BACKUP_CONFIG>" + c.config + "</BACKUP_CONFIG>")
		err := b.call("prebackup node1:" + home + " 0 one-0 - 0 101")
		require.ErrorIs(t, err, ErrNotYet, c.name)
		assert.ErrorContains(t, err, c.want)
		assert.Empty(t, b.nodes.asked)
	}
	b := newBench(t)
	b.Stdin = strings.NewReader(string(b.document()))
	assert.ErrorContains(t, b.call("prebackup node1:"+home+" 77 one-0 - 0 101"), "no disk 77")
}

// OpenNebula runs virt-sparsify on the base of a chain when KEEP_LAST merges increments. Blocks that the digests
// describe are then missing from the chain.
func TestIncrementsOnASparsifyingDatastore(t *testing.T) {
	for _, c := range []struct {
		mode, keep, driver, setting, value string
		refused                            bool
	}{
		{"INCREMENT", "3", "rsync", "RSYNC_SPARSIFY", "YES", true},
		{"INCREMENT", "1", "restic", "RESTIC_SPARSIFY", "yes", true},
		{"INCREMENT", "3", "rsync", "RSYNC_SPARSIFY", "NO", false},
		{"INCREMENT", "3", "rsync", "RESTIC_SPARSIFY", "YES", false},
		{"INCREMENT", "0", "rsync", "RSYNC_SPARSIFY", "YES", false},
		{"INCREMENT", "", "rsync", "RSYNC_SPARSIFY", "YES", false},
		{"FULL", "3", "rsync", "RSYNC_SPARSIFY", "YES", false},
	} {
		b := newBench(t)
		b.oned.datastores[110] = &opennebula.Datastore{ID: 110, DSMAD: c.driver, Template: map[string]string{c.setting: c.value}}
		b.withBackups("<BACKUP_CONFIG><MODE>" + c.mode + "</MODE><KEEP_LAST>" + c.keep + "</KEEP_LAST><LAST_DATASTORE_ID>110</LAST_DATASTORE_ID></BACKUP_CONFIG>")
		err := b.call("prebackup node1:" + home + " 0 one-0 - 0 101")
		if !c.refused {
			require.NoError(t, err, c)
			continue
		}
		require.ErrorContains(t, err, c.setting, c)
		require.Len(t, b.nodes.reqs, 1)
		assert.Equal(t, agent.OpUnbackup, b.nodes.reqs[0].Op)
		assert.True(t, b.nodes.reqs[0].Remove, "an earlier merge may have invalidated the digests")
	}
}
