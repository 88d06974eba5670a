package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/command"
	"one-clvm/opennebula"
)

// tmClvm runs the program on words and returns what it printed.
func tmClvm(words ...string) (status int, stdout, stderr string) {
	var out, err bytes.Buffer
	status = tmclvm(words, command.Stdio{In: strings.NewReader(""), Out: &out, Err: &err})
	return status, out.String(), err.String()
}

func TestHelp(t *testing.T) {
	status, stdout, _ := tmClvm("--help")
	assert.Zero(t, status)
	for _, c := range program().Commands() {
		assert.Contains(t, stdout, "  "+c.Name()+" ")
		status, text, _ := tmClvm(c.Name(), "--help")
		assert.Zero(t, status)
		assert.Contains(t, text, c.Short)
	}
	for _, verb := range opennebula.Verbs {
		assert.Contains(t, stdout, "  "+verb+" ")
		status, text, _ := tmClvm(verb, "--help")
		assert.Zero(t, status)
		assert.Contains(t, text, "tm-clvm "+verb+" ")
		assert.Contains(t, text, "docs/verbs.md")
		_, same, _ := tmClvm("help", verb)
		assert.Equal(t, text, same)
		_, err := opennebula.ParseTM(verb, exampleWords(verb))
		assert.NoError(t, err, "the example of %s", verb)
	}
	for _, verb := range opennebula.DatastoreVerbs {
		for _, word := range []string{"datastore/" + verb, "/var/lib/one/remotes/datastore/clvm/" + verb} {
			status, text, _ := tmClvm(word, "--help")
			assert.Zero(t, status)
			assert.Contains(t, text, "tm-clvm datastore/"+verb+" ")
		}
	}
	status, _, _ = tmClvm()
	assert.Equal(t, 2, status)
	status, stdout, _ = tmClvm("--version")
	assert.Zero(t, status)
	assert.Contains(t, stdout, "tm-clvm ")
}

// Two at once on one node would end each other's turn, and another node begin.
func TestPvmoveIsAloneOnItsNode(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "lock")
	lock, err := lockPvmove(dir, "vg-one")
	require.NoError(t, err)
	_, err = lockPvmove(dir, "vg-one")
	require.ErrorContains(t, err, "already moving volumes of vg-one")
	require.NoError(t, lock.Close())
	lock, err = lockPvmove(dir, "vg-one")
	require.NoError(t, err)
	require.NoError(t, lock.Close())
}

func TestWrongWords(t *testing.T) {
	for _, words := range [][]string{
		{"nonsense"}, {"vg"}, {"vg", "grow", "x"}, {"config", "--colour"}, {"volumes", "x"}, {"agent", "x"},
		{"clone"}, {"/var/lib/one/remotes/tm/clvm/clone", "a"}, {"monitor"},
		{"datastore/ln"}, {"datastore/cp"}, {"/var/lib/one/remotes/datastore/clvm/cp"}, {"/var/lib/one/remotes/datastore/clvm/ln", "1"},
	} {
		status, stdout, stderr := tmClvm(words...)
		assert.NotZero(t, status, words)
		assert.NotEqual(t, 42, status, words)
		assert.Empty(t, stdout, words)
		if words[0] != "agent" {
			assert.NotEmpty(t, stderr, words)
		}
		assert.NotContains(t, stderr, "credentials", words)
	}
}

func TestConfig(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cxmrc")
	require.NoError(t, os.WriteFile(file, []byte("VG_NAME=\"vg-one\"\n"), 0o600))
	status, stdout, _ := tmClvm("config", file)
	assert.Zero(t, status)
	assert.Regexp(t, `VG_NAME=vg-one +# .*cxmrc:1`, stdout)
	assert.Regexp(t, `DEFAULT_LV_SIZE=8G +# default`, stdout)
	require.NoError(t, os.WriteFile(file, []byte("VG_NAME=\"vg-one\"\nVG_NAM=x\n"), 0o600))
	status, _, stderr := tmClvm("config", file)
	assert.Equal(t, 1, status)
	assert.Contains(t, stderr, "cxmrc:2")

	hook := filepath.Join(t.TempDir(), "hook.conf") // root's alone
	require.NoError(t, os.WriteFile(hook, []byte("FRONTENDS=\"fe1\"\n"), 0o600))
	_, stdout, stderr = tmClvm("config", hook)
	assert.Regexp(t, `FRONTENDS=fe1 +# .*hook.conf:1|cannot be trusted`, stdout+stderr)
}

func TestVerbName(t *testing.T) {
	assert.Equal(t, "clone", verbName("/var/lib/one/remotes/tm/clvm/clone"))
	assert.Equal(t, "clone", verbName("CLONE"))
}

// What OpenNebula's backup_cancel ends: ps -C ruby -o pid,cmd, with prebackup in the line.
func TestBackupCancelFindsThePrebackup(t *testing.T) {
	name, err := os.ReadFile("/proc/self/comm")
	require.NoError(t, err)
	defer func() { require.NoError(t, os.WriteFile("/proc/self/comm", bytes.TrimSpace(name), 0)) }()
	status, _, _ := tmClvm("prebackup_live")
	assert.NotZero(t, status, "without arguments")
	name, err = os.ReadFile("/proc/self/comm")
	require.NoError(t, err)
	assert.Equal(t, "ruby\n", string(name))
}
