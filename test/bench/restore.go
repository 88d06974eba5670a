package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"one-clvm/internal/diskimage"
	"one-clvm/test/testbed"
)

// The data of a restored disk consists of pieces that are spread evenly over the disk.
const (
	restoredPieces = 16
	restoredPiece  = 16 << 20 // bytes
	restoredData   = restoredPieces * restoredPiece
	backupImage    = 30
)

// restoreSparse compares RESTORE of a 4 GiB disk with RESTORE of a 400 GiB disk that has the same data. Compression is
// off, because it would hide zeros that are sent.
func (b *bench) restoreSparse(ctx context.Context) error {
	if err := b.machine.Configure(nodeSettings, map[string]string{"TRANSFER_COMPRESSION": "never"}); err != nil {
		return err
	}
	var mostSent int64
	restore := func(mib int64) measured {
		return func(ctx context.Context) (time.Duration, error) {
			elapsed, sent, err := b.restore(ctx, mib)
			mostSent = max(mostSent, sent)
			return elapsed, err
		}
	}
	small, large, err := b.alternate(ctx, b.runs, restore(4*gib), restore(400*gib))
	if err != nil {
		return err
	}
	b.report.ratio("restore-sparse", small, large, 0.5, b.zeroing)
	b.report.sizes("restore-sparse-bytes", restoredData, mostSent, 0.5)
	return b.machine.Configure(nodeSettings, nil)
}

// restore runs RESTORE on the disk of a new VM and checks the restored data. It returns the time that RESTORE took, and
// the bytes that crossed the network in that time.
func (b *bench) restore(ctx context.Context, mib int64) (elapsed time.Duration, sent int64, err error) {
	file := filepath.Join(testbed.Scratch, "backup.qcow2")
	if err := errors.Join(writeBackup(file, mib<<20), testbed.FakeBackupDatastore(map[int]string{0: file}), b.empty(ctx, "", mib), dropCaches()); err != nil {
		return 0, 0, err
	}
	b.image(backupImage, file, nil)
	before, err := loopbackBytes()
	if err != nil {
		return 0, 0, err
	}
	if elapsed, err = b.verb(ctx, "restore", filepath.Dir(b.target()), strconv.Itoa(b.vm), strconv.Itoa(backupImage), "-1", "0"); err != nil {
		return 0, 0, err
	}
	after, err := loopbackBytes()
	return elapsed, after - before, errors.Join(err, checkRestored(b.diskPath(), mib<<20), b.remove(ctx), os.Remove(file))
}

// eachPiece calls visit with the offset and the content of each piece of data in a disk of size bytes.
func eachPiece(size int64, visit func(off int64, piece []byte) error) error {
	random, piece := rand.NewChaCha8([32]byte{}), make([]byte, restoredPiece)
	for off := int64(0); off < size; off += size / restoredPieces {
		_, _ = random.Read(piece) // it never fails
		if err := visit(off, piece); err != nil {
			return err
		}
	}
	return nil
}

// writeBackup writes the file that PREBACKUP would make of the disk, without the time to read the whole disk.
func writeBackup(path string, size int64) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	image := diskimage.NewQCOW2Writer(file, size)
	err = eachPiece(size, func(off int64, piece []byte) error { _, err := image.WriteAt(piece, off); return err })
	return errors.Join(err, image.Close(), file.Close())
}

// checkRestored returns an error unless the disk contains every piece of data.
func checkRestored(path string, size int64) error {
	disk, err := os.Open(path)
	if err != nil {
		return err
	}
	defer disk.Close() // only read
	found := make([]byte, restoredPiece)
	return eachPiece(size, func(off int64, piece []byte) error {
		if _, err := disk.ReadAt(found, off); err != nil || bytes.Equal(found, piece) {
			return err
		}
		return fmt.Errorf("the restored disk differs from the backup in the piece at byte %d", off)
	})
}

// loopbackBytes returns how many bytes the loopback interface, which connects front-end and node, has received.
func loopbackBytes() (received int64, err error) {
	table, err := os.ReadFile("/proc/self/net/dev")
	if err != nil {
		return 0, err
	}
	_, counters, _ := strings.Cut(string(table), " lo:")
	if _, err := fmt.Sscan(counters, &received); err != nil {
		return 0, fmt.Errorf("read the counters of the loopback interface: %w", err)
	}
	return received, nil
}
