package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"one-clvm/agent/facts"
	"one-clvm/internal/lazyregexp"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
)

func onedAnswers(j *judge) {
	if j.Oned.Err != nil {
		j.fail("", fix("", "systemctl start opennebula"), "oned does not answer: %v", j.Oned.Err)
	}
	j.ok("%d hosts, %d VMs", len(j.Oned.Hosts), len(j.Oned.VMs))
}

// hostHooks: two that recover VMs destroy disks. The cluster is one. Without any, the hook must say that the lost host
// is off, where no lock manager can.
func hostHooks(j *judge) {
	clustered := false
	j.each(func(_ Node, f *facts.Facts) {
		clustered = clustered || f.Cluster != nil || f.RGManager != nil
	})
	for _, h := range j.Oned.Hooks {
		called := strings.TrimSpace(h.Command + " " + h.Arguments)
		switch {
		case !h.OnHostError():
		case clustered && h.ID == opennebula.None:
			j.fail("", fix("", `sed -i.bak '/^HOST_HOOK *=/{:a;/\]/!{N;ba;};/"ERROR"/d}' /etc/one/oned.conf && systemctl restart opennebula`), "oned.conf has a hook for lost hosts (%s): OpenNebula and the cluster would both start their VMs again", h.Command)
		case clustered:
			j.fail("", fix("", "onehook delete %d", h.ID), "hook %d (%s, %s) acts on lost hosts: OpenNebula and the cluster would both start their VMs again", h.ID, h.Name, called)
		default:
			hookWithoutLocks(j, h, called)
		}
	}
}

// hookWithoutLocks: where no lock manager knows whether a lost host still uses a VM's disks, only OpenNebula's word
// that the host is off lets others have them.
func hookWithoutLocks(j *judge, h opennebula.Hook, called string) {
	script, group := j.fenceScript(h), j.unlocked()
	if script == "" || group == "" {
		return
	}
	why := fmt.Sprintf("the hook for lost hosts (%s) cannot start their VMs on others: volume group %s has no lock manager, and its disks stay where they are until the host is OFFLINE", called, group)
	switch {
	case slices.Contains(strings.Fields(h.Arguments), "-u"):
		j.fail("", nil, "%s. Take -u out of its arguments, so that it fences the host, and have %s run onehost offline then", why, script)
	case !saysOff(script):
		j.fail("", fix("", `sed -i.bak 's/exit 0/onehost offline "$HOST_ID" \&\& exit 0/' %s`, script), "%s. %s must run onehost offline once it has fenced the host", why, script)
	}
}

// unlocked is a volume group without a lock manager that several nodes see; "" for none.
func (v *View) unlocked() string {
	for _, group := range v.groups() {
		seen := map[string]bool{} // by UUID: nodes may have groups of that name on disks of their own
		for _, n := range v.Nodes {
			if n.Facts == nil {
				continue
			}
			g, ok := state(n.Facts, group)
			if !ok || g.LockManager != lvm.NoLockManager {
				continue
			}
			if seen[g.UUID] {
				return group
			}
			seen[g.UUID] = true
		}
	}
	return ""
}

// fenceScript is what OpenNebula's own hook, since 5.4, fences a lost host by; "" for another hook.
func (v *View) fenceScript(h opennebula.Hook) string {
	dir, name := filepath.Split(h.Command)
	if name != "host_error.rb" {
		return ""
	}
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(v.FrontEnd.Remotes, "hooks", dir)
	}
	return filepath.Join(dir, "fence_host.sh")
}

var offline = lazyregexp.New(`(?m)^[^#\n]*\bonehost offline\b`)

// saysOff says whether a script tells OpenNebula that the host is off; so does one that cannot be read.
func saysOff(script string) bool {
	text, err := os.ReadFile(script)
	return err != nil || offline.MatchString(string(text))
}

func onedConf(j *judge) {
	if j.Oned.Daemon == nil {
		j.ok("not told by this version of oned")
		return
	}
	set := fix("", "%s setup frontend --yes --run && systemctl restart opennebula", j.FrontEnd.Program)
	w := onedconf.Wiring{Release: j.FrontEnd.OpenNebula}
	for _, ds := range w.DriverAttributes(j.Oned.Datastores, j.Oned.Files) {
		without := "oned counts its disks where they take no space, forgets their snapshots, or lists some that are gone"
		switch ds.Type {
		case opennebula.DatastoreSystem:
			without = "volatile disks and swap are files to libvirt, and QEMU 6 and newer do not start a VM with one"
		case opennebula.DatastoreFile:
			without = "no kernel or initrd of it reaches a node, and VMs with KERNEL_DS do not start"
		}
		j.warn("", set, "datastore %d needs %s in its template: else %s", ds.ID, strings.ReplaceAll(opennebula.TemplateText(ds.Missing), "\n", ", "), without)
	}
	w.Stores = slices.ContainsFunc(j.Oned.Datastores, func(ds opennebula.Datastore) bool { return ds.DSMAD == onedconf.StorageDriver })
	for _, h := range j.Oned.Hosts {
		w.Clusters = w.Clusters || h.VMMAD == onedconf.ClusterDriver
	}
	for _, gap := range w.Gaps(j.Oned.Daemon) {
		j.fail("", set, "%s", gap.Problem)
	}
	if w.Clusters && !w.Release.AtLeast(5, 12, 0) && onedconf.ForeignPoll(j.FrontEnd.Remotes) {
		j.fail("", fix("", "cp -p --remove-destination %s/im/rhcs-probes.d/poll.sh %[1]s/im/kvm-probes.d/poll.sh && runuser -u oneadmin -- onehost sync --force", j.FrontEnd.Remotes),
			"hosts are asked for VMs by OpenNebula's own poll.sh, which an upgrade brings back: a VM that the cluster or a verb just works on would be POWEROFF")
	}
	vmDrivers(j)
}

// vmDrivers: the driver of each host's VMs must be known to oned.
func vmDrivers(j *judge) {
	const clusterVMM = onedconf.ClusterDriver
	for _, h := range j.Oned.Hosts {
		name := h.VMMAD
		if _, there := j.Oned.Daemon.Driver("VM_MAD", name); name != "" && name != clusterVMM && !there && j.first(name) { // that of the cluster is one of the gaps
			j.fail("", fix("", "grep -n VM_MAD /etc/one/oned.conf"), "oned.conf has no VM_MAD %s, which host %s uses: no VM is started there", name, h.Name)
		}
	}
}

// images: those of our datastores must be what their disks are made of.
func images(j *judge) {
	var files []string
	for _, image := range j.Oned.Images {
		i := slices.IndexFunc(j.Oned.Datastores, func(ds opennebula.Datastore) bool {
			return ds.ID == image.DatastoreID && ds.TMMAD == onedconf.StorageDriver
		})
		if i < 0 || image.Type != opennebula.ImageOS && image.Type != opennebula.ImageDatablock {
			continue
		}
		if ds := j.Oned.Datastores[i]; ds.DSMAD != onedconf.StorageDriver && j.Oned.Unpacked[image.ID] {
			j.fail("", j.updateDatastore(ds.ID, "NO_DECOMPRESS", "YES"), "image %d is a directory: OpenNebula unpacks archives in datastore %d. Register it again after the command, or in a datastore with DS_MAD=clvm; compressed disks need MODE in datastore %d from then on", image.ID, ds.ID, ds.ID)
		}
		if j.Oned.Files.Images[image.ID] && !j.FrontEnd.Config.IsShared(image.Source) { // a shared file stays one
			files = append(files, strconv.Itoa(image.ID))
		}
	}
	// The VMM driver for clusters makes block devices of them itself; onedb can do that since 5.4.
	plain := slices.ContainsFunc(j.Oned.Hosts, j.usesStockDriver)
	if len(files) > 0 && plain && j.FrontEnd.OpenNebula.AtLeast(5, 4, 0) {
		j.warn("", fix("", "for id in %s; do runuser -u oneadmin -- onedb change-body image --id $id /IMAGE/DISK_TYPE 2; done", strings.Join(files, " ")),
			"images registered before their datastore had TM_MAD=%s: %s. Their disks are files to libvirt, and QEMU 6 and newer do not start a VM with one; VMs that there are keep theirs", onedconf.StorageDriver, strings.Join(files, ", "))
	}
}
