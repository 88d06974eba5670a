package tm

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/internal/diskimage"
	"one-clvm/internal/run"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
)

// restoring has backup image 5 with two disks, behind a datastore driver and a downloader.
func restoring(t *testing.T) (b *bench, listed *run.Cmd, document *string) {
	b = newBench(t)
	b.oned.images[5] = &opennebula.Image{ID: 5, DatastoreID: 110, Format: "raw"}
	b.oned.datastores[110] = &opennebula.Datastore{ID: 110, DSMAD: "rsync"}
	listed, document = &run.Cmd{}, new(string)
	b.Runner = run.Func(func(_ context.Context, c run.Cmd) (run.Result, error) {
		if filepath.Base(c.Path) == "ls" {
			*listed = c
			text, err := io.ReadAll(c.Stdin)
			*document = string(text)
			return run.Result{Stdout: []byte(`{"1":"rsync://110//0:ab/disk.1.0","0":"rsync://110//0:ab/disk.0.0"}` + "\n")}, err
		}
		_, err := io.WriteString(c.Stdout, strings.Join(c.Args, " "))
		return run.Result{}, err
	})
	return b, listed, document
}

func TestRestore(t *testing.T) {
	b, listed, document := restoring(t)
	require.NoError(t, b.call("restore node1:"+home+" 0 5 -1 -1"))
	assert.Equal(t, []string{"node1 restore disk 0", "node1 restore disk 1", "node1 replace disk 0", "node1 replace disk 1", "node1 replace disk 0", "node1 replace disk 1"}, b.nodes.asked, "all are there before one takes a disk's place, and in place before the old ones are wiped")
	assert.True(t, !b.nodes.reqs[3].Remove && b.nodes.reqs[4].Remove)
	assert.Equal(t, "--nodecomp rsync://110//0:ab/disk.1.0 -", string(b.restoredDisk()))
	assert.Equal(t, filepath.Join(b.Remotes, "datastore/rsync/ls"), listed.Path)
	assert.Equal(t, []string{"-i", "-1"}, listed.Args)
	assert.Contains(t, *document, "<DS_DRIVER_ACTION_DATA>\n<DATASTORE><ID>110</ID>")

	b, listed, document = restoring(t)
	require.NoError(t, b.call("restore node1:"+home+" 0 5 2 1"))
	assert.Equal(t, []string{"-i", "2"}, listed.Args)
	assert.Contains(t, *document, "\n<TEMPLATE><INCREMENT_ID>2</INCREMENT_ID></TEMPLATE>\n</DS_DRIVER_ACTION_DATA>")
	assert.Equal(t, []string{"node1 restore disk 1", "node1 replace disk 1", "node1 replace disk 1"}, b.nodes.asked)

	b, _, _ = restoring(t)
	b.oned.vm.Snapshots = map[int][]opennebula.Snapshot{0: {{ID: 3}}, 1: {{ID: 4}}}
	require.NoError(t, b.call("restore node1:"+home+" 0 5 2 1"))
	require.Len(t, b.nodes.asked, 4)
	assert.Equal(t, "node1 remove disk 0", b.nodes.asked[3], "oned forgets the snapshots of all disks")
	assert.Equal(t, 3, *b.nodes.reqs[3].Snapshot)

	b, _, _ = restoring(t)
	b.nodes.fail["node1 restore"] = agent.ErrStream
	require.ErrorIs(t, b.call("restore node1:"+home+" 0 5 -1 -1"), agent.ErrStream)
	require.Equal(t, []string{"node1 restore disk 0", "node1 replace disk 0"}, b.nodes.asked)
	assert.True(t, b.nodes.reqs[1].Remove, "what was fetched nobody knows of: it may be whole")

	b, _, _ = restoring(t)
	download := b.Runner
	b.Runner = run.Func(func(ctx context.Context, c run.Cmd) (run.Result, error) {
		if strings.Contains(strings.Join(c.Args, " "), "disk.1") {
			return run.Result{}, errors.New("connection refused")
		}
		return download.Run(ctx, c)
	})
	require.ErrorContains(t, b.call("restore node1:"+home+" 0 5 -1 -1"), "connection refused")
	require.Equal(t, []string{"node1 restore disk 0", "node1 restore disk 1", "node1 replace disk 1", "node1 replace disk 0"}, b.nodes.asked)
	assert.True(t, b.nodes.reqs[2].Remove && b.nodes.reqs[3].Remove, "what was fetched is dropped")
}

// What the backup has and the VM has not any more is left out; what KEEP_LAST has joined is not there.
func TestRestoreOfWhatIsStillThere(t *testing.T) {
	b, _, _ := restoring(t)
	b.oned.vm.Disks = b.oned.vm.Disks[:1]
	require.NoError(t, b.call("restore node1:"+home+" 0 5 -1 -1"))
	assert.Equal(t, []string{"node1 restore disk 0", "node1 replace disk 0", "node1 replace disk 0"}, b.nodes.asked)
	assert.Contains(t, b.stderr.String(), "disk 1 of the backup is not restored")
	require.ErrorContains(t, b.call("restore node1:"+home+" 0 5 -1 1"), "no disk 1")

	for url, joined := range map[string]bool{
		"restic://103///var/lib/one/disk.0.0": true, "rsync://103/4//var/lib/one/disk.0.0": true, "rsync://110//0:ab/disk.0.0": false,
		"restic://110/4/0:ab,1:cd/var/disk.0.1": false, "rsync://100/0:6da1c7//var/disk.0.0": false, "other://x": false,
	} {
		assert.Equal(t, joined, isJoined(url), url)
	}
}

// The state of a TPM goes with disk 0. An agent of before it refuses the operation, and nothing is copied.
func TestBackupOfATPM(t *testing.T) {
	b := newBench(t)
	b.Stdin = strings.NewReader(strings.Replace(string(b.document()), "<TEMPLATE>", "<TEMPLATE><TPM><MODEL><![CDATA[tpm-crb]]></MODEL></TPM>", 1))
	require.NoError(t, b.call("prebackup node1:"+home+" 0 one-0 - 0 101"))
	assert.Equal(t, agent.OpBackupTPM, b.nodes.reqs[0].Op)

	for disk, ops := range map[string][]agent.Op{
		"-1": {agent.OpRestoreTPM, agent.OpRestore, agent.OpReplace, agent.OpReplace, agent.OpReplace, agent.OpReplace},
		"0":  {agent.OpRestoreTPM, agent.OpReplace, agent.OpReplace},
		"1":  {agent.OpRestore, agent.OpReplace, agent.OpReplace},
	} {
		b, _, _ := restoring(t)
		list := b.Runner
		b.Runner = run.Func(func(ctx context.Context, c run.Cmd) (run.Result, error) {
			res, err := list.Run(ctx, c)
			res.Stdout = bytes.Replace(res.Stdout, []byte("{"), []byte(`{"tpm":"rsync://110//0:ab,1:cd/disk.tpm.0",`), 1)
			return res, err
		})
		require.NoError(t, b.call("restore node1:"+home+" 0 5 -1 "+disk))
		var asked []agent.Op
		for _, q := range b.nodes.reqs {
			asked = append(asked, q.Op)
		}
		assert.Equal(t, ops, asked)
		if disk != "1" {
			assert.Equal(t, "--nodecomp rsync://110//1:cd/disk.tpm.0 -", string(b.nodes.reqs[0].TPM))
		}
	}
}

// The downloader asks another script what to run. Where that fails, it runs nothing, and ends well.
func TestRestoreOfNothing(t *testing.T) {
	t.Setenv("ONE_XMLRPC", "http://oned:2633/RPC2")
	b, _, _ := restoring(t)
	list := b.Runner
	b.Runner = run.Func(func(ctx context.Context, c run.Cmd) (run.Result, error) {
		assert.Contains(t, c.Env, "ONE_XMLRPC=http://oned:2633/RPC2", c.Path)
		if filepath.Base(c.Path) == "ls" {
			return list.Run(ctx, c)
		}
		return run.Result{Stderr: []byte("cannot reach oned\n")}, nil
	})
	err := b.call("restore node1:" + home + " 0 5 -1 0")
	require.ErrorContains(t, err, "brought nothing")
	require.ErrorContains(t, err, "cannot reach oned")
	assert.Equal(t, []string{"node1 restore disk 0", "node1 replace disk 0"}, b.nodes.asked)
	assert.True(t, b.nodes.reqs[1].Remove, "the disk stays as it is")
}

// qcow2File returns a disk of size bytes in the form that PREBACKUP writes. data maps offsets to whole clusters.
func qcow2File(t *testing.T, size int64, data map[int64][]byte) []byte {
	file, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	require.NoError(t, err)
	defer file.Close()
	w := diskimage.NewQCOW2Writer(file, size)
	for _, off := range slices.Sorted(maps.Keys(data)) {
		_, err = w.WriteAt(data[off], off)
		require.NoError(t, err)
	}
	require.NoError(t, w.Close())
	content, err := os.ReadFile(file.Name())
	require.NoError(t, err)
	return content
}

// qcow2Backup is a disk of three clusters, the second one zeros, in a file as PREBACKUP writes it, and in one where the
// last cluster was written anew since, as joining increments does.
func qcow2Backup(t *testing.T) (disk, inOrder, mixed []byte) {
	const cluster = diskimage.ClusterSize
	disk = slices.Concat(bytes.Repeat([]byte("a"), cluster), make([]byte, cluster), bytes.Repeat([]byte("b"), cluster))
	inOrder = qcow2File(t, int64(len(disk)), map[int64][]byte{0: disk[:cluster], 2 * cluster: disk[2*cluster:]})
	mixed = slices.Concat(inOrder, disk[2*cluster:])
	binary.BigEndian.PutUint64(mixed[2*cluster+2*8:], uint64(len(inOrder))|1<<63)
	return disk, inOrder, mixed
}

// restoringFile is restoring with a downloader that returns file. fetched counts the downloads.
func restoringFile(t *testing.T, file []byte) (b *bench, fetched *int) {
	b, _, _ = restoring(t)
	list, fetched := b.Runner, new(int)
	b.Runner = run.Func(func(ctx context.Context, cmd run.Cmd) (run.Result, error) {
		if filepath.Base(cmd.Path) == "ls" {
			return list.Run(ctx, cmd)
		}
		*fetched++
		_, err := cmd.Stdout.Write(file)
		return run.Result{}, err
	})
	return b, fetched
}

// restoredDisk returns the raw disk that RESTORE has sent to the node.
func (b *bench) restoredDisk() []byte {
	b.Helper()
	var disk bytes.Buffer
	require.NoError(b, tarmode.ExpandExtents(&disk, bytes.NewReader(b.nodes.sent["restore"])))
	return disk.Bytes()
}

// A backup is a QCOW2 file, whoever made it. What such a file names is not read.
func TestRestoreOfAQCOW2File(t *testing.T) {
	disk, inOrder, mixed := qcow2Backup(t)
	for name, c := range map[string]struct {
		file  []byte
		fetch int // how often
		want  error
	}{
		"as PREBACKUP writes it": {inOrder, 1, nil},
		"changed since":          {mixed, 2, nil},
		"another file's disk":    {qcow2Of(64<<20, 512), 1, diskimage.ErrRefused},
	} {
		b, fetched := restoringFile(t, c.file)
		require.ErrorIs(t, b.call("restore node1:"+home+" 0 5 -1 0"), c.want, name)
		assert.Equal(t, c.fetch, *fetched, name)
		if c.want != nil {
			assert.True(t, b.nodes.reqs[1].Remove, "the disk stays as it is")
			continue
		}
		assert.True(t, bytes.Equal(disk, b.restoredDisk()), name)
	}
}

func TestRestoreRefuses(t *testing.T) {
	for _, c := range []struct {
		name, line string
		edit       func(*bench)
		want       string
	}{
		{"rbd", "restore node1:" + home + " 0 5 -1 -1", func(b *bench) { b.oned.images[5].Format = "rbd" }, "only Ceph can restore"},
		{"no such disk", "restore node1:" + home + " 0 5 -1 9", nil, "no disk 9"},
		{"driver", "restore node1:" + home + " 0 5 -1 -1", func(b *bench) { b.oned.datastores[110].DSMAD = "../x" }, "driver"},
		{"list fails", "restore node1:" + home + " 0 5 -1 -1", func(b *bench) {
			b.Runner = run.Func(func(context.Context, run.Cmd) (run.Result, error) {
				return run.Result{}, errors.New("no route to host")
			})
		}, "no route to host"},
		{"list is none", "restore node1:" + home + " 0 5 -1 -1", func(b *bench) {
			b.Runner = run.Func(func(context.Context, run.Cmd) (run.Result, error) {
				return run.Result{Stdout: []byte(`{"0":"/etc/passwd"}`)}, nil
			})
		}, "/etc/passwd"},
	} {
		b, _, _ := restoring(t)
		if c.edit != nil {
			c.edit(b)
		}
		assert.ErrorContains(t, b.call(c.line), c.want, c.name)
		assert.Empty(t, b.nodes.asked, c.name)
	}
}

// RESTORE sends the data of a disk and none of its empty space, whatever the layout of the backup is.
func TestRestoreSendsOnlyData(t *testing.T) {
	_, inOrder, mixed := qcow2Backup(t)
	large := qcow2File(t, 4<<30, map[int64][]byte{3 << 30: bytes.Repeat([]byte("a"), diskimage.ClusterSize)})
	raw := slices.Concat(make([]byte, 8<<20), bytes.Repeat([]byte("a"), 2*diskimage.ClusterSize), make([]byte, 8<<20))
	for name, c := range map[string]struct {
		file []byte
		data int
	}{
		"written by PREBACKUP": {inOrder, 2 * diskimage.ClusterSize},
		"merged by KEEP_LAST":  {mixed, 2 * diskimage.ClusterSize},
		"4 GiB":                {large, diskimage.ClusterSize},
		"raw":                  {raw, 2 * diskimage.ClusterSize},
	} {
		b, _ := restoringFile(t, c.file)
		require.NoError(t, b.call("restore node1:"+home+" 0 5 -1 0"), name)
		assert.InDelta(t, c.data, len(b.nodes.sent["restore"]), 100, name)
	}
}

// The node writes only large extents with direct I/O, so adjacent clusters travel together.
func TestRestoreJoinsAdjacentClusters(t *testing.T) {
	const header = 12 // of an extent, bytes
	disk := bytes.Repeat([]byte("a"), 3<<20)
	b, _ := restoringFile(t, qcow2File(t, 3<<20, map[int64][]byte{0: disk}))
	require.NoError(t, b.call("restore node1:"+home+" 0 5 -1 0"))
	assert.Len(t, b.nodes.sent["restore"], len(disk)+4*header, "three extents of 1 MiB and the end record")
	assert.True(t, bytes.Equal(disk, b.restoredDisk()))
}
