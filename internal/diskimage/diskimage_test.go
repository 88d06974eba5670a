package diskimage

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/diskimage/diskimagetest"
	"one-clvm/internal/run"
)

// header is the beginning of a QCOW2 file of that version, 8 GiB large.
func header(version uint32, change func(raw []byte)) []byte {
	raw := make([]byte, 112)
	copy(raw, QCOW2Magic)
	big.PutUint32(raw[4:], version)
	big.PutUint32(raw[20:], 16)
	big.PutUint64(raw[24:], 8<<30)
	if change != nil {
		change(raw)
	}
	return raw
}

// vmdk is the beginning of a VMDK file of so many sectors, with that parent.
func vmdk(sectors uint64, parent string) []byte {
	raw := make([]byte, 3*sector)
	copy(raw, vmdkSparse)
	little.PutUint64(raw[12:], sectors)
	little.PutUint64(raw[20:], 128)
	little.PutUint64(raw[28:], 1)
	little.PutUint64(raw[36:], 2)
	copy(raw[sector:], vmdkDescriptor+"\nversion=1\nCID=4711\nparentCID="+parent+"\n")
	return raw
}

// vhd is a footer.
func vhd(kind uint32, size uint64) []byte {
	raw := make([]byte, VHDFooterSize)
	copy(raw, vhdCookie)
	big.PutUint64(raw[48:], size)
	big.PutUint32(raw[60:], kind)
	big.PutUint32(raw[64:], sumVHDFooter(raw))
	return raw
}

func vdi(size uint64) []byte {
	raw := make([]byte, 512)
	copy(raw, "<<< Oracle VM VirtualBox Disk Image >>>\n")
	copy(raw[64:], "\x7f\x10\xda\xbe")
	little.PutUint64(raw[368:], size)
	return raw
}

func TestDiskSize(t *testing.T) {
	dir := t.TempDir()
	diskimagetest.Run(t, dir, "qemu-img", "create", "-f", "vhdx", "disk", "8G")
	vhdx := diskimagetest.Read(t, filepath.Join(dir, "disk"))
	without := func(raw []byte, id string) []byte { return bytes.ReplaceAll(raw, []byte(id), make([]byte, len(id))) }
	for name, c := range map[string]struct {
		raw    []byte
		format Format
		want   error
	}{
		"QCOW2 version 2":         {header(2, nil), QCOW2, nil},
		"QCOW2 version 3":         {header(3, nil), QCOW2, nil},
		"version 2 has no more":   {header(2, func(raw []byte) { raw[79] = 4 })[:72], QCOW2, nil},
		"dirty and zstd are read": {header(3, func(raw []byte) { raw[79], raw[104] = 1|8, 1 }), QCOW2, nil},
		"a backing file":          {header(3, func(raw []byte) { raw[15] = 200; raw[19] = 11 }), QCOW2, ErrRefused},
		"only its place":          {header(3, func(raw []byte) { raw[15] = 200 }), QCOW2, ErrRefused},
		"only its length":         {header(3, func(raw []byte) { raw[19] = 11 }), QCOW2, ErrRefused},
		"LUKS":                    {header(3, func(raw []byte) { raw[35] = 2 }), QCOW2, ErrRefused},
		"an external data file":   {header(3, func(raw []byte) { raw[79] = 4 }), QCOW2, ErrRefused},
		"version 1":               {header(1, nil), QCOW2, ErrFormat},
		"version 4":               {header(4, nil), QCOW2, ErrFormat},
		"cut off":                 {header(2, nil)[:71], QCOW2, ErrFormat},
		"cut off in its features": {header(3, nil)[:79], QCOW2, ErrFormat},
		"no size":                 {header(3, func(raw []byte) { copy(raw[24:], make([]byte, 8)) }), QCOW2, ErrFormat},
		"more than there is":      {header(3, func(raw []byte) { raw[24] = 0x7f }), QCOW2, ErrFormat},

		"VMDK":                     {vmdk(16<<20, "ffffffff"), VMDK, nil},
		"VMDK of a snapshot":       {vmdk(16<<20, "1234abcd"), VMDK, ErrRefused},
		"VMDK, one of several":     {without(vmdk(16<<20, "ffffffff"), "CID="), VMDK, ErrRefused},
		"VMDK with other files":    {vmdk(0, "ffffffff"), VMDK, ErrRefused},
		"only a descriptor":        {[]byte(vmdkDescriptor + "\nRW 2048 FLAT \"/etc/shadow\" 0\n"), VMDK, ErrRefused},
		"a snapshot on VMFS":       {[]byte("COWD\x01\x00\x00\x00"), VMDK, ErrRefused},
		"a snapshot on VMFS 6":     {[]byte(vmdkOfVMFS6), VMDK, ErrRefused},
		"VMDK, cut off":            {vmdk(16<<20, "ffffffff")[:100], VMDK, ErrFormat},
		"VMDK, more than there is": {vmdk(1<<63|1, "ffffffff"), VMDK, ErrFormat},

		"VDI":          {vdi(8 << 30), VDI, nil},
		"an odd VDI":   {vdi(8<<30 - 1), VDI, nil},
		"VDI, cut off": {vdi(8 << 30)[:511], VDI, ErrFormat},

		"VHD that grows":             {vhd(3, 8<<30), VHD, nil},
		"fixed VHD without its data": {slices.Concat(make([]byte, 4096), vhd(2, 8<<30)), VHD, ErrTruncated},
		"VHD of a snapshot":          {vhd(4, 8<<30), VHD, ErrRefused},
		"VHD with a wrong checksum":  {append(vhd(3, 8<<30)[:511], 1), VHD, ErrFormat},
		"VHDX":                       {vhdx, VHDX, nil},
		"VHDX without metadata":      {without(vhdx, vhdxMetadata), VHDX, ErrFormat},
		"VHDX without size":          {without(vhdx, vhdxDiskSize), VHDX, ErrFormat},
		"VHDX, cut off":              {vhdx[:1<<20], VHDX, ErrTruncated},
	} {
		file, size := bytes.NewReader(c.raw), int64(len(c.raw))
		format, _, err := Detect(file, size)
		require.NoError(t, err, name)
		assert.Equal(t, c.format, format, name)
		disk, err := format.DiskSize(file, size, name)
		require.ErrorIs(t, err, c.want, name)
		if c.want == nil {
			assert.EqualValues(t, 8<<30, disk, name)
		}
	}
}

func TestDetectRaw(t *testing.T) {
	for name, raw := range map[string][]byte{"empty": nil, "zeros": make([]byte, 4096), "short": []byte("QFI"), "text": []byte("# Disk")} {
		format, _, err := Detect(bytes.NewReader(raw), int64(len(raw)))
		require.NoError(t, err, name)
		assert.Empty(t, format, name)
	}
	for _, format := range []Format{QCOW2, VMDK, VDI, VHD, VHDX} {
		_, err := format.DiskSize(bytes.NewReader(make([]byte, 1<<20)), 1<<20, "zeros")
		require.ErrorIs(t, err, ErrFormat, "%s by its record alone", format)
	}
}

func TestParseFormat(t *testing.T) {
	for word, want := range map[string]Format{"QCOW2": QCOW2, "vmdk": VMDK, "VHD": VHD, "vpc": VHD, "raw": "", "": "", "ext4": ""} {
		assert.Equal(t, want, ParseFormat(word), word)
	}
	assert.Equal(t, "VHD", VHD.String())
}

// runner records the command that it is asked to run.
type runner struct{ cmd run.Cmd }

func (r *runner) Run(_ context.Context, c run.Cmd) (run.Result, error) {
	r.cmd = c
	return run.Result{}, nil
}

func files(t *testing.T, raw []byte) (from, to *os.File) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "disk.qcow2")
	require.NoError(t, os.WriteFile(path, raw, 0o600))
	from, err := os.Open(path)
	require.NoError(t, err)
	to, err = os.Create(path + ".raw")
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = from.Close(), to.Close() })
	return from, to
}

func TestMakeQCOW2NamesTheFormatAndBoundsTheProgram(t *testing.T) {
	from, to := files(t, header(3, nil))
	r := &runner{}
	require.NoError(t, MakeQCOW2(t.Context(), r, from, to, 8<<30))
	assert.Equal(t, []string{
		"--as=1073741824", "--cpu=2108", "--core=0", "--fsize=9730785280", "qemu-img", "convert", "-O", "qcow2",
		`json:{"driver":"raw","file":{"driver":"file","filename":"/proc/self/fd/3"}}`, "/proc/self/fd/4",
	}, r.cmd.Args, "what the disk begins with is not looked at")
	assert.Equal(t, []*os.File{from, to}, r.cmd.Files)
}

func TestMakeQCOW2ReportsTheCauseWithoutTheCommandLine(t *testing.T) {
	from, _ := files(t, make([]byte, 4096))
	full, err := os.OpenFile("/dev/full", os.O_RDWR, 0)
	require.NoError(t, err)
	defer full.Close()
	err = MakeQCOW2(t.Context(), run.Exec{}, from, full, 4096)
	require.ErrorContains(t, err, "QCOW2 file")
	assert.NotRegexp(t, "prlimit|/proc/self", err.Error())
}
