package mkimage

import (
	"archive/tar"
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/tarmode"
)

// archiveOf has empty files of these names.
func archiveOf(t *testing.T, names ...string) []byte {
	t.Helper()
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range names {
		require.NoError(t, w.WriteHeader(&tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o644}))
	}
	require.NoError(t, w.Close())
	return out.Bytes()
}

// packed is content compressed by a program.
func packed(t *testing.T, program string, content []byte) []byte {
	t.Helper()
	result, err := run.Exec{}.Run(t.Context(), run.Cmd{Path: program, Args: []string{"-c"}, Stdin: bytes.NewReader(content)})
	require.NoError(t, err)
	return result.Stdout
}

// What people pack by mistake is told when the image is made, and not by each VM's deployment.
func TestArchivesThatNoVMBootsFrom(t *testing.T) {
	m, o := maker(t)
	for name, want := range map[string]string{"/srv/root/etc/hostname": "tar -C DIRECTORY", "appliance.ovf": "an OVA"} {
		m.Stdin = bytes.NewReader(archiveOf(t, name))
		_, err := m.Make(t.Context(), Request{Datastore: 100, Name: "x", Size: 1 << 30, From: "-", Format: Tar, Mode: tarmode.TGZ})
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, name)
		nothingIn(t, o)
	}
}

func TestArchiveInXz(t *testing.T) {
	m, _ := maker(t)
	content := packed(t, "xz", archiveOf(t, "etc/hostname"))
	file := filepath.Join(t.TempDir(), "root.tar.xz")
	require.NoError(t, os.WriteFile(file, content, 0o600))
	made, err := m.Make(t.Context(), Request{Datastore: 100, Name: "x", Size: 1 << 30, From: file, Format: Tar, Mode: tarmode.TGZ})
	require.NoError(t, err)
	assert.Equal(t, []string{"etc/hostname"}, members(t, made.Source, tarmode.TGZ))
	require.NoError(t, os.WriteFile(file, content[:len(content)-20], 0o600))
	_, err = m.Make(t.Context(), Request{Datastore: 100, Name: "y", Size: 1 << 30, From: file, Format: Tar, Mode: tarmode.TGZ})
	require.Error(t, err, "cut off")
}

// A compressed disk is the disk, unless somebody says that it is raw.
func TestCompressedDisk(t *testing.T) {
	disk := append([]byte(strings.Repeat("boot", 1000)), make([]byte, 1<<20-4000)...)
	for _, program := range []string{"gzip", "bzip2", "xz", "zstd"} {
		content := packed(t, program, disk)
		behind := program == "gzip"
		if behind {
			content = append(content, `{"metadata_version": "1.1"}`...)
		}
		file := filepath.Join(t.TempDir(), "disk")
		require.NoError(t, os.WriteFile(file, content, 0o600))
		for _, from := range []string{file, "-"} {
			for unsaid, want := range map[bool][]byte{true: disk, false: content} {
				m, _ := maker(t)
				m.Stdin = bytes.NewReader(content)
				made, err := m.Make(t.Context(), Request{Datastore: 100, Name: "x", From: from, Format: Raw, Unsaid: unsaid, Mode: tarmode.RAW})
				require.NoError(t, err, program)
				have, err := os.ReadFile(made.Source)
				require.NoError(t, err)
				assert.True(t, bytes.Equal(want, have[:len(want)]), program)
				assert.Equal(t, behind && unsaid, len(made.Warnings) == 1, "%s: %q", program, made.Warnings)
			}
		}
	}
}

func TestSourcesThatMayBeTwoThings(t *testing.T) {
	qcow2, vhd := append([]byte("QFI\xfb\x00\x00\x00\x03"), make([]byte, 1024)...), make([]byte, 2048)
	copy(vhd[1536:], "conectix") // at its end
	for want, content := range map[string][]byte{
		"--format qcow2": qcow2, "--format vhd": vhd, "--format tar": archiveOf(t, "etc/hostname"), "disk.vmdk": archiveOf(t, "disk.vmdk"), "ZIP": []byte("PK\x03\x04"),
	} {
		sources := map[string][]byte{"plain": content, "compressed": packed(t, "gzip", content)}
		if want == "--format vhd" {
			delete(sources, "compressed") // who reads it has not its end
		}
		for name, content := range sources {
			m, o := maker(t)
			file := filepath.Join(t.TempDir(), "source")
			require.NoError(t, os.WriteFile(file, content, 0o600))
			_, err := m.Make(t.Context(), Request{Datastore: 100, Name: "x", From: file, Format: Raw, Unsaid: true, Mode: tarmode.RAW})
			require.ErrorIs(t, err, ErrUnsaid, name)
			require.ErrorContains(t, err, want, name)
			require.ErrorContains(t, err, "--format raw", name)
			nothingIn(t, o)
			_, err = m.Make(t.Context(), Request{Datastore: 100, Name: "x", From: file, Format: Raw, Mode: tarmode.RAW})
			require.NoError(t, err, "raw is raw")
		}
	}
}
