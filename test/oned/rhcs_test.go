//go:build oned

package oned

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/admin/doctor"
)

// A host that an earlier release registered with --im rhcs --vm rhcs is upgraded and converted while its VM runs.
func TestRHCSHost(t *testing.T) {
	s := newNativeSite(t)
	web := &vm{site: s}
	s.step("an rhcs host runs the probes of an earlier release", func() {
		s.shortenProbePeriods()
		s.startNativeHost()
		s.installNative()
		s.restoreReleasedProbes()
		s.startOned()
		s.createNativeHost("rhcs")
		s.hostsAnswer()
	})
	s.step("the new files are installed, and a VM starts", func() {
		s.installFiles("frontend", "node")
		s.requireNoLinksInRemotes()
		s.createLocalDatastores()
		web.id = s.createBootSectorVM("web")
		s.admin("onevm deploy web %s %s", frontEnd, san)
		web.awaitNativeBoots(1)
	})
	s.step("setup replaces the host's probes", func() {
		require.FileExists(s, "/var/tmp/one/im/rhcs-probes.d/vm/status/one-clvm")
		require.NoError(s, os.Remove(s.variable+"/remotes/.one-clvm-synced")) // The earlier setup ran without --run.
		assert.Contains(s, s.root("tm-clvm setup frontend --yes --run"), "onehost forceupdate")
		web.awaitMonitoringValues()
	})
	s.step("a UUID as DEPLOY_ID", func() {
		web.awaitUUID()
		s.admin("onevm poweroff --hard web")
		web.is("POWEROFF")
		s.admin("onevm resume web")
		web.awaitNativeBoots(2)
	})
	s.step("the command of doctor converts the host", func() {
		found := s.runHostsCheck()
		require.NotNil(s, found.Fix, found.Text)
		s.typed(s.asOneadmin("sh", "-c", found.Fix.Command))
		host := s.admin("onehost show --xml %s", frontEnd)
		assert.Contains(s, host, "<IM_MAD><![CDATA[kvm]]>")
		assert.Contains(s, host, "<VM_MAD><![CDATA[kvm]]>")
		assert.Contains(s, s.runHostsCheck().Text, "still have the VM_MAD rhcs")
		web.awaitNativeBoots(2)
	})
	s.step("the VM gets the VM_MAD kvm", func() {
		s.admin("onevm undeploy --hard web")
		web.is("UNDEPLOYED")
		s.admin("onevm deploy web %s %s", frontEnd, san)
		web.awaitNativeBoots(3)
		assert.Equal(s, "kvm", web.is("RUNNING").Last().VMMAD)
		assert.Equal(s, doctor.OK, s.runHostsCheck().Severity)
		web.awaitUUID()
		s.admin("onevm terminate --hard web")
		web.is("DONE")
		assert.NotContains(s, s.nativeVirsh("list --all --name"), "one-")
	})
}

// restoreReleasedProbes replaces the probes of rhcs hosts with the links and scripts of earlier releases.
func (s *site) restoreReleasedProbes() {
	im := s.variable + "/remotes/im"
	require.NoError(s, os.RemoveAll(im+"/rhcs.d"))
	for link, target := range map[string]string{"/rhcs.d": "kvm.d", "/rhcs-probes.d/host": "../kvm-probes.d/host", "/../etc/im/rhcs-probes.d": "kvm-probes.d"} {
		require.NoError(s, os.Symlink(target, im+link))
	}
	for _, kind := range []string{"status", "monitor", "snapshot", "execution"} {
		require.NoError(s, os.MkdirAll(filepath.Join(im, "rhcs-probes.d/vm", kind), 0o755))
	}
	for _, kind := range []string{"status", "monitor"} {
		s.root("cp -p %s/rhcs-probes.d/poll.sh %[1]s/rhcs-probes.d/vm/%s/one-clvm", im, kind)
	}
}

// awaitUUID waits until OpenNebula's status probe has replaced the VM's DEPLOY_ID with the UUID of its domain. The
// probe does so for each VM that is not a cluster resource.
func (v *vm) awaitUUID() {
	v.await("DEPLOY_ID is a UUID", 5*time.Minute, func() bool { return domainUUID.MatchString(v.is("RUNNING").DeployID) })
}

// runHostsCheck runs doctor and returns the only finding of the check "hosts".
func (s *site) runHostsCheck() doctor.Finding {
	s.Helper()
	found := slices.DeleteFunc(s.runDoctor(), func(f doctor.Finding) bool { return f.Check != "hosts" })
	require.Len(s, found, 1)
	return found[0]
}
