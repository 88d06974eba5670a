package diskimage

import (
	"context"
	"fmt"
)

// The QCOW2 format is specified in docs/interop/qcow2.txt of QEMU.
const (
	// offsets are the bits of a table entry that hold an offset in the file.
	offsets = 1<<56 - 1<<9
	// compressed is set in the entry of a compressed cluster.
	compressed = 1 << 62
	// subclusters is the number of separately allocated parts of a cluster with extended L2 entries.
	subclusters = 32
)

// The incompatible features of a version 3 file.
const (
	featureDirty = 1 << iota // only the reference counts may be wrong
	featureCorrupt
	featureExternalData
	featureCompressionType
	featureExtendedL2
	knownFeatures = 1<<iota - 1
)

// qcow2File is the header of a QCOW2 file.
type qcow2File struct {
	*source
	diskSize  int64
	version   uint32
	bits      uint32 // a cluster has 1<<bits bytes
	l1At      int64
	l1Entries int64
	entrySize int64 // in an L2 table, bytes
	codec     codec
}

// parseQCOW2 returns the layout of a QCOW2 file.
func parseQCOW2(s *source) (layout, error) {
	head, err := s.readHeader(72)
	if err != nil {
		return layout{}, err
	}
	q := &qcow2File{
		source: s, version: big.Uint32(head[4:]), bits: big.Uint32(head[20:]), diskSize: toOffset(big.Uint64(head[24:])),
		l1Entries: int64(big.Uint32(head[36:])), l1At: toOffset(big.Uint64(head[40:])), entrySize: 8, codec: deflateCluster,
	}
	switch {
	case q.version != 2 && q.version != 3:
		err = s.reportDamaged("its version is %d, not 2 or 3", q.version)
	case big.Uint64(head[8:]) != 0 || big.Uint32(head[16:]) != 0:
		err = s.refuse("has a backing file", adviceFlatten)
	case big.Uint32(head[32:]) != 0:
		err = s.refuse("is encrypted", `decrypt it with "qemu-img convert"`)
	case q.bits < 9 || q.bits > 21:
		err = s.reportDamaged("its clusters have 2^%d bytes", q.bits)
	case q.version == 3:
		err = q.parseFeatures(head)
	}
	if err != nil {
		return layout{}, err
	}
	return layout{size: q.diskSize, unit: 1 << q.bits, walk: q.walk}, nil
}

// parseFeatures reads the incompatible features of a version 3 header.
func (q *qcow2File) parseFeatures(head []byte) error {
	const featuresEnd, compressionTypeAt, typeZstd = 80, 104, 1
	const advice = `convert it with "qemu-img convert -O qcow2"`
	if len(head) < featuresEnd {
		return q.reportTruncated(featuresEnd)
	}
	features := big.Uint64(head[72:])
	if features&featureExtendedL2 != 0 {
		q.entrySize = 16
	}
	switch {
	case features&featureExternalData != 0:
		return q.refuse("has its data in another file", adviceFlatten)
	case features&^knownFeatures != 0:
		return q.refuse(fmt.Sprintf("uses the unknown features %#x", features&^knownFeatures), advice)
	case features&featureCompressionType == 0:
		return nil
	case len(head) <= compressionTypeAt:
		return q.reportTruncated(compressionTypeAt + 1)
	case head[compressionTypeAt] != typeZstd:
		return q.refuse(fmt.Sprintf("uses the unknown compression type %d", head[compressionTypeAt]), advice)
	}
	q.codec = zstdCluster
	return nil
}

func (q *qcow2File) walk(ctx context.Context, visit func(extent) error) error {
	cluster := int64(1) << q.bits
	covered := cluster / q.entrySize * cluster // bytes of the disk for each L2 table
	count := units(q.diskSize, covered)
	if count > q.l1Entries || count*8 > maxDirectory {
		return q.reportDamaged("its L1 table does not fit a disk of %d bytes", q.diskSize)
	}
	l1, l2 := tableReader{source: q.source}, tableReader{source: q.source}
	return l1.eachEntry(ctx, q.l1At, count, 8, func(i int64, entry []byte) error {
		table, start := int64(big.Uint64(entry)&offsets), i*covered
		switch {
		case table == 0:
			return nil
		case table%cluster != 0:
			return q.reportDamaged("the L2 table at offset %d is not aligned", table)
		}
		return l2.eachEntry(ctx, table, units(min(covered, q.diskSize-start), cluster), q.entrySize, func(j int64, entry []byte) error {
			return q.visitCluster(start+j*cluster, entry, visit)
		})
	})
}

// visitCluster calls visit for the data that an L2 entry maps to offset at of the disk.
func (q *qcow2File) visitCluster(at int64, entry []byte, visit func(extent) error) error {
	cluster, descriptor := int64(1)<<q.bits, big.Uint64(entry)
	e := extent{at: at, length: min(cluster, q.diskSize-at), from: int64(descriptor & offsets)}
	switch {
	case descriptor&compressed != 0:
		bits := 62 - (q.bits - 8) // of the offset; the bits above count the additional sectors
		e.codec, e.from = q.codec, int64(descriptor&(1<<bits-1))
		e.stored = int64(descriptor&(compressed-1)>>bits+1)*sector - e.from%sector
		return visit(e)
	case e.from%cluster != 0:
		return q.reportDamaged("the cluster at offset %d is not aligned", e.from)
	case len(entry) > 8:
		return q.visitSubclusters(e, big.Uint32(entry[12:]), big.Uint32(entry[8:]), visit)
	case e.from == 0, q.version > 2 && descriptor&readsZero != 0:
		return nil
	}
	return visit(e)
}

// visitSubclusters calls visit for each allocated part of a cluster. An intact file may end after the last such part.
func (q *qcow2File) visitSubclusters(cluster extent, allocated, zero uint32, visit func(extent) error) error {
	if allocated&zero != 0 || allocated != 0 && cluster.from == 0 {
		return q.reportDamaged("the subcluster bitmap for offset %d of the disk is invalid", cluster.at)
	}
	size := int64(1) << q.bits / subclusters
	for start := int64(0); allocated != 0 && start < cluster.length; start, allocated = start+size, allocated>>1 {
		if allocated&1 == 0 {
			continue
		}
		if err := visit(extent{at: cluster.at + start, length: min(size, cluster.length-start), from: cluster.from + start}); err != nil {
			return err
		}
	}
	return nil
}
