package cluster

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"one-clvm/packaging/remotes"
	"one-clvm/test/build"
	"one-clvm/test/lab/profile"
)

// Where the suite is on a node.
const (
	Program   = "/usr/libexec/one-clvm/tm-clvm"
	Driver    = "/usr/libexec/one-clvm/vmm-rhcs" // of VMs, in the profiles with Pacemaker
	AgentConf = "/etc/one-clvm/agent.conf"
	// Remotes is the nodes' copy of the drivers' scripts, which oned makes and calls.
	Remotes = "/var/tmp/one"
)

// agentConf is the nodes' configuration of the agent. Where two nodes share a group
// without a lock manager, the front-end is its only writer.
func agentConf(p profile.Profile) string {
	text := "ALLOWED_VGS=\"" + Group + "\"\nHOME_BASE=\"/var/lib/one/datastores\"\n"
	if p.Nodes > 1 && p.LockManager == profile.LockNone {
		text += "SINGLE_WRITER=\"True\"\n"
	}
	return text
}

// installProduct puts the suite of this checkout on every node, as a package would.
func (c *Cluster) installProduct(ctx context.Context, program string) error {
	c.program = program
	if program == "" {
		c.program = filepath.Join(c.Directory, filepath.Base(Program))
		if err := build.Program(ctx, c.program, "./cmd/tm-clvm"); err != nil {
			return err
		}
	}
	if c.Profile.Pacemaker {
		if err := build.Program(ctx, c.driver(), "./cmd/vmm-rhcs"); err != nil {
			return err
		}
	}
	return c.each(func(n *Node) error { return c.installOn(ctx, n) })
}

// driver is the program of VMs, as it was built.
func (c *Cluster) driver() string { return filepath.Join(c.Directory, filepath.Base(Driver)) }

func (c *Cluster) installOn(ctx context.Context, n *Node) error {
	root, err := build.Repository()
	if err != nil {
		return err
	}
	files := []file{{c.program, Program, 0o755, 0}, {filepath.Join(root, "sudoers.d/one-clvm"), "/etc/sudoers.d/one-clvm", 0o440, 0},
		{filepath.Join(root, "sudoers.d/one-clvm-settings"), "/etc/sudoers.d/one-clvm-settings", 0o440, 0}}
	for _, rules := range udevRules {
		files = append(files, file{filepath.Join(root, "udev", rules), "/etc/udev/rules.d/" + rules, 0o644, 0})
	}
	if c.Profile.Pacemaker {
		more, err := c.driverFiles(root)
		if err != nil {
			return err
		}
		files = append(files, more...)
	}
	for _, f := range files {
		if err := n.putFile(ctx, f); err != nil {
			return err
		}
	}
	if err := reloadRules(ctx, n); err != nil {
		return err
	}
	return n.Put(ctx, AgentConf, strings.NewReader(agentConf(c.Profile)), 0o644, 0)
}

// reloadRules has udev read its rules. Once, on a node that had just been resumed, udevadm failed
// ("Failed to wait for daemon to reply: Broken pipe"); why is not known.
func reloadRules(ctx context.Context, n *Node) (err error) {
	for range 5 {
		if _, err = n.Output(ctx, "udevadm", "control", "--reload"); err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(200 * time.Millisecond) // nothing tells when it would succeed
	}
	return err
}

// udevRules are tested on the lab: their package cannot be one of the lab's.
var udevRules = []string{"12-one-clvm.rules", "90-one-clvm.rules"}

// file of this machine for a node.
type file struct {
	from, to string
	mode     os.FileMode
	owner    int
}

// driverFiles are what a node needs beyond the volumes to run VMs.
func (c *Cluster) driverFiles(root string) ([]file, error) {
	if err := remotes.Write(c.Directory, remotes.VMs); err != nil {
		return nil, err
	}
	scripts, err := filepath.Glob(filepath.Join(c.Directory, remotes.VMs, "*"))
	if err != nil {
		return nil, err
	}
	files := []file{
		{c.driver(), Driver, 0o755, 0},
		{filepath.Join(root, "sudoers.d/one-clvm-vmm"), "/etc/sudoers.d/one-clvm-vmm", 0o440, 0},
		{filepath.Join(root, "packaging/ocf/VirtualDomain"), "/usr/lib/ocf/resource.d/one-clvm/VirtualDomain", 0o755, 0},
	}
	for _, script := range scripts {
		files = append(files, file{script, filepath.Join(Remotes, remotes.VMs, filepath.Base(script)), 0o755, OneadminID})
	}
	return files, nil
}
