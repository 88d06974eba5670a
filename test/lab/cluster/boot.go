package cluster

import (
	"context"
	"fmt"

	"one-clvm/test/lab/profile"
	"one-clvm/test/lab/qemu"
)

// Boot gives a node that is off power again, and lets it join the others. Its memory is
// empty, its files are those of the image. A bare one has its files still, and joins by what
// it was told before.
func (c *Cluster) Boot(ctx context.Context, n *Node) error {
	n.hangUp()
	n.spec.Memory, n.spec.MemoryShared, n.spec.Incoming = "", false, false
	var err error
	if n.machine, err = qemu.Start(n.spec); err != nil {
		return err
	}
	if err := n.ready(ctx); err != nil {
		return err
	}
	if !c.Profile.Bare {
		if err := c.joins(ctx, n); err != nil {
			return err
		}
	}
	return c.writeSSHConfig(ctx)
}

// joins gives a node the SAN, and the suite where the lab installs it.
func (c *Cluster) joins(ctx context.Context, n *Node) error {
	for _, argv := range joining(c.Profile) {
		if _, err := n.Output(ctx, argv...); err != nil {
			return fmt.Errorf("%s joins: %w", n.Name, err)
		}
	}
	if c.Profile.OpenNebula {
		return nil
	}
	return c.installOn(ctx, n)
}

// joining is what a node does at every start, once its services are up.
func joining(p profile.Profile) [][]string {
	var list [][]string
	if p.LockManager != profile.LockNone {
		list = append(list, []string{"vgchange", "-qq", "--lockstart", Group})
	}
	if p.SharedHome {
		list = append(list, mountHome)
	}
	return list
}
