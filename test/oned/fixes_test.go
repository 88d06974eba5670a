//go:build oned

package oned

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/admin/doctor"
	"one-clvm/internal/run"
	"one-clvm/test/testbed"
)

// Root pastes each fix of doctor that uses OpenNebula's CLI, and the finding disappears. TestRHCSHost runs the fix that
// changes the drivers of a host.
func TestFixes(t *testing.T) {
	s := startNative(t)
	s.step("COMPATIBLE_SYS_DS", s.fixCompatibleDatastores)
	s.step("an unpacked archive", s.fixUnpackedArchive)
	s.step("an image from before the datastore had clvm", s.fixImageDiskType)
	c := &recordedCluster{site: s}
	s.step("a host with another name than its node", c.fixHostName)
	s.step("a node that is not a host", c.fixMissingHost)
	s.step("WIPE=discard on a LUN without discard", c.fixWipe)
	s.step("OpenNebula's hook without a lock manager", c.fixFenceScript)
	s.step("OpenNebula's hook beside a cluster", c.fixHostHook)
	s.step("fixes that only show an object", c.runQueries)
	s.step("the stock probe before OpenNebula 5.12", c.fixOldProbe)
}

// runDoctor runs "tm-clvm doctor" and returns its findings. Some checks always fail on a test host.
func (s *site) runDoctor() []doctor.Finding {
	s.Helper()
	result, err := run.Exec{}.Run(s.Context(), s.asOneadmin("tm-clvm", "doctor", "--json"))
	var found []doctor.Finding
	require.NoError(s, json.Unmarshal(result.Stdout, &found), "%v", err)
	return found
}

func withText(text string) func(doctor.Finding) bool {
	return func(f doctor.Finding) bool { return strings.Contains(f.Text, text) }
}

// pasteFix runs the fix of the first finding that contains text, as root on the front-end, and returns its output.
func (s *site) pasteFix(found []doctor.Finding, text string) string {
	s.Helper()
	i := slices.IndexFunc(found, withText(text))
	require.NotEqual(s, -1, i, "no finding contains %q: %v", text, found)
	require.NotNil(s, found[i].Fix, found[i].Text)
	require.Empty(s, found[i].Fix.On)
	s.Log(found[i].Fix.Command)
	return s.typed(run.Cmd{Path: "sh", Args: []string{"-c", found[i].Fix.Command}, Env: s.environment("root", testbed.Scratch), Dir: "/"})
}

// requireFixWorks pastes the fix of the finding that contains text, and checks that the finding is gone.
func (s *site) requireFixWorks(diagnose func() []doctor.Finding, text string) {
	s.Helper()
	s.pasteFix(diagnose(), text)
	require.False(s, slices.ContainsFunc(diagnose(), withText(text)), "doctor still reports %q", text)
}

func (s *site) updateDatastore(name, attributes string) {
	s.Helper()
	s.admin("onedatastore update %s %s --append", name, s.file("update.txt", attributes+"\n"))
}

// fixCompatibleDatastores lets the scheduler choose the SAN for a VM whose image is in the datastore "default".
func (s *site) fixCompatibleDatastores() {
	s.updateDatastore("default", `COMPATIBLE_SYS_DS = "0,102"`)
	s.updateDatastore(san, "PRIORITY = 1")
	s.hasRoom("default")
	s.ready(s.creates("oneimage create --datastore default --name stock --type DATABLOCK --size 8 --prefix vd"))
	stock := &vm{site: s, id: s.creates("onevm create %s", s.file("stock.txt",
		"NAME = stock\nCPU = 0.1\nMEMORY = 32\nDISK = [ IMAGE = stock ]\nSCHED_DS_RANK = PRIORITY\n"))}
	s.await("oned refuses the scheduler's choice", 3*time.Minute, func() bool {
		_, log := s.logs(stock.id)
		return strings.Contains(s.root("cat %s", log)+s.admin("onevm show stock"), "does not support transfer mode")
	})
	s.requireFixWorks(s.runDoctor, "lists system datastore 102")
	s.admin("onevm hold stock")
	s.admin("onevm release stock")
	assert.Zero(s, stock.is("RUNNING").Last().DatastoreID)
	s.admin("onevm terminate --hard stock")

	s.updateDatastore("default", `COMPATIBLE_SYS_DS = "102"`)
	s.requireFixWorks(s.runDoctor, "lists no system datastore")
}

// fixUnpackedArchive starts from the directory that earlier releases of OpenNebula made of an archive. OpenNebula 7.4
// fails such an import, so the test unpacks the archive in the place of another image.
func (s *site) fixUnpackedArchive() {
	const finding = "is a directory"
	s.updateDatastore(files, `NO_DECOMPRESS = "NO"`)
	s.root("tar -czf /var/tmp/root.tar.gz -C /etc hosts hostname")
	image, err := s.oned.Image(s.Context(), s.image("archive", s.file("/var/tmp/placeholder", "raw data")))
	require.NoError(s, err)
	s.admin("rm %s", image.Source)
	s.admin("tar -xf /var/tmp/root.tar.gz --one-top-level=%s", image.Source)
	s.pasteFix(s.runDoctor(), finding)
	s.admin("oneimage delete archive")
	s.image("archive-again", "/var/tmp/root.tar.gz")
	assert.False(s, slices.ContainsFunc(s.runDoctor(), withText(finding)))
}

func (s *site) fixImageDiskType() {
	s.datastore("older", "DS_MAD = fs\nTM_MAD = shared\n")
	s.ready(s.creates("oneimage create --datastore older --name older --type DATABLOCK --size 8"))
	s.updateDatastore("older", "TM_MAD = clvm")
	s.updateDatastore(san, "VMM_DRIVER = kvm")
	s.requireFixWorks(s.runDoctor, "images registered before")
}
