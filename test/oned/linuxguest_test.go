//go:build oned

package oned

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/test/lab/cluster"
	"one-clvm/test/linuxguest"
	"one-clvm/test/testbed"
)

// linuxGuestFiles is the copy of the files of test/linuxguest that TestMain makes.
const linuxGuestFiles = testbed.Scratch + "/linuxguest"

// Two Linux guests with qemu-guest-agent run in the libvirt of this machine, one from a QCOW2 image and one from a
// tar image.
func TestLinuxGuest(t *testing.T) {
	s := startNative(t)
	var cloud, tar *vm
	s.step("deploy", func() {
		s.createLinuxImages()
		cloud = s.deployLinuxVM("cloud", "")
		tar = s.deployLinuxVM("tar", `, KERNEL_DS = "$FILE[IMAGE=vmlinuz]", INITRD_DS = "$FILE[IMAGE=initrd]", ROOT = "vda", KERNEL_CMD = "`+linuxguest.KernelOptions+`"`)
		s.root("tm-clvm setup node --vg %s --vg vg-two --yes", cluster.Group)
		s.root("tm-clvm vg create vg-two --size 2G")
		s.datastore("second", "TYPE = \"SYSTEM_DS\"\nTM_MAD = \"clvm\"\nVG_NAME = \"vg-two\"\nBRIDGE_LIST = \"fe\"\n")
		s.datastore("backups", "TYPE = \"BACKUP_DS\"\nTM_MAD = \"-\"\nDS_MAD = \"rsync\"\nRSYNC_HOST = \"fe\"\nRSYNC_USER = \"oneadmin\"\n")
	})
	s.step("the guests boot and read their context", func() {
		cloud.awaitOutput("hostname; grep -o '^/dev/vda[^ ]* / ' /proc/mounts", "cloud\n/dev/vda1 /")
		tar.awaitOutput("hostname; grep -o '^/dev/vda[^ ]* / ' /proc/mounts", "tar\n/dev/vda /")
	})
	s.step("the guest sees a hot-plugged disk", func() {
		s.admin("onevm disk-attach cloud --file %s", s.file("disk.txt",
			`DISK = [ TYPE = "fs", FORMAT = "raw", SIZE = 16, DEV_PREFIX = "vd", CACHE = "writeback", VIRTIO_BLK_QUEUES = 2, IOTHREAD = 2, SERIAL = "hot" ]`))
		cloud.awaitOutput("cat /sys/block/vdb/size /sys/block/vdb/serial", "32768\nhot")
		domain := s.nativeVirsh("dumpxml one-%d", cloud.id)
		assert.Regexp(s, `<driver name='qemu' type='raw' cache='writeback' discard='unmap' iothread='2' queues='2'/>`, domain)
	})
	s.step("the guest sees a resized disk", func() {
		cloud.is("RUNNING")
		s.admin("onevm disk-resize cloud 2 32") // A file-backed VG extends an open volume only into adjacent free space.
		cloud.awaitOutput("cat /sys/block/vdb/size", "65536")
	})
	s.step("the guest is frozen for a backup", func() {
		s.admin("onevm backup tar -d backups")
		tar.awaitOutput("cat /run/freezes", "freeze\nthaw")
		tar.is("RUNNING")
		s.ready(s.backup())
		assert.NotContains(s, s.admin("onevm show tar"), "FS_FREEZE failed")
	})
	s.step("resume synchronizes the clock", func() {
		tar.checkClockAndMemory(func() {
			s.admin("onevm suspend tar")
			tar.is("SUSPENDED")
			s.admin("onevm resume tar")
		})
	})
	s.step("a cold migration to another VG keeps the guest's memory", func() {
		cloud.checkClockAndMemory(func() {
			s.admin("onevm migrate cloud %s second", frontEnd)
			s.await("the VM is restored", stateTime, func() bool { return strings.Contains(cloud.readLog(), "BOOT_MIGRATE") })
		})
		assert.Equal(s, 2, strings.Count(s.nativeVirsh("domblklist one-%d", cloud.id), "/vg-two/"))
	})
	s.step("the guest powers itself off", func() {
		cloud.runInGuest("(sleep 1; poweroff -f) >/dev/null 2>&1 &")
		cloud.is("POWEROFF")
		s.admin("onevm resume cloud")
	})
	s.step("terminate destroys a guest that ignores ACPI", func() {
		s.edit("/var/tmp/one/etc/vmm/kvm/kvmrc", `SHUTDOWN_TIMEOUT=\d+`, "SHUTDOWN_TIMEOUT=5")
		tar.runInGuest("killall acpid")
		s.admin("onevm terminate tar")
		tar.is("DONE")
		log, err := os.ReadFile(fmt.Sprintf("/var/log/libvirt/qemu/one-%d.log", tar.id))
		require.NoError(s, err)
		assert.Contains(s, string(log), "reason=destroyed")
	})
	s.step("the guest that powered off starts again", func() {
		cloud.awaitOutput("wc -l </boots", "2")
		s.admin("onevm terminate --hard cloud")
		cloud.is("DONE")
		assert.Empty(s, strings.TrimSpace(s.nativeVirsh("list --all --name")))
	})
}

// createLinuxImages registers the images "cloud" and "tar", and the kernel and RAM disk of the tar image.
func (s *site) createLinuxImages() {
	const directory = "/var/tmp/linuxguest/"
	s.root("cp -r %s %s", linuxGuestFiles, directory)
	s.root("chmod -R a+rX %s", directory)
	s.hasRoom("files")
	var images []int
	for _, c := range [][4]string{
		{"images", "cloud", linuxguest.QCOW2, ""},
		{"images", "tar", linuxguest.Tar, "MODE = TGZ\nFSTYPE = ext4\nSIZE = 64"},
		{"files", "vmlinuz", linuxguest.Kernel, "TYPE = KERNEL"},
		{"files", "initrd", linuxguest.Initrd, "TYPE = RAMDISK"},
	} {
		template := fmt.Sprintf("NAME = %q\nPATH = %q\n%s\n", c[1], directory+c[2], c[3])
		images = append(images, s.creates("oneimage create --datastore %s %s", c[0], s.file(c[1]+".txt", template)))
	}
	for _, image := range images {
		s.ready(image)
	}
}

// deployLinuxVM deploys a VM of the image with the same name. boot is appended to the attributes of OS.
func (s *site) deployLinuxVM(name, boot string) *vm {
	s.Helper()
	id := s.creates("onevm create --hold %s", s.file(name+"-vm.txt", fmt.Sprintf(`NAME     = "%s"
CPU      = 0.1
MEMORY   = 192
DISK     = [ IMAGE = "%[1]s", DEV_PREFIX = "vd" ]
OS       = [ MACHINE = "pc"%s ]
FEATURES = [ GUEST_AGENT = "yes", IOTHREADS = 2 ]
CONTEXT  = [ SET_HOSTNAME = "%[1]s", TARGET = "hda" ]
BACKUP_CONFIG = [ FS_FREEZE = "AGENT" ]
`, name, boot)))
	s.admin("onevm deploy %d %s %s", id, frontEnd, san)
	return &vm{site: s, id: id}
}

// checkClockAndMemory sets the guest's clock back and calls interrupt. It then checks that the guest has the right
// time, and that the guest has not rebooted.
func (v *vm) checkClockAndMemory(interrupt func()) {
	v.Helper()
	v.is("RUNNING")
	v.runInGuest("echo kept >/run/memory; date -s @1000000000")
	require.Equal(v, "2001", v.runInGuest("date +%Y"))
	began := time.Now().Add(-time.Minute)
	interrupt()
	v.awaitOutput("[ $(date +%s) -gt "+strconv.FormatInt(began.Unix(), 10)+" ] && echo synchronized", "synchronized")
	assert.Equal(v, "kept", v.runInGuest("cat /run/memory"))
}

// awaitOutput waits until the VM is RUNNING and a shell command in the guest prints want.
func (v *vm) awaitOutput(command, want string) {
	v.Helper()
	var last string
	v.await(fmt.Sprintf("%q prints %q", command, want), 3*time.Minute, func() bool {
		v.is("RUNNING")
		output, err := v.tryInGuest(command)
		if result := fmt.Sprintf("%q, error: %v", output, err); result != last {
			v.Log(result)
			last = result
		}
		return output == want
	})
}

// runInGuest runs a shell command in the guest, and returns its output.
func (v *vm) runInGuest(command string) string {
	v.Helper()
	output, err := v.tryInGuest(command)
	require.NoError(v, err)
	return output
}

// guestProcess is the guest agent's answer to guest-exec and guest-exec-status.
type guestProcess struct {
	PID    int    `json:"pid"`
	Exited bool   `json:"exited"`
	Output []byte `json:"out-data"`
}

// tryInGuest is runInGuest for a guest whose agent may not answer yet.
func (v *vm) tryInGuest(command string) (string, error) {
	started, err := v.callGuestAgent("guest-exec", map[string]any{"path": "/bin/sh", "arg": []string{"-c", command}, "capture-output": true})
	var status guestProcess
	for err == nil && !status.Exited {
		status, err = v.callGuestAgent("guest-exec-status", map[string]any{"pid": started.PID})
	}
	return strings.TrimSpace(string(status.Output)), err
}

// callGuestAgent sends one command to the guest agent, and returns the answer.
func (v *vm) callGuestAgent(command string, arguments map[string]any) (guestProcess, error) {
	request, err := json.Marshal(map[string]any{"execute": command, "arguments": arguments})
	require.NoError(v, err)
	result, err := run.Exec{}.Run(v.Context(), run.Cmd{Path: "virsh", Args: []string{
		"-c", "qemu:///system", "qemu-agent-command", "--timeout", "60", fmt.Sprintf("one-%d", v.id), string(request),
	}})
	var answer struct {
		Return guestProcess `json:"return"`
	}
	if err == nil {
		err = json.Unmarshal(result.Stdout, &answer)
	}
	return answer.Return, err
}

// copyLinuxGuest builds the guest, which requires the network, and copies its files to a directory.
func copyLinuxGuest(to string) error {
	directory, err := linuxguest.Build(context.Background(), os.Stderr)
	if err != nil {
		return err
	}
	return os.CopyFS(to, os.DirFS(directory))
}
