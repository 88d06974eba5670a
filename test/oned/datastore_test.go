//go:build oned

package oned

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"one-clvm/internal/diskimage"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
	"one-clvm/test/lab/cluster"
)

// hostsAre makes the nodes hosts with these drivers.
func (s *site) hostsAre(im, vm string) {
	s.Helper()
	for _, n := range s.Nodes {
		s.creates("onehost create %s --im %s --vm %s", n.Name, im, vm)
	}
}

// clusterHosts makes them hosts of a cluster, as the manual has it for each release.
func (s *site) clusterHosts() {
	switch {
	case onedconf.SupportsRouting(s.version):
		s.hostsAre("kvm", "kvm")
	case s.version.AtLeast(5, 12, 0):
		s.hostsAre("rhcs", "rhcs")
	default:
		s.root("cp -p --remove-destination %s/remotes/im/rhcs-probes.d/poll.sh %[1]s/remotes/im/kvm-probes.d/poll.sh", s.variable)
		s.hostsAre("kvm", "rhcs")
	}
}

// hostsAnswer waits until oned has heard of them: their first probes take an emulated node a minute.
func (s *site) hostsAnswer() {
	s.Helper()
	const monitored = 2
	s.await("the hosts are monitored", stateTime, func() bool {
		list, err := s.oned.Hosts(s.Context())
		require.NoError(s, err)
		ready := 0
		for _, h := range list {
			if h.State == opennebula.HostError {
				require.Fail(s, "a host is in error", s.admin("onehost show %d", h.ID))
			}
			if h.State == monitored {
				ready++
			}
		}
		return ready == len(list)
	})
}

// The datastores: for image files, which OpenNebula's own driver keeps, and the manual's for VMs' disks.
const (
	files = "plain"
	san   = "san"
)

var hasSpace = regexp.MustCompile(`<FREE_MB>[1-9]`)

// makeDatastores makes them; the nodes mount their shared file system where the second one is.
func (s *site) makeDatastores() {
	s.creates("onedatastore create %s", s.file("plain.txt", `NAME   = "plain"
DS_MAD = "fs"
TM_MAD = "clvm"
`))
	id := s.creates("onedatastore create %s", s.file("system.txt", `NAME        = "san"
TYPE        = "SYSTEM_DS"
TM_MAD      = "clvm"
VG_NAME     = "vg-one"
BRIDGE_LIST = "node1 node2"
`))
	at := fmt.Sprintf("%s/datastores/%d", s.variable, id)
	s.onEach("mkdir", "-p", at)
	s.onEach("mount", "--bind", cluster.Home, at)
	s.root("tm-clvm setup frontend --yes")
	require.Contains(s, s.root("tm-clvm setup check"), "nothing is missing")
	s.hasRoom(files)
	s.hasRoom(san)
}

// hasRoom waits until oned has heard how much room a datastore has: before, it puts nothing there.
func (s *site) hasRoom(datastore string) {
	s.Helper()
	s.await(datastore+" is monitored", 2*time.Minute, func() bool {
		return hasSpace.MatchString(s.admin("onedatastore show --xml %s", datastore))
	})
}

// image registers a file in a datastore, and waits until it is there.
func (s *site) image(name, file string, options ...string) (id int) {
	s.Helper()
	id = s.creates("oneimage create --datastore %s --name %s --path %s %s", files, name, file, strings.Join(options, " "))
	s.ready(id)
	return id
}

// ready waits until an image can be used.
func (s *site) ready(id int) {
	s.Helper()
	s.await(fmt.Sprintf("image %d is ready", id), 5*time.Minute, func() bool {
		image, err := s.oned.Image(s.Context(), id)
		require.NoError(s, err)
		require.NotEqual(s, opennebula.ImageError, image.State, "%s", image.Template["ERROR"])
		return image.State == opennebula.ImageReady
	})
}

// source is the disk in the file of an image, which is compressed where the suite has saved it.
func (s *site) source(id int) []byte {
	s.Helper()
	image, err := s.oned.Image(s.Context(), id)
	require.NoError(s, err)
	require.Equal(s, opennebula.ImageReady, image.State)
	content, err := os.ReadFile(image.Source)
	require.NoError(s, err)
	if bytes.HasPrefix(content, []byte(diskimage.QCOW2Magic)) { // of a backup
		var disk []byte
		_, err := diskimage.ReadInOrder(bytes.NewReader(content), func(off int64, p []byte) error {
			disk = append(append(disk, make([]byte, int(off)-len(disk))...), p...)
			return nil
		})
		require.NoError(s, err)
		return disk
	}
	if !bytes.HasPrefix(content, []byte("\x1f\x8b")) {
		return content
	}
	packed, err := gzip.NewReader(bytes.NewReader(content))
	require.NoError(s, err)
	content, err = io.ReadAll(packed)
	require.NoError(s, err)
	return content
}

// bridge is one that the administrator has made on all nodes.
const bridge = "br0"

func (s *site) makeNetwork() {
	s.onEach("modprobe", "-a", "tun", "bridge")
	s.onEach("ip", "link", "add", bridge, "type", "bridge")
	s.onEach("ip", "link", "set", bridge, "up")
	s.createNetwork()
}

// createNetwork creates the virtual network "lan" on the bridge, which must exist on every host.
func (s *site) createNetwork() {
	s.creates("onevnet create %s", s.file("lan.txt", `NAME   = "lan"
VN_MAD = "dummy"
BRIDGE = "br0"
AR     = [ TYPE = "ETHER", SIZE = 10 ]
`))
	// Since 6.0 its driver makes it, after the command has ended.
	s.await("the network is there", time.Minute, func() bool { return !strings.Contains(s.admin("onevnet show lan"), "LOCK_CREATE") })
}
