package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"one-clvm/agent"
	"one-clvm/agent/facts"
	"one-clvm/cxmrc"
	"one-clvm/internal/assignment"
	"one-clvm/internal/lazyregexp"
	"one-clvm/opennebula"
	"one-clvm/opennebula/onedconf"
	"one-clvm/packaging/ocf"
	"one-clvm/packaging/polkit"
	sudoers "one-clvm/sudoers.d"
	"one-clvm/udev"
)

// Shipped are the files of the suite that a node needs, by the names that doctor print has for them.
var Shipped = map[string]struct{ Path, Mode, Content string }{
	"sudoers":          {facts.SudoersFile, "0440", sudoers.Rule},
	"sudoers-vmm":      {facts.SudoersVMM, "0440", sudoers.VMMRule},
	"sudoers-hook":     {facts.SudoersHook, "0440", sudoers.HookRule},
	"sudoers-settings": {facts.SudoersSettings, "0440", sudoers.Settings},
	"udev":             {facts.UdevFile, "0644", udev.Rules},
	"udev-guests":      {facts.UdevGuests, "0644", udev.Guests},
	"polkit":           {facts.PolkitFile, "0644", polkit.Rules},
	"pkla":             {facts.PolkitOld, "0644", polkit.Authority}, // up to 0.105
	"pacemaker":        {facts.OrderFile, "0644", ocf.Order},
}

// install is how such a file gets to its place. words are those behind its name.
func install(n Node, v *View, name, words, then string) *Fix {
	file := Shipped[name]
	return fix(n.Name, "%s doctor print %s%s | install -D -o root -g root -m %s /dev/stdin %s%s", v.FrontEnd.Program, name, words, file.Mode, file.Path, then)
}

// adviceInError is a command that the error of an agent ends with.
var adviceInError = lazyregexp.New(`run: (ch(?:mod|own) [\w+-]+ [\w./-]+)$`)

func reachable(j *judge) {
	for _, n := range j.Nodes {
		if n.Err == nil {
			continue
		}
		text := n.Err.Error()
		m := adviceInError.FindStringSubmatch(text)
		switch {
		case m != nil:
			j.fail(n.Name, fix(n.Name, "%s", m[1]), "%s", text)
		case agent.IsSudoRefusal(text):
			j.fail(n.Name, install(n, j.View, "sudoers", "", ""), "oneadmin may not start the agent by sudo: %s. If one-clvm is not installed on the node, %s", text, installPackages)
		case strings.Contains(text, "Host key verification"):
			j.fail(n.Name, fix("", "runuser -u oneadmin -- ssh-keyscan %s >> ~oneadmin/.ssh/known_hosts", n.Name), "%s; compare the key with that of the node before you trust it", text)
		case strings.Contains(text, "Permission denied"):
			j.fail(n.Name, fix("", "runuser -u oneadmin -- ssh-copy-id %s", n.Name), "%s", text)
		case strings.Contains(text, "command not found"), strings.Contains(text, "No such file"):
			j.fail(n.Name, nil, "%s; %s", text, installPackages)
		default:
			j.fail(n.Name, fix("", "runuser -u oneadmin -- ssh %s true", n.Name), "%s; the command shows more", text)
		}
	}
	j.ok("%d nodes answer", len(j.Nodes))
	if len(j.Others) > 0 {
		j.ok("%d nodes answer; not asked: %s, whose clusters have no datastore of the suite", len(j.Nodes), strings.Join(j.Others, ", "))
	}
}

// installPackages is the advice for a node whose programs are missing or outdated. There is no command for it: root of
// the front-end cannot log in to the nodes, and programs that run as root must not be copied through oneadmin's account.
const installPackages = "install the front-end's version of one-clvm-common and one-clvm-node on the node, or run the playbook again"

// sudoRule: what is there is as it was shipped, and what the node's part in it needs is there.
func sudoRule(j *judge, n Node, f *facts.Facts) {
	rule(j, n, f, "sudoers", true, "another rule lets oneadmin start the agent, perhaps a wider one")
	rule(j, n, f, "sudoers-vmm", j.usesClusterDriver(j.host(n.Name)), "oneadmin cannot start the VMM driver's end there: no VM is deployed, migrated or stopped")
	rule(j, n, f, "sudoers-hook", f.Hook != nil, "the front-end cannot ask where VMs are")
	checkSudoSettings(j, n, f)
}

// checkSudoSettings checks that facts.SudoersSettings is installed for the original sudo, and is not for sudo-rs.
func checkSudoSettings(j *judge, n Node, f *facts.Facts) {
	switch settings := f.Files[facts.SudoersSettings]; {
	case f.Unknown["sudo"] != "":
	case !f.SudoRS && settings.Missing:
		j.warn(n.Name, install(n, j.View, "sudoers-settings", "", ""), "%s is missing: with requiretty sudo refuses the agent, and with log_input or log_output sudo copies entire disks to its log", facts.SudoersSettings)
	case !f.SudoRS:
		rule(j, n, f, "sudoers-settings", false, "")
	case settings.Content != "":
		j.warn(n.Name, fix(n.Name, "rm %s", facts.SudoersSettings), "sudo-rs rejects the settings in %s and prints errors at each use of sudo", facts.SudoersSettings)
	}
}

// sudoersComment matches a comment line, but not a directive such as #include.
var sudoersComment = lazyregexp.New(`(?m)^#(?: .*)?\n`)

// isEarlierRule reports whether content is the rule as earlier releases shipped it, with the settings inside.
func isEarlierRule(content, rule string) bool {
	earlier := strings.Replace(rule, "!use_pty, env_reset", "!requiretty, !use_pty, !log_input, !log_output, env_reset, !setenv", 1)
	return sudoersComment.ReplaceAllString(content, "") == sudoersComment.ReplaceAllString(earlier, "")
}

// rule is one of sudo's that the suite ships.
func rule(j *judge, n Node, f *facts.Facts, name string, needed bool, without string) {
	want, set := Shipped[name], install(n, j.View, name, "", "")
	file, told := f.Files[want.Path]
	_, isCurrentAgent := f.Files[facts.SudoersSettings] // Earlier agents do not report this file.
	switch {
	case !told, file.Missing && !needed:
	case file.Missing:
		j.fail(n.Name, set, "%s is missing: %s", want.Path, without)
	case file.Content != want.Content && (isCurrentAgent || !isEarlierRule(file.Content, want.Content)):
		j.fail(n.Name, set, "%s is not as it was shipped: oneadmin may do more as root, or less, than it should", want.Path)
	case file.UID != 0 || file.Mode&0o022 != 0 || file.Links:
		j.fail(n.Name, set, "%s can be written by others than root (mode %04o, user %d)", want.Path, file.Mode, file.UID)
	}
}

func versions(j *judge) {
	j.each(func(n Node, f *facts.Facts) {
		told := map[string]string{"tm-clvm": f.Version}
		maps.Copy(told, f.Suite)
		for _, program := range sortedKeys(told) {
			if told[program] != j.FrontEnd.Version {
				j.warn(n.Name, nil, "its %s has version %s, the front-end %s; %s", program, told[program], j.FrontEnd.Version, installPackages)
				return // The advice covers all programs.
			}
		}
	})
	j.ok("%s everywhere", j.FrontEnd.Version)
}

// Clocks that differ more than this are told; GFS2 takes the times of files from the node
// that wrote them.
const (
	skewTold = 2 * time.Second
	skewBad  = 30 * time.Second
)

func clocks(j *judge) {
	j.each(func(n Node, f *facts.Facts) {
		skew := skewOf(n, f)
		if skew.Abs() <= skewTold {
			return
		}
		set := fix(n.Name, "date -s '%+.0f seconds'", -estimateOffset(n, f).Seconds())
		if f.Tools["chronyc"] {
			set = fix(n.Name, "chronyc makestep")
		}
		word := "ahead of"
		if skew < 0 {
			word = "behind"
		}
		j.add(severityOf(skew.Abs() > skewBad), n.Name, set, "its clock is %s %s the front-end's", skew.Abs().Round(100*time.Millisecond), word)
	})
	j.ok("within %s", skewTold)
}

// skewOf is how much a node's clock is ahead of the front-end's at least; negative is behind.
// A node began after it was asked, and ended before its answer was there: only a clock that
// says otherwise is wrong, however long the ways took.
func skewOf(n Node, f *facts.Facts) time.Duration {
	if ahead := f.Finished.Sub(n.Answered); ahead > 0 {
		return ahead
	}
	return min(0, f.Started.Sub(n.Asked))
}

// estimateOffset returns how far the node's clock is ahead of the front-end's clock. Like NTP, it assumes that the request
// and the reply took equally long.
func estimateOffset(n Node, f *facts.Facts) time.Duration {
	return f.Started.Sub(n.Asked)/2 + f.Finished.Sub(n.Answered)/2
}

// oldestLVM has reports in JSON.
const oldestLVM = "2.02.158"

func programs(j *judge) {
	j.each(func(n Node, f *facts.Facts) {
		for _, program := range needed(f) {
			if here, told := f.Tools[program]; told && !here {
				j.fail(n.Name, fix(n.Name, "%s", installerOf(f).install(program)), "%s is not installed", program)
			}
		}
		if f.LVM != nil && older(f.LVM.Version, oldestLVM) {
			j.fail(n.Name, fix(n.Name, "%s", installerOf(f).upgrade("lvm")), "LVM %s is too old: %s is the first with reports in JSON", f.LVM.Version, oldestLVM)
		}
	})
	differing(j)
	savesFiles := slices.ContainsFunc(j.Oned.Datastores, func(ds opennebula.Datastore) bool {
		return ds.Type == opennebula.DatastoreImage && ds.TMMAD == onedconf.StorageDriver // with DS_MAD=clvm, older images may still be files
	})
	if savesFiles && !j.FrontEnd.Installed("qemu-img") {
		j.warn("", fix("", "%s", installer(j.FrontEnd.Installed).install("qemu-img")), "qemu-img is not installed on the front-end: a disk cannot be saved to a QCOW2 image file")
	}
	j.together()
}

// differing: nodes of a cluster lock, and move VMs, together.
func differing(j *judge) {
	newest := map[string]string{}
	j.each(func(_ Node, f *facts.Facts) {
		for program, version := range versionsOf(f) {
			if older(newest[program], version) {
				newest[program] = version
			}
		}
	})
	j.each(func(n Node, f *facts.Facts) {
		versions := versionsOf(f)
		for _, program := range sortedKeys(versions) {
			if older(versions[program], newest[program]) {
				j.warn(n.Name, fix(n.Name, "%s", installerOf(f).upgrade(program)), "%s is %s, and %s on another node: what was tried there may not work here", program, versions[program], newest[program])
			}
		}
	})
}

func versionsOf(f *facts.Facts) map[string]string {
	all := map[string]string{}
	maps.Copy(all, f.Versions)
	if f.LVM != nil && f.LVM.Version != "" {
		all["lvm"] = f.LVM.Version
	}
	return all
}

// needed are the programs that a node cannot do without, for what it is.
func needed(f *facts.Facts) []string {
	if f.LVM == nil && len(f.FileGroups) > 0 {
		return []string{"mkfs.ext4"}
	}
	list := []string{"lvm", "dmsetup", "find"}
	ofLocks := map[string][]string{"dlm": {"lvmlockctl", "dlm_tool"}, "sanlock": {"lvmlockctl", "sanlock"}}
	if f.LVM != nil {
		for _, g := range f.LVM.Groups {
			list = append(list, ofLocks[g.LockManager]...)
		}
	}
	if len(f.GFS2) > 0 {
		list = append(list, "gfs2_edit")
	}
	cfg, err := agentConf(f)
	if err != nil {
		return list // the check of agent.conf tells
	}
	for _, fs := range cfg.List("FSTYPES") {
		program := "mkfs." + fs
		switch {
		case fs == "swap":
			program = "mkswap"
		case fs == "btrfs" && f.Tools["yum"]: // RHEL has none since 8
			continue
		}
		list = append(list, program)
	}
	return list
}

func agentConf(f *facts.Facts) (*cxmrc.Config, error) {
	return cxmrc.Parse(strings.NewReader(f.Files[cxmrc.AgentPath].Content), cxmrc.AgentPath, cxmrc.Agent)
}

func agentConfs(j *judge, n Node, f *facts.Facts) {
	cfg, err := agentConf(f)
	if err != nil {
		j.fail(n.Name, nil, "%v", err)
		return
	}
	if mine, its := j.FrontEnd.Config.String("LV_PREFIX"), cfg.String("LV_PREFIX"); mine != its {
		j.fail(n.Name, setting(n, "LV_PREFIX", mine), "LV_PREFIX is %s, in cxmrc %s: the agent refuses the front-end's disks", its, mine)
	}
	allowed := cfg.List("ALLOWED_VGS")
	for _, group := range j.groupsOn(n) {
		if !slices.Contains(allowed, group) {
			j.fail(n.Name, setting(n, "ALLOWED_VGS", strings.Join(append(allowed, group), " ")), "volume group %s is not in ALLOWED_VGS: every verb there is refused", group)
		}
	}
}

// setting changes a variable in agent.conf, or adds it.
func setting(n Node, name, value string) *Fix {
	return fix(n.Name, "%s", assign(name, name+`="`+value+`"`, cxmrc.AgentPath))
}

// assign is a command after which line is a file's only one that sets a variable. sed alone would
// append nothing to an empty file, nor to a last line that it deletes; $a\ ends one without a newline.
func assign(name, line, file string) string {
	return fmt.Sprintf(`sed -i -e '/^[[:space:]]*%s[[:space:]]*=/d' -e '$a\' %s && echo '%s' >> %s`, name, file, line, file)
}

func udevRules(j *judge, n Node, f *facts.Facts) {
	prefix := j.FrontEnd.Config.String("LV_PREFIX")
	for _, r := range []struct{ name, without string }{
		{"udev", "devices that something else than the suite activates do not belong to oneadmin"},
		{"udev-guests", "udev looks into guests' disks, and the node may start what it finds there: groups of LVM, members of RAID and btrfs"},
	} {
		path := Shipped[r.name].Path
		file, told := f.Files[path]
		if !told || f.LVM == nil {
			continue
		}
		set := install(n, j.View, r.name, " "+prefix, " && udevadm control --reload && udevadm trigger --subsystem-match=block")
		switch {
		case file.Missing:
			j.warn(n.Name, set, "%s is missing: %s", path, r.without)
		case !udev.Covers(prefix, file.Content):
			j.warn(n.Name, set, "%s does not speak of volumes %s-…: %s", path, prefix, r.without)
		}
	}
}

func names(j *judge, n Node, f *facts.Facts) {
	if f.Cluster == nil || len(f.Cluster.Nodes) == 0 {
		return
	}
	var members []string
	for _, member := range f.Cluster.Nodes {
		members = append(members, member.Name)
	}
	if !slices.Contains(members, n.Name) {
		var rename *Fix
		if short, _, _ := strings.Cut(f.Hostname, "."); slices.Contains(members, f.Hostname) {
			rename = fix("", "onehost rename %s %s", n.Name, f.Hostname)
		} else if slices.Contains(members, short) {
			rename = fix("", "onehost rename %s %s", n.Name, short)
		}
		j.fail(n.Name, rename, "OpenNebula calls it %s, and the cluster knows no such node (it has %s): a failover could not be told", n.Name, strings.Join(members, ", "))
	}
}

// QemuSettings are those of libvirt that disks owned by oneadmin need.
var QemuSettings = []struct{ Name, Value string }{{"user", `"oneadmin"`}, {"group", `"oneadmin"`}, {"dynamic_ownership", "0"}}

// restartLibvirt finds out which service runs the VMs: where libvirt is modular (Fedora, RHEL 9), a start of
// libvirtd would stop that.
const restartLibvirt = "systemctl restart $(systemctl -q is-active virtqemud.socket && echo virtqemud || echo libvirtd)"

// GuestShutdown is the unit of libvirt's that systemd must stop after Pacemaker.
const GuestShutdown = "virt-guest-shutdown.target"

func libvirt(j *judge) {
	j.each(func(n Node, f *facts.Facts) {
		file, told := f.Files[facts.QemuFile]
		if !told || file.Missing {
			return
		}
		if p := f.Pacemaker; p != nil && p.After != nil && !slices.Contains(p.After, GuestShutdown) {
			j.fail(n.Name, install(n, j.View, "pacemaker", "", " && systemctl daemon-reload && systemctl start "+GuestShutdown),
				"systemd stops it beside Pacemaker: when this node restarts, its VMs are shut down instead of moved, and then run nowhere")
		}
		for _, s := range QemuSettings {
			if got, _ := assignment.Find(file.Content, s.Name); got.Written != s.Value {
				j.fail(n.Name, fix(n.Name, "%s && %s", assign(s.Name, s.Name+" = "+s.Value, facts.QemuFile), restartLibvirt),
					"%s in %s is %s instead of %s", s.Name, facts.QemuFile, cmp.Or(got.Written, "not set"), s.Value)
			}
		}
		if f.Files[facts.PolkitOld].Missing && f.Files[facts.PolkitFile].Missing && f.Files[facts.LibvirtFile].Content == "" {
			set := install(n, j.View, "polkit", "", "")
			if f.PolkitKeys {
				set = install(n, j.View, "pkla", "", "")
			}
			j.warn(n.Name, set, "nothing that is known here (%s, %s, unix_sock_group) lets oneadmin use libvirt's socket; try on the node: runuser -u oneadmin -- virsh -c qemu:///system list", facts.PolkitOld, facts.PolkitFile)
		}
	})
}

// hookSSH: where a cluster manager starts VMs, its hook must be able to tell. It tried that itself: it
// has a user, a key and known hosts of its own.
func hookSSH(j *judge, n Node, f *facts.Facts) {
	switch {
	case f.Hook != nil && strings.Contains(f.Hook.Error, "Host key verification"):
		j.fail(n.Name, fix(n.Name, "ssh-keyscan %s >> /root/.ssh/known_hosts", j.FrontEnd.Name), "the hook does not know the front-ends of %s: %s; compare the key with that of the front-end before you trust it", f.Hook.Host, f.Hook.Error)
	case f.Hook != nil && f.Hook.Error != "":
		j.fail(n.Name, authorizeHookKey(f.Hook.Key), "the hook cannot reach the front-ends in %s: %s. Each front-end must authorize the node's hook key (docs/hook.md)", f.Hook.Host, f.Hook.Error)
	case f.Hook == nil && (f.Pacemaker != nil || f.RGManager != nil):
		j.warn(n.Name, fix(n.Name, "echo FRONTENDS=%s >> %s", j.FrontEnd.Name, cxmrc.HookPath), "%s names no front-end: nobody tells OpenNebula where the cluster has started VMs; see docs/hook.md for the rest of it", cxmrc.HookPath)
	}
}

// publicKey matches the type and the data of an SSH public key.
var publicKey = lazyregexp.New(`^[a-z0-9@.-]+ [A-Za-z0-9+/]+=*$`)

// authorizeHookKey returns the fix that lets a node's hook key send reports to the front-end. It returns nil if the node
// reported no valid key. The key is validated because root runs the command.
func authorizeHookKey(key string) *Fix {
	if !publicKey.MatchString(key) {
		return nil
	}
	return fix("", `echo 'command="/usr/libexec/one-clvm/one-migrate-hook receive",restrict %s' >> ~oneadmin/.ssh/authorized_keys`, key)
}

// older compares versions such as 2.03.16. What is no number ends a version.
func older(version, than string) bool {
	return slices.Compare(numbers(version), numbers(than)) < 0
}

func numbers(version string) []int {
	var all []int
	for _, part := range strings.Split(version, ".") {
		n, err := strconv.Atoi(part)
		if err != nil {
			break
		}
		all = append(all, n)
	}
	return all
}
