package diskimage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
)

// streamName stands for the name of a file in the errors of ReadInOrder.
const streamName = "download"

// ErrOrder means: a QCOW2 file cannot be read as it comes.
var ErrOrder = errors.New("the file has its data in another order")

// IsInOrder says by the first HeadSize bytes of a QCOW2 file whether ReadInOrder may read it.
func IsInOrder(head []byte) bool {
	return len(head) == HeadSize && big.Uint32(head[20:]) == clusterBits && big.Uint64(head[40:]) == tablesAt && big.Uint64(head[72:]) == 0
}

// ReadInOrder hands on the data of a disk as its QCOW2 file comes, from the beginning to the end, and tells the disk's
// size. It reads what QCOW2Writer has written: ErrOrder if others have written to that since, and what was handed on
// is the disk's all the same. ErrFormat, ErrRefused, or what write says.
func ReadInOrder(file io.Reader, write func(off int64, p []byte) error) (size int64, err error) {
	f := inOrder{file: file}
	table := make([]byte, ClusterSize)
	if err = f.next(0, table); err == nil { // the header
		size, err = QCOW2.DiskSize(bytes.NewReader(table), ClusterSize, streamName)
	}
	length := units(size, perTable*ClusterSize) * 8
	if err == nil && (!IsInOrder(table[:HeadSize]) || length > maxDirectory) {
		err = ErrOrder
	}
	if err != nil {
		return 0, err
	}
	tables := make([]byte, inClusters(int(length)))
	err = f.next(tablesAt, tables)
	for i := int64(0); i < length && err == nil; i += 8 {
		if entry := big.Uint64(tables[i:]); entry != 0 {
			if err = f.next(entry, table); err == nil {
				err = f.sendTable(table, i/8*perTable*ClusterSize, size, write)
			}
		}
	}
	if err == nil {
		_, err = io.Copy(io.Discard, file) // so that who sends it ends well
	}
	return size, err
}

// inOrder is a QCOW2 file that is read as it comes.
type inOrder struct {
	file    io.Reader
	read    int64 // so far, bytes
	cluster [ClusterSize]byte
}

// sendTable hands on the data of the clusters that a table tells of, the first one at off in a disk of size bytes.
func (f *inOrder) sendTable(table []byte, off, size int64, write func(off int64, p []byte) error) error {
	for entry := range slices.Chunk(table, 8) {
		if entry := big.Uint64(entry); off < size && entry&^readsZero != 0 {
			if err := f.next(entry, f.cluster[:]); err != nil {
				return err
			}
			if err := write(off, f.cluster[:min(ClusterSize, size-off)]); err != nil {
				return err
			}
		}
		off += ClusterSize
	}
	return nil
}

// next reads what an entry of a table refers to, if that comes next.
func (f *inOrder) next(entry uint64, into []byte) error {
	if entry&(compressed|readsZero) != 0 || int64(entry&offsets) != f.read {
		return ErrOrder
	}
	n, err := io.ReadFull(f.file, into)
	f.read += int64(n)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = NewTruncatedError("QCOW2 file", streamName, fmt.Sprintf("it ends after %d bytes", f.read))
	}
	return err
}
