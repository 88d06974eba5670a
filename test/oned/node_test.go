//go:build oned

package oned

import (
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/require"

	"one-clvm/test/lab/cluster"
)

// onEach types a line as root on each node.
func (s *site) onEach(argv ...string) {
	s.Helper()
	for _, n := range s.Nodes {
		s.Output(s.T, n, argv...)
	}
}

// rubyPaths has OpenNebula's scripts use the gems of its packages, since 7.0. An empty one leaves them the
// distribution's.
const rubyPaths = "/usr/lib/ruby/vendor_ruby/load_opennebula_paths.rb"

func (s *site) useDistributionGems() {
	for _, n := range s.Nodes {
		require.NoError(s, n.Put(s.Context(), rubyPaths, strings.NewReader(""), 0o644, 0))
	}
}

func (s *site) installNodes() {
	s.useDistributionGems()
	s.installNodePackages()
	s.onEach("tm-clvm", "setup", "node", "--vg", cluster.Group, "--yes")
	if s.location != "" {
		s.onEach("sed", "-i", `s|^#\?HOME_BASE=.*|HOME_BASE="`+s.variable+`/datastores"|`, cluster.AgentConf)
	}
}

func (s *site) installNodePackages() {
	debs, err := filepath.Glob(packages + "/one-clvm-[cn]*.deb")
	require.NoError(s, err)
	install := []string{"dpkg", "-i"}
	for _, deb := range debs {
		to := "/root/" + filepath.Base(deb)
		install = append(install, to)
		for _, n := range s.Nodes {
			require.NoError(s, n.PutFile(s.Context(), deb, to, 0o644))
		}
	}
	s.onEach(install...)
}
