package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"

	"one-clvm/internal/beneath"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/undo"
	"one-clvm/lvm"
)

var errNoHome = errors.New("the VM has no home on this node")

// home is a VM's directory in the system datastore. oneadmin may write there, root
// works there: every name is looked up without following a link.
type home struct {
	dir      *beneath.Dir
	uid, gid int
}

// openHome opens the request's home; with create, missing directories are made.
// errNoHome if it is not there. An image has none: then it is nil, which has no links.
func (c *session) openHome(create bool) (*home, error) {
	if c.about == ofImage {
		return nil, nil
	}
	return c.openHomeOf(&c.req, create)
}

func (c *session) openHomeOf(q *Request, create bool) (*home, error) {
	base, tail, err := q.splitHome(&c.Config)
	if err != nil {
		return nil, err
	}
	uid, gid, err := c.owner()
	if err != nil {
		return nil, err
	}
	dir, err := beneath.Open(base)
	if err != nil {
		return nil, fmt.Errorf("home of VM %d: is the system datastore mounted on this node? %w", c.req.VM, err)
	}
	for _, name := range strings.Split(tail, "/") {
		next, err := openOrMake(dir, name, create, uid, gid)
		err = joinClose(err, dir)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%w: %s/%s", errNoHome, base, tail)
		}
		if err != nil {
			return nil, fmt.Errorf("home of VM %d: %w", c.req.VM, err)
		}
		dir = next
	}
	return &home{dir, uid, gid}, nil
}

// inHome does something in the VM's home, if there is one.
func (c *session) inHome(do func(*home) error) error {
	home, err := c.openHome(false)
	if errors.Is(err, errNoHome) {
		return nil
	}
	if err != nil {
		return err
	}
	defer home.close()
	return do(home)
}

// makeHome opens the home; one that was not there is taken back with the other steps.
func (c *session) makeHome(steps *undo.Stack) (*home, error) {
	h, err := c.openHome(false)
	if !errors.Is(err, errNoHome) {
		return h, err
	}
	if h, err = c.openHome(true); err == nil {
		steps.Push("remove the home", func(context.Context) error { return c.removeHome() })
	}
	return h, err
}

// intoDir goes from an open directory, which it closes, into one below.
func intoDir(dir *beneath.Dir, name string) (*beneath.Dir, error) {
	next, err := dir.OpenDir(name)
	return next, joinClose(err, dir)
}

func openOrMake(dir *beneath.Dir, name string, create bool, uid, gid int) (*beneath.Dir, error) {
	if create {
		if err := dir.Mkdir(name, 0o755, uid, gid); err != nil {
			return nil, err
		}
		failpoint.Hit("home.made")
	}
	return dir.OpenDir(name)
}

func (h *home) close() {
	if h != nil {
		_ = h.dir.Close() // only lookups went through it
	}
}

// link makes name a symbolic link to a device, in one step for whoever looks.
func (h *home) link(name, target string) error {
	if err := h.dir.ReplaceSymlink(name, target, h.uid, h.gid); err != nil {
		return fmt.Errorf("link %s to %s: %w", name, target, err)
	}
	return nil
}

func (c *session) diskLink() string { return "disk." + strconv.Itoa(c.req.Disk) }

// linkName returns the name of the link to a disk in its VM directory.
func linkName(disk lvm.Volume) string { return "disk." + disk.Tags.Get(lvm.TagDisk) }

// hand gives a disk's device to its owner, and makes the link that the hypervisor opens.
func (c *session) hand(h *home, disk lvm.Volume) error {
	if h == nil {
		return nil
	}
	if err := c.give(disk); err != nil {
		return err
	}
	return h.link(c.diskLink(), disk.Path)
}

// relink makes an active disk's link right, if it is missing or leads elsewhere: a link is
// only for the hypervisor, and may be lost with the home's file system or by hand.
func (c *session) relink(disk lvm.Volume) error {
	home, err := c.openHome(true)
	if err != nil {
		return err
	}
	defer home.close()
	name := linkName(disk)
	target, err := home.dir.Readlink(name)
	if err == nil && target == disk.Path {
		return nil
	}
	if err == nil {
		c.log("warn", "link %s leads to %q instead of %s: correcting it", name, target, disk.Path)
	}
	return home.link(name, disk.Path)
}

// remove removes an entry; one that is not there is fine.
func (h *home) remove(name string) error {
	if h == nil {
		return nil
	}
	err := h.dir.Remove(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// removeHome removes the VM's directory with all that is in it.
func (c *session) removeHome() error { return c.removeHomeOf(&c.req) }

func (c *session) removeHomeOf(q *Request) error {
	base, tail, err := q.splitHome(&c.Config)
	if err != nil {
		return err
	}
	dir, err := beneath.Open(base)
	if err == nil {
		dir, err = intoDir(dir, path.Dir(tail))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("home of VM %d: %w", c.req.VM, err)
	}
	defer dir.Close() // only lookups went through it
	err = dir.RemoveAll(path.Base(tail))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("home of VM %d: %w", c.req.VM, err)
	}
	return nil
}

// putFile puts the payload into a file of the home. The file appears whole or not at
// all; a crash leaves at most a temporary file, which goes with the home.
func (c *session) putFile(ctx context.Context, _ lvm.Group) error {
	home, err := c.openHome(true)
	if err != nil {
		return err
	}
	defer home.close()
	write := func(f *os.File) error {
		if _, err := io.Copy(f, &reader{ctx: ctx, r: c.payload, progress: c.progress}); err != nil {
			return fmt.Errorf("write %s: %w", c.req.File, err)
		}
		failpoint.Hit("file.written")
		return nil
	}
	return c.step("write "+c.req.File, func() error { return home.dir.CreateFile(c.req.File, 0o660, home.uid, home.gid, write) })
}
