package datastore

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/opennebula"
)

// The first release wrote raw backups. Their first bytes belong to the guest, which may store a disk image or an
// archive at the start of its disk.
func TestRawBackupIsNeverConverted(t *testing.T) {
	starts := map[string][]byte{"ZIP": []byte("PK\x03\x04"), "gzip": []byte("\x1f\x8b\x08"), "XML": []byte("<?xml version=\"1.0\"?><Envelope>")}
	for _, format := range []string{"vmdk", "vdi", "vpc", "vhdx"} {
		nested := filepath.Join(t.TempDir(), format)
		_, err := run.Exec{}.Run(t.Context(), run.Cmd{Path: "qemu-img", Args: []string{"create", "-f", format, nested, "4M"}})
		require.NoError(t, err)
		starts[format], err = os.ReadFile(nested)
		require.NoError(t, err)
	}
	for name, start := range starts {
		b := newBench(t)
		disk := make([]byte, 16<<20)
		copy(disk, start)
		copy(disk[15<<20:], "the guest's other data")
		b.Remotes = t.TempDir()
		require.NoError(t, os.MkdirAll(filepath.Join(b.Remotes, "datastore"), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(b.Remotes, "datastore/downloader.sh"), []byte("#!/bin/sh\ncat "+b.file("disk", disk)+"\n"), 0o755))
		b.datastores[110] = &opennebula.Datastore{ID: 110, BasePath: "/backups/110"}
		b.images[9] = &opennebula.Image{ID: 9, Type: opennebula.ImageBackup, DatastoreID: 110, VMs: []int{13}, Source: "6da1c7", Access: opennebula.Access{UID: 5, GID: 5, OwnerUse: true}}

		require.NoError(t, b.do("cp", image{"PATH": "rsync://110//0:6da1c7/backups/110/13/6da1c7/disk.0.0", "SIZE": "3", "UID": "5", "GID": "5"}, nil), name)
		assert.True(t, bytes.Equal(disk, b.disk), name)
	}
}
