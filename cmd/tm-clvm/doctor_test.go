package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/admin/doctor"
	"one-clvm/internal/command"
	"one-clvm/packaging/ocf"
	"one-clvm/packaging/polkit"
	sudoers "one-clvm/sudoers.d"
	"one-clvm/udev"
)

// What doctor prints is what is shipped, byte by byte: its output is installed.
func TestDoctorPrints(t *testing.T) {
	_, help, _ := tmClvm("doctor", "--help")
	for name, want := range map[string]string{"sudoers": sudoers.Rule, "sudoers-vmm": sudoers.VMMRule, "sudoers-hook": sudoers.HookRule, "sudoers-settings": sudoers.Settings, "udev": udev.Rules, "udev-guests": udev.Guests, "polkit": polkit.Rules, "pkla": polkit.Authority, "pacemaker": ocf.Order} {
		status, stdout, _ := tmClvm("doctor", "print", name)
		assert.Zero(t, status, name)
		assert.Equal(t, want, stdout)
		assert.Regexp(t, `[ |]`+name+`[| ]`, help, "its help names it")
	}
	file, err := os.ReadFile("../../sudoers.d/one-clvm")
	require.NoError(t, err)
	assert.Equal(t, string(file), sudoers.Rule)
	for _, wrong := range [][]string{{"passwd"}, {"udev", "lv-"}} {
		status, _, _ := tmClvm(append([]string{"doctor", "print"}, wrong...)...)
		assert.Equal(t, 2, status)
	}
	_, stdout, _ := tmClvm("doctor", "print", "udev-guests", "lv-site")
	assert.Contains(t, stdout, "-lv--site--[0-9]*")
	status, stdout, _ := tmClvm("doctor", "drill")
	assert.Zero(t, status)
	assert.Contains(t, stdout, "migration")
	status, _, _ = tmClvm("doctor", "drill", "fire", "node1")
	assert.Equal(t, 2, status)
	status, _, _ = tmClvm("doctor", "please")
	assert.Equal(t, 2, status)
}

// Without an oned, and without a node to ask, it could not look.
func TestDoctorCouldNotLook(t *testing.T) {
	t.Setenv("ONE_LOCATION", t.TempDir())
	t.Setenv("ONE_XMLRPC", "http://127.0.0.1:1/RPC2")
	auth := filepath.Join(t.TempDir(), "auth")
	require.NoError(t, os.WriteFile(auth, []byte("oneadmin:x\n"), 0o600))
	t.Setenv("ONE_AUTH", auth)
	status, stdout, stderr := tmClvm("doctor")
	assert.Equal(t, 2, status)
	assert.Empty(t, stdout)
	assert.Contains(t, stderr, "--node")
}

// A drill looks at the nodes that were named, as doctor does, and at its own.
func TestDrillOfNamedNodes(t *testing.T) {
	location := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(location, "var/remotes"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(location, "var/remotes/cxmrc"), []byte("SSH=false\n"), 0o600))
	t.Setenv("ONE_LOCATION", location)
	t.Setenv("ONE_XMLRPC", "http://127.0.0.1:1/RPC2")
	auth := filepath.Join(t.TempDir(), "auth")
	require.NoError(t, os.WriteFile(auth, []byte("oneadmin:x\n"), 0o600))
	t.Setenv("ONE_AUTH", auth)
	status, _, stderr := tmClvm("doctor", "drill", "san", "node1", "--node", "node2")
	assert.Equal(t, 1, status)
	assert.Contains(t, stderr, "not ready for a drill: oned", "without oned it knows no other nodes")
}

func TestDiagnosis(t *testing.T) {
	var out bytes.Buffer
	found := []doctor.Finding{
		{Check: "ssh", Severity: doctor.OK, Text: "2 nodes answer"},
		{Check: "lock manager", Node: "node2", Severity: doctor.Fail, Text: "not started", Fix: &doctor.Fix{On: "node2", Command: "vgchange --lockstart vg-one"}},
		{Check: "host hook", Severity: doctor.Warn, Text: "hook 7", Fix: &doctor.Fix{Command: "onehook delete 7"}},
	}
	printDiagnosis(found, command.Stdio{Out: &out})
	assert.Equal(t, `ok    ssh: 2 nodes answer
fail  lock manager on node2: not started
      fix on node2: vgchange --lockstart vg-one
warn  host hook: hook 7
      fix on the front-end: onehook delete 7
`, out.String(), "no colours where there is no terminal")
}

func TestGFS2Words(t *testing.T) {
	for _, words := range [][]string{{"gfs2"}, {"gfs2", "format"}, {"gfs2", "erase", "/dev/x"}, {"gfs2", "journals", "--add", "0", "/"}} {
		status, _, stderr := tmClvm(words...)
		assert.Equal(t, 2, status, words)
		assert.NotEmpty(t, stderr)
	}
}

// A volume is told by device-mapper, not by the path that it is named by.
func TestMappedVolume(t *testing.T) {
	dir := t.TempDir()
	put := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o600))
	}
	for _, c := range []struct{ uuid, mapped, volume string }{
		{"LVM-g2TN41ZL0Z2pR2O0cJAdb6nB2OBFpdBsOrptf7DyhJA24GR4BfstgBgckGUlDUwG", "vg--one-home", "vg-one/home"},
		{"mpath-36001405", "mpath-a", "/"},
	} {
		put("uuid", c.uuid)
		put("name", c.mapped)
		group, name, err := mappedVolume(dir)
		require.NoError(t, err)
		assert.Equal(t, c.volume, group+"/"+name)
	}
	group, _, err := mappedVolume(filepath.Join(dir, "of-a-disk"))
	require.NoError(t, err)
	assert.Empty(t, group)
	put("uuid", "LVM-x")
	put("name", "home")
	_, _, err = mappedVolume(dir)
	require.Error(t, err, "it is a volume, and nobody knows which")
	group, _, err = volumeAt("vg-one/home")
	require.NoError(t, err, "it may be off")
	assert.Empty(t, group)
}

// Where nobody can be asked, nothing is done without --yes.
func TestConsent(t *testing.T) {
	var shown bytes.Buffer
	io := command.Stdio{In: &bytes.Buffer{}, Err: &shown}
	require.ErrorIs(t, consent(false, io, "All of it is destroyed.\n"), errNoConsent)
	assert.Equal(t, "All of it is destroyed.\n", shown.String())
	require.NoError(t, consent(true, io, "x"))
}
