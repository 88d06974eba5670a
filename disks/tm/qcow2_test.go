package tm

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/agent"
	"one-clvm/internal/diskimage"
	"one-clvm/internal/diskimage/diskimagetest"
	"one-clvm/internal/run"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
)

// qcow2Of is the header of a QCOW2 file of that size.
func qcow2Of(size, backing uint64) []byte {
	raw := make([]byte, 512)
	copy(raw, diskimage.QCOW2Magic)
	binary.BigEndian.PutUint32(raw[4:], 3)
	binary.BigEndian.PutUint64(raw[8:], backing)
	binary.BigEndian.PutUint64(raw[24:], size)
	return raw
}

// converter stands in for qemu-img: what it writes begins with "converted".
type converter struct{ cmds []run.Cmd }

func (c *converter) Run(_ context.Context, cmd run.Cmd) (run.Result, error) {
	c.cmds = append(c.cmds, cmd)
	_, err := cmd.Files[1].WriteAt([]byte("converted"), 0)
	return run.Result{}, err
}

func qcow2Bench(t *testing.T, content []byte) (*bench, *converter) {
	b := newBench(t)
	c := &converter{}
	b.Runner = c
	require.NoError(t, os.WriteFile(b.image, content, 0o600))
	for _, image := range b.oned.images {
		image.Template, image.FSType, image.Format = map[string]string{}, "", "qcow2"
	}
	return b, c
}

func TestCloneOfQCOW2(t *testing.T) {
	b, c := qcow2Bench(t, nil)
	file, err := os.Create(b.image)
	require.NoError(t, err)
	w := diskimage.NewQCOW2Writer(file, 3<<30)
	_, err = w.WriteAt([]byte("the guest's"), 0)
	require.NoError(t, errors.Join(err, w.Close(), file.Close()))
	line := "clone frontend:IMAGE node1:" + home + "/disk.0 0 100"
	require.NoError(t, b.call(line))
	q := b.nodes.reqs[0]
	assert.Equal(t, agent.ContentExtents, q.Content)
	assert.Equal(t, tarmode.RAW, q.Mode)
	assert.EqualValues(t, 3<<30, q.Size, "what the disk has, not what its file has")
	assert.Contains(t, string(b.nodes.sent["create"]), "the guest's")
	assert.Empty(t, c.cmds)

	b, c = qcow2Bench(t, qcow2Of(3<<30, 512))
	require.ErrorIs(t, b.call(line), diskimage.ErrRefused, "a backing file")
	assert.Empty(t, b.nodes.asked)
	assert.Empty(t, c.cmds)
	b, _ = qcow2Bench(t, []byte("something else"))
	require.ErrorIs(t, b.call(line), diskimage.ErrFormat)
	assert.Empty(t, b.nodes.asked)
}

// OpenNebula's own datastore driver keeps appliances as they came, and records what qemu-img calls them.
func TestCloneOfAnAppliance(t *testing.T) {
	b, c := qcow2Bench(t, slices.Concat(make([]byte, 64), []byte("\x7f\x10\xda\xbe"), make([]byte, 444)))
	for _, image := range b.oned.images {
		image.Format = "vdi"
	}
	require.ErrorIs(t, b.call("clone frontend:IMAGE node1:"+home+"/disk.0 0 100"), diskimage.ErrFormat, "a disk of no size")
	diskimagetest.Run(t, "", "qemu-img", "create", "-f", "vdi", b.image, "3G")
	require.NoError(t, b.call("clone frontend:IMAGE node1:"+home+"/disk.0 0 100"))
	assert.EqualValues(t, 3<<30, b.nodes.reqs[0].Size)
	assert.Empty(t, c.cmds)
	require.ErrorContains(t, b.call("ln frontend:IMAGE node1:"+home+"/disk.1 0 100"), "a persistent image cannot be VDI")
}

// extentsOf is a raw disk as it travels.
func extentsOf(t *testing.T, content []byte) []byte {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "raw"))
	require.NoError(t, err)
	defer f.Close()
	_, err = f.Write(content)
	require.NoError(t, err)
	var out bytes.Buffer
	_, err = tarmode.SendExtents(t.Context(), &out, f, int64(len(content)), nil)
	require.NoError(t, err)
	return out.Bytes()
}

// What the record says goes before what a disk's driver says, and MODE before both.
func TestFormOf(t *testing.T) {
	b := newBench(t)
	for name, c := range map[string]struct {
		disk  opennebula.Disk
		image opennebula.Image
		want  imageForm
	}{
		"nothing":          {opennebula.Disk{}, opennebula.Image{}, imageForm{mode: tarmode.RAW}},
		"record":           {opennebula.Disk{Driver: "raw"}, opennebula.Image{Format: "qcow2"}, imageForm{mode: tarmode.RAW, format: diskimage.QCOW2}},
		"template":         {opennebula.Disk{}, opennebula.Image{Template: map[string]string{"DRIVER": "QCOW2"}}, imageForm{mode: tarmode.RAW, format: diskimage.QCOW2}},
		"disk":             {opennebula.Disk{Driver: "qcow2"}, opennebula.Image{}, imageForm{mode: tarmode.RAW, format: diskimage.QCOW2}},
		"raw record":       {opennebula.Disk{Driver: "qcow2"}, opennebula.Image{Format: "raw"}, imageForm{mode: tarmode.RAW}},
		"file system, too": {opennebula.Disk{}, opennebula.Image{Format: "qcow2", Template: map[string]string{"FSTYPE": "ext4"}}, imageForm{mode: tarmode.RAW, format: diskimage.QCOW2}},
		"MODE":             {opennebula.Disk{Driver: "qcow2"}, opennebula.Image{Format: "qcow2", Template: map[string]string{"MODE": "GZIP"}}, imageForm{mode: tarmode.GZIP}},
		"file system":      {opennebula.Disk{}, opennebula.Image{Template: map[string]string{"FSTYPE": "ext4"}}, imageForm{mode: tarmode.TGZ}},
		"the same in 5.x":  {opennebula.Disk{}, opennebula.Image{Template: map[string]string{"FS": "xfs"}}, imageForm{mode: tarmode.TGZ}},
		"no file system":   {opennebula.Disk{}, opennebula.Image{Template: map[string]string{"FSTYPE": "raw"}}, imageForm{mode: tarmode.RAW}},
		"formatted disk":   {opennebula.Disk{}, opennebula.Image{FSType: "ext4"}, imageForm{mode: tarmode.RAW}},
	} {
		form, err := formOf(&c.disk, &c.image, b.Config)
		require.NoError(t, err, name)
		assert.Equal(t, c.want, form, name)
	}
	_, err := formOf(&opennebula.Disk{}, &opennebula.Image{ID: 8, Format: "qed"}, b.Config)
	require.ErrorContains(t, err, "image 8 is a disk in the format qed")
}

// A persistent QCOW2 image comes back as one, also if only the disk's DRIVER says that it is one; with MODE in its
// template, as what that says.
func TestSaveToQCOW2(t *testing.T) {
	for _, said := range []struct{ mode, driver, want string }{{"", "", "converted"}, {"", "qcow2", "converted"}, {"GZIP", "", "packed"}} {
		b, c := qcow2Bench(t, qcow2Of(3<<30, 0))
		b.nodes.reply[agent.OpSave] = []byte("packed")
		b.nodes.start = agent.Start{Mode: tarmode.GZIP, Size: 3 << 30}
		for _, image := range b.oned.images {
			if said.mode != "" {
				image.Template["MODE"] = said.mode
			}
			if said.driver != "" {
				image.Format = ""
			}
		}
		if said.mode == "" {
			b.nodes.start = agent.Start{Mode: tarmode.RAW, Extents: true, Size: 3 << 30}
			b.nodes.reply[agent.OpSave] = extentsOf(t, []byte("raw"))
		}
		b.oned.vm.Disks[1].Driver = said.driver
		require.NoError(t, b.call("mvds node1:"+home+"/disk.1 IMAGE 0 100"))
		saved, err := os.ReadFile(b.image)
		require.NoError(t, err)
		assert.Equal(t, said.want, string(saved))
		assert.Equal(t, said.mode == "", len(c.cmds) == 1, said)
		b.onlyTheImage()
	}
}
