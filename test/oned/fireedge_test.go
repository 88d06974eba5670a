//go:build oned

package oned

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
)

const fireEdgeAddress = "127.0.0.1:2616"

// fireEdgeServer returns the path of FireEdge's main script.
func (i installation) fireEdgeServer() string {
	if i.location != "" {
		return i.location + "/lib/fireedge/dist/index.js"
	}
	return "/usr/lib/one/fireedge/dist/index.js"
}

// findGuacd returns the path of the console proxy, which OpenNebula's package installs outside PATH.
func findGuacd() (string, error) {
	const packaged = "/usr/share/one/guacd/sbin/guacd"
	if _, err := os.Stat(packaged); err == nil {
		return packaged, nil
	}
	return run.LookPath("guacd")
}

// requireFireEdge fails the test at once if a program that Sunstone needs is missing.
func requireFireEdge(t *testing.T) {
	t.Helper()
	i, err := findInstallation()
	require.NoError(t, err)
	require.FileExists(t, i.fireEdgeServer(), "FireEdge is missing: install the package opennebula-fireedge, or build and install FireEdge from OpenNebula's source")
	require.True(t, run.Installed("node"), "Node.js is missing: install the package nodejs")
	_, err = findGuacd()
	require.NoError(t, err, "guacd is missing: install the package opennebula-guacd, or guacamole-server with VNC support")
}

// startFireEdge starts FireEdge and guacd on the test's loopback interface, without the support portal.
func (s *site) startFireEdge() {
	s.edit(s.etc+"/fireedge-server.conf", `(?m)^host: .*`, "host: '127.0.0.1'")
	s.edit(s.etc+"/fireedge/sunstone/sunstone-server.conf", `(?m)^support_url: .*`, "support_url: ''")
	// Sunstone 7.4 plots the CPU and memory of VMs only on the dashboard, in cards that no stock view enables.
	s.edit(s.etc+"/fireedge/sunstone/views/admin/dashboard-tab.yaml", `(?m)^cards:\n`, "${0}  - id: cpu-chart\n  - id: memory-chart\n")
	guacd, err := findGuacd()
	require.NoError(s, err)
	proxy := s.asOneadmin(guacd, "-f", "-b", "127.0.0.1", "-L", "debug")
	proxy.Stderr, err = os.Create("/var/log/guacd.log")
	require.NoError(s, err)
	s.daemon(proxy)
	ended := s.daemon(s.asOneadmin("node", s.fireEdgeServer()))
	s.await("FireEdge listens", 2*time.Minute, func() bool {
		select {
		case err := <-ended:
			require.FailNow(s, "FireEdge has ended", "%v", err)
		default:
		}
		connection, err := new(net.Dialer).DialContext(s.Context(), "tcp", fireEdgeAddress)
		return err == nil && connection.Close() == nil
	})
}
