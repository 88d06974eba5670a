//go:build oned

package oned

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/opennebula/onedconf"
)

// onecfg accepts an installation with one-clvm, and setup adds the drivers that onecfg skips. oned does not run.
func TestOnecfg(t *testing.T) {
	s := newNativeSite(t)
	require.True(t, s.version.AtLeast(7, 4, 0), "this test needs onecfg's migrator from 7.2 to 7.4")
	const newDriver = "interactive" // OpenNebula 7.4 added this datastore driver.
	listDrivers := func() []string {
		text, err := os.ReadFile(s.etc + "/oned.conf")
		require.NoError(s, err)
		file, err := onedconf.Parse(string(text))
		require.NoError(s, err)
		return file.Config().Argument("DATASTORE_MAD", "-d")
	}
	s.step("setup adds nothing but clvm to current lists", func() {
		stock := listDrivers()
		s.installOneCLVM("frontend")
		assert.Equal(s, append(stock, "clvm"), listDrivers())
		s.requireNoLinksInRemotes()
	})
	s.step("validate, diff and patch", func() {
		s.runOnecfg("validate")
		assert.Contains(s, s.runOnecfg("diff", "--format", "line"), onedconf.MigrateFromFrontEnd)
		s.runOnecfg("patch", "--all", s.file("patch.txt", "/etc/one/oned.conf set MAX_CONN 77\n"))
		assert.Contains(s, s.root("grep ^MAX_CONN %s/oned.conf", s.etc), "77")
	})
	s.step("upgrade", func() {
		s.edit(s.etc+"/oned.conf", ","+newDriver, "")
		s.runOnecfg("upgrade", "--from", "7.2.0", "--to", "7.4.0")
		assert.NotContains(s, listDrivers(), newDriver, "onecfg skips a list that contains clvm")
		s.root("tm-clvm setup frontend --yes")
		assert.Contains(s, listDrivers(), newDriver)
		assert.Contains(s, s.root("tm-clvm setup frontend --dry-run"), "nothing to do")
	})
}

// runOnecfg runs a command of onecfg on this installation and returns its output. onecfg expects the layout of
// OpenNebula's packages, so it works on a copy in that layout, and the configuration is then copied back.
func (s *site) runOnecfg(args ...string) string {
	s.Helper()
	prefix, state := s.TempDir(), s.TempDir()
	s.root("mkdir -p %s/etc %[1]s/var/lib/one", prefix)
	s.root("cp -a %s %s/etc/one", s.etc, prefix)
	s.root("cp -a %s/remotes %s/var/lib/one", s.variable, prefix)
	s.file(state+"/onecfg.conf", "version: "+s.version.String()+"\n")
	env := append(s.environment("root", state), "ONECFG_ETC_DIR="+state, "ONECFG_BACKUP_DIR="+state)
	output := s.typed(run.Cmd{Path: s.programs + "/onecfg", Args: append(args, "--prefix", prefix), Env: env, Dir: "/"})
	s.root("cp -aT %s/etc/one %s", prefix, s.etc)
	return output
}

// requireNoLinksInRemotes checks that no symbolic link exists below remotes. onecfg and scp fail on such a link.
func (s *site) requireNoLinksInRemotes() {
	s.Helper()
	require.NoError(s, filepath.WalkDir(s.variable+"/remotes", func(path string, entry fs.DirEntry, err error) error {
		require.NoError(s, err)
		require.Zero(s, entry.Type()&fs.ModeSymlink, "%s is a symbolic link", path)
		return nil
	}))
}
