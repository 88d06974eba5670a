package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"one-clvm/admin/doctor"
	"one-clvm/agent/facts"
	"one-clvm/cxmrc"
	"one-clvm/internal/assignment"
	"one-clvm/internal/run"
	"one-clvm/lvm"
	"one-clvm/packaging/ocf"
	"one-clvm/packaging/polkit"
	sudoers "one-clvm/sudoers.d"
	"one-clvm/udev"
	"one-clvm/vmm/cluster/virsh"
)

// Node is a node of the cluster, this one.
type Node struct {
	Root   string // "/"
	Runner run.Runner
	Groups []string // volume groups that its agent must allow
}

// cxmConf is the configuration of cxm, and hookProgram what it is to call.
const (
	cxmConf     = "/etc/xen/cxm.conf"
	hookProgram = "/usr/libexec/one-clvm/one-migrate-hook"
)

// Changes are those that its files need; none where nothing is missing.
func (n Node) Changes() ([]Change, error) {
	looks := []func() (Change, error){n.agentConf}
	for _, r := range rules {
		looks = append(looks, func() (Change, error) { return n.sudoRule(r) })
	}
	return changes(append(looks, n.planSudoSettings, n.udevRules, n.udevGuests, n.qemu, n.pacemaker, n.planFenceLibrary, n.lvmlockd, n.lvmlocks, n.sanlock, n.watchdog, n.polkit, n.cxm)...)
}

func (n Node) read(path string) (Change, error) { return read(filepath.Join(n.Root, path)) }

// agentConf: what the agent may do. Its rest is for the administrator.
func (n Node) agentConf() (Change, error) {
	c, err := n.read(cxmrc.AgentPath)
	if err != nil {
		return c, err
	}
	if c.Missing {
		if len(n.Groups) == 0 {
			return c, fmt.Errorf("%s is missing, and says which volume groups the agent may touch: name them with --vg", cxmrc.AgentPath)
		}
		var text strings.Builder
		if err := cxmrc.Example(&text, "What the agent of one-clvm may do on this node.", cxmrc.Agent); err != nil {
			return c, err
		}
		c.After = assignment.Set(text.String(), "ALLOWED_VGS", `"`+strings.Join(n.Groups, " ")+`"`, assignment.Tight)
		c.Why, c.Mode = []string{cxmrc.AgentPath + " is missing: the agent does nothing"}, 0o644
		return c, nil
	}
	var missing []string
	c.After, missing = assignment.AddWords(c.Before, "ALLOWED_VGS", n.Groups...)
	allowed, _ := assignment.Find(c.After, "ALLOWED_VGS")
	switch {
	case len(missing) > 0:
		c.Why = []string{fmt.Sprintf("ALLOWED_VGS lacks %s: the agent refuses it", strings.Join(missing, " "))}
	case strings.TrimSpace(allowed.Text) == "":
		c.Why = []string{"ALLOWED_VGS is empty: the agent refuses every volume group; name them with --vg"}
		c.verify = func(context.Context, string) error { return fmt.Errorf("%s: %s", cxmrc.AgentPath, c.Why[0]) }
	}
	return c, nil
}

// shipped is a file of the suite that must be as it was shipped.
func (n Node) shipped(path, content string, mode fs.FileMode) (Change, error) {
	c, err := n.read(path)
	if err != nil {
		return c, err
	}
	c.After, c.Mode = content, mode
	switch st, err := os.Stat(c.Path); {
	case c.Missing:
		c.Why = []string{path + " is missing"}
	case err != nil:
		return c, err
	case c.Before != content:
		c.Why = []string{path + " is not as it was shipped"}
	case st.Mode().Perm()&^mode != 0:
		c.Why = []string{fmt.Sprintf("%s has the mode %04o instead of %04o", path, st.Mode().Perm(), mode)}
	}
	return c, nil
}

// rule is what lets oneadmin start one program as root, and nothing else.
type rule struct{ path, content, program string }

// rules of sudo. A node without a program needs no rule for it; the agent's is always needed.
var rules = []rule{
	{facts.SudoersFile, sudoers.Rule, ""},
	{facts.SudoersVMM, sudoers.VMMRule, "/usr/libexec/one-clvm/vmm-rhcs"},
	{facts.SudoersHook, sudoers.HookRule, hookProgram},
}

func (n Node) sudoRule(r rule) (Change, error) {
	c, err := n.shipped(r.path, r.content, 0o440)
	if _, gone := os.Stat(filepath.Join(n.Root, r.program)); c.Missing && gone != nil {
		return Change{}, err
	}
	c.verify = func(ctx context.Context, content string) error { return n.visudo(ctx, r.path, content) }
	return c, err
}

// visudo has sudo's own program judge a rule: a wrong one locks everybody out.
func (n Node) visudo(ctx context.Context, path, content string) error {
	dir, err := os.MkdirTemp("", "one-clvm-sudoers-")
	if err != nil {
		return err
	}
	file := filepath.Join(dir, "rule")
	err = os.WriteFile(file, []byte(content), 0o440)
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		if _, runErr := n.Runner.Run(ctx, run.Cmd{Path: "visudo", Args: []string{"-c", "-q", "-f", file}}); runErr != nil {
			err = fmt.Errorf("visudo does not take %s, which is left as it is: %w", path, runErr)
		}
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// packaged says whether a package has brought a file that the administrator does not have.
func (n Node) packaged(path string) bool { return n.isFile(facts.Packaged[path]) }

func (n Node) isFile(path string) bool {
	st, err := os.Stat(filepath.Join(n.Root, path))
	return err == nil && st.Mode().IsRegular()
}

func (n Node) udevRules() (Change, error)  { return n.udev(facts.UdevFile, udev.Rules) }
func (n Node) udevGuests() (Change, error) { return n.udev(facts.UdevGuests, udev.Guests) }

// udev has rules for the agent's volumes; those of a package are for volumes with the prefix that
// agent.conf is shipped with.
func (n Node) udev(path, rules string) (Change, error) {
	conf, err := n.read(cxmrc.AgentPath)
	if err != nil {
		return conf, err
	}
	own, prefix := rules, lvm.DefaultPrefix
	if other, set := assignment.Find(conf.Before, "LV_PREFIX"); set {
		own, prefix = udev.For(other.Text, rules), other.Text
	}
	c, err := n.shipped(path, own, 0o644)
	if udev.IsRestricted(c.Before) && udev.Covers(prefix, c.Before) { // the administrator's
		return Change{}, err
	}
	if c.Missing && own == rules && n.packaged(path) {
		return Change{}, err
	}
	c.Then = "udevadm control --reload && udevadm trigger --subsystem-match=block"
	return c, err
}

// qemu: libvirt runs VMs as oneadmin, and leaves devices alone. Without libvirt nothing is
// needed.
func (n Node) qemu() (Change, error) {
	c, err := n.read(facts.QemuFile)
	if err != nil || c.Missing {
		return Change{}, err
	}
	for _, s := range doctor.QemuSettings {
		if got, _ := assignment.Find(c.After, s.Name); got.Written == s.Value {
			continue
		}
		c.Why = append(c.Why, fmt.Sprintf("%s in %s is not %s", s.Name, facts.QemuFile, s.Value))
		c.After = assignment.Set(c.After, s.Name, s.Value, assignment.Spaced)
	}
	c.Then = "systemctl restart " + virsh.Service(n.Root)
	return c, nil
}

// pacemaker: systemd stops it before libvirt. Without either nothing is needed.
func (n Node) pacemaker() (Change, error) {
	const unit = "/systemd/system/pacemaker.service"
	if !n.isFile(facts.QemuFile) || !n.isFile("/usr/lib"+unit) && !n.isFile("/lib"+unit) {
		return Change{}, nil
	}
	c, err := n.shipped(facts.OrderFile, ocf.Order, 0o644)
	if c.Missing && n.packaged(facts.OrderFile) {
		return Change{}, err
	}
	c.Then = "systemctl daemon-reload && systemctl start " + doctor.GuestShutdown
	return c, err
}

// lvmlockdDropIn restarts a crashed lvmlockd and recovers its locks. The argument is the distribution's command.
//
// The same text suits every LVM, so it stays valid after an upgrade of the distribution. A failed recovery must not
// stop lvmlockd, and a timeout must not kill an LVM command.
const lvmlockdDropIn = `[Service]
Restart=on-failure
TimeoutStartSec=0
ExecStartPre=-/usr/libexec/one-clvm/tm-clvm recover-locks --prepare
ExecStart=
ExecStart=%s --adopt 1
ExecStartPost=-/usr/libexec/one-clvm/tm-clvm recover-locks
`

// lvmlockd returns the change that installs lvmlockdDropIn if systemd starts lvmlockd. If Pacemaker starts lvmlockd,
// a crash of lvmlockd gets the node fenced, which releases the locks.
func (n Node) lvmlockd() (Change, error) {
	if !n.enabled("lvmlockd") {
		return Change{}, nil
	}
	unit, err := n.read("/usr/lib/systemd/system/lvmlockd.service")
	if unit.Missing {
		unit, err = n.read("/lib/systemd/system/lvmlockd.service")
	}
	_, command, found := strings.Cut(unit.Before, "\nExecStart=")
	if !found {
		return Change{}, err
	}
	command, _, _ = strings.Cut(command, "\n")
	c, err := n.shipped(facts.LVMLockdFile, fmt.Sprintf(lvmlockdDropIn, command), 0o644)
	c.Then = "systemctl daemon-reload" // it counts from the next start: the locks of this one are in use
	return c, err
}

// lvmlocks starts the locks of the volume groups that are there, and never again: of a SAN over iSCSI none would be.
func (n Node) lvmlocks() (Change, error) {
	const file = "/etc/systemd/system/lvmlocks.service.d/10-one-clvm.conf"
	if !n.enabled("lvmlocks") {
		return Change{}, nil
	}
	c, err := n.shipped(file, "[Unit]\nAfter=multipathd.service open-iscsi.service iscsi.service\n\n[Service]\nExecStartPre=-/usr/bin/udevadm settle\n", 0o644)
	c.Then = "systemctl daemon-reload"
	return c, err
}

// enabled says whether systemd starts a service.
func (n Node) enabled(service string) bool {
	links, _ := filepath.Glob(filepath.Join(n.Root, "/etc/systemd/system/*.wants", service+".service")) // the pattern is right
	return len(links) > 0
}

// sanlock: a node that has lost the SAN must be reset by its watchdog, before others have its locks. Debian's
// does without.
func (n Node) sanlock() (Change, error) {
	c, err := n.read("/etc/default/sanlock")
	const options, without = "sanlock_opts", "-w 0"
	set, _ := assignment.Find(c.Before, options)
	if err != nil || !n.enabled("sanlock") || !strings.Contains(set.Text, without) {
		return Change{}, err
	}
	c.After = assignment.Set(c.Before, options, `"`+strings.TrimSpace(strings.ReplaceAll(set.Text, without, ""))+`"`, assignment.Tight)
	c.Why = []string{options + " has " + without + ": no watchdog resets a node that has lost the SAN, and it goes on writing"}
	return c, nil // it counts from the next start: the leases of this one are in use
}

// watchdog: wdmd has one to open, the kernel's where the node has none of its own.
func (n Node) watchdog() (Change, error) {
	const file = "/etc/systemd/system/wdmd.service.d/10-one-clvm.conf"
	if _, err := os.Stat(filepath.Join(n.Root, "/dev/watchdog")); err == nil || !n.enabled("sanlock") {
		return Change{}, nil
	}
	c, err := n.shipped(file, "[Unit]\nBefore=lvmlocks.service\n\n[Service]\nExecStartPre=/sbin/modprobe softdog\n", 0o644)
	c.Then = "systemctl daemon-reload"
	return c, err
}

// polkit: oneadmin may use libvirt's socket, by whichever way.
func (n Node) polkit() (Change, error) {
	there := map[string]Change{}
	libvirt := filepath.Join(filepath.Dir(facts.LibvirtFile), virsh.Service(n.Root)+".conf")
	for _, path := range []string{facts.QemuFile, libvirt, facts.PolkitOld, facts.PolkitFile} {
		c, err := n.read(path)
		if err != nil {
			return c, err
		}
		there[path] = c
	}
	group, _ := assignment.Find(there[libvirt].Before, "unix_sock_group")
	if n.packaged(facts.PolkitFile) || n.packaged(facts.PolkitOld) {
		return Change{}, nil
	}
	if there[facts.QemuFile].Missing || !there[facts.PolkitOld].Missing || !there[facts.PolkitFile].Missing || group.Text != "" {
		return Change{}, nil
	}
	if !n.isDir(filepath.Dir(facts.PolkitFile)) && n.isDir(filepath.Dir(filepath.Dir(facts.PolkitOld))) { // 0.105 and older
		return n.shipped(facts.PolkitOld, polkit.Authority, 0o644)
	}
	return n.shipped(facts.PolkitFile, polkit.Rules, 0o644)
}

func (n Node) isDir(path string) bool {
	st, err := os.Stat(filepath.Join(n.Root, path))
	return err == nil && st.IsDir()
}

// cxm: it calls the hook after a migration.
func (n Node) cxm() (Change, error) {
	c, err := n.read(cxmConf)
	if err != nil || c.Missing {
		return Change{}, err
	}
	hook, _ := assignment.Find(c.Before, "POST_MIGRATION_HOOK")
	if hook.Text == hookProgram || filepath.Base(hook.Text) == "cxm" { // or the file of hook/entrances
		return Change{}, nil
	}
	c.After = assignment.Set(c.Before, "POST_MIGRATION_HOOK", `"`+hookProgram+`"`, assignment.Tight)
	c.Why = []string{"POST_MIGRATION_HOOK in " + cxmConf + " does not call the hook: OpenNebula is not told of migrations"}
	c.Then = "service cxmd restart"
	return c, nil
}
