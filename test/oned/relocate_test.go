//go:build oned

package oned

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/opennebula"
	"one-clvm/test/lab/cluster"
)

// A VM with a persistent image on the SAN cannot move to another VG. From each state in which oned leaves the VM
// after the refusal, the commands in the error message must lead back to a running VM with its data.
func TestRefusedRelocation(t *testing.T) {
	s := startAlone(t)
	web := &vm{site: s}
	written := map[int][]byte{0: random(1 << 20), 1: random(1 << 20)}
	var first, second int // IDs of the system datastores
	runsIn := func(datastore int) {
		s.Helper()
		require.Equal(s, datastore, web.is("RUNNING").Last().DatastoreID)
		for id, data := range written {
			disk := web.openDisk(id)
			found := make([]byte, len(data))
			_, err := io.ReadFull(disk, found)
			require.NoError(s, err)
			require.NoError(s, disk.Close())
			assert.True(s, bytes.Equal(data, found), "disk %d has lost its data", id)
		}
	}
	s.step("a VM with a persistent image", func() {
		s.root("tm-clvm setup node --vg %s --vg vg-two --yes", cluster.Group)
		s.root("tm-clvm vg create vg-two --size 1G")
		s.datastore("second", "TYPE = \"SYSTEM_DS\"\nTM_MAD = \"clvm\"\nVG_NAME = \"vg-two\"\nBRIDGE_LIST = \"fe\"\n")
		s.ready(s.creates("oneimage create --datastore images --name kept --type DATABLOCK --persistent --path %s", s.file("/var/tmp/kept.img", string(random(4<<20)))))
		web.id = s.creates("onevm create --hold %s", s.file("vm.txt", `NAME   = "web"
CPU    = 0.1
MEMORY = 32
DISK   = [ IMAGE = "disk" ]
DISK   = [ IMAGE = "kept" ]
`))
		s.admin("onevm deploy web fe %s", san)
		first = web.is("RUNNING").Last().DatastoreID
		second = first + 1
		for id, data := range written {
			disk := web.openDisk(id)
			_, err := disk.Write(data)
			require.NoError(s, err)
			require.NoError(s, disk.Close())
		}
	})
	s.step("migrate the running VM", func() {
		s.admin("onevm migrate web fe second")
		web.followAdvice("PROLOG_MIGRATE_FAILURE")
		runsIn(first)
	})
	s.step("migrate with a power-off", func() {
		s.admin("onevm migrate --poff-hard web fe second")
		web.followAdvice("PROLOG_MIGRATE_FAILURE")
		runsIn(first)
	})
	for _, c := range []struct{ action, state, move, failure string }{
		{"poweroff --hard", "POWEROFF", "migrate", "PROLOG_MIGRATE_POWEROFF_FAILURE"},
		{"suspend", "SUSPENDED", "migrate", "PROLOG_MIGRATE_SUSPEND_FAILURE"},
		{"undeploy --hard", "UNDEPLOYED", "deploy", "PROLOG_UNDEPLOY_FAILURE"},
		{"stop", "STOPPED", "deploy", "PROLOG_RESUME_FAILURE"},
	} {
		s.step(c.move+" from "+c.state, func() {
			s.admin("onevm %s web", c.action)
			web.is(c.state)
			s.admin("onevm %s web fe second", c.move)
			web.followAdvice(c.failure)
			if c.move == "migrate" {
				web.is(c.state)
				s.admin("onevm resume web")
			}
			runsIn(first)
		})
	}
	s.step("detach the image and migrate", func() {
		s.admin("onevm poweroff --hard web")
		web.is("POWEROFF")
		s.admin("onevm disk-detach web 1")
		web.is("POWEROFF")
		delete(written, 1)
		s.admin("onevm migrate web fe second")
		s.await("the migration starts", stateTime, func() bool { return strings.Contains(web.readLog(), "PROLOG_MIGRATE_POWEROFF") })
		web.is("POWEROFF")
		s.admin("onevm resume web")
		runsIn(second)
	})
}

// openDisk opens a disk of a VM that runs on this machine, through the link in the VM directory.
func (v *vm) openDisk(id int) *os.File {
	v.Helper()
	path := fmt.Sprintf("%s/datastores/%d/%d/disk.%d", v.variable, v.is("RUNNING").Last().DatastoreID, v.id, id)
	disk, err := os.OpenFile(path, os.O_RDWR|os.O_SYNC, 0)
	require.NoError(v, err)
	return disk
}

// readLog returns the VM's log.
func (v *vm) readLog() string {
	v.Helper()
	path, _ := v.logs(v.id)
	log, err := os.ReadFile(path)
	require.NoError(v, err)
	return string(log)
}

// advisedCommand matches a quoted OpenNebula command in an error message.
var advisedCommand = regexp.MustCompile(`"(one(?:vm|db) [^"]+)"`)

// followAdvice waits until the VM is in a failure state, and runs the commands that the last error in its log
// names. It empties the log, so that only later errors fail the test.
func (v *vm) followAdvice(failure string) {
	v.Helper()
	state := func() opennebula.LCMState {
		now, err := v.oned.VM(v.Context(), v.id)
		require.NoError(v, err)
		return now.LCMState
	}
	v.await("the migration fails", stateTime, func() bool { return state().Failed() })
	require.Equal(v, failure, state().String())
	log := v.readLog()
	var commands [][]string
	for line := range strings.Lines(log) {
		if found := advisedCommand.FindAllStringSubmatch(line, -1); found != nil {
			commands = found
		}
	}
	require.NotEmpty(v, commands, log)
	path, _ := v.logs(v.id)
	require.NoError(v, os.Truncate(path, 0))
	for _, command := range commands {
		v.admin("%s", command[1])
	}
	v.await("the VM leaves "+failure, stateTime, func() bool { return state().String() != failure })
}
