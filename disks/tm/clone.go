package tm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/sync/errgroup"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/disks/steps"
	"one-clvm/internal/diskimage"
	"one-clvm/lvm"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
)

// facts are what a clone needs to know from oned.
type facts struct {
	disk  *opennebula.Disk
	image *opennebula.Image // an empty one for a volatile disk
	cfg   *cxmrc.Config     // of the system datastore
	since time.Time         // oned has the VM
	anew  bool              // oned makes all disks of the VM, also after recover --recreate, for which a stopped one keeps its
}

// gather asks oned for the VM, and then for the image and the datastore at once. In 3.x the
// image's record alone tells the disk's size.
func (d *Driver) gather(ctx context.Context, call opennebula.Call) (*facts, error) {
	vm, err := d.Records.VM(ctx, call.VM)
	if err != nil {
		return nil, err
	}
	disk, err := vm.Disk(call.Home.Disk)
	if err != nil {
		return nil, err
	}
	f := &facts{disk: disk, image: &opennebula.Image{}, since: vm.Registered, anew: vm.LCMState == opennebula.LCMProlog}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() (err error) {
		f.cfg, err = d.DatastoreConfig(ctx, call.Home.Datastore)
		return err
	})
	if !f.disk.Volatile() {
		group.Go(func() (err error) {
			f.image, err = d.Records.Image(ctx, f.disk.ImageID)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	f.disk.Size = cmp.Or(f.disk.Size, f.image.Size)
	return f, nil
}

// request starts one for the disk, which is made.
func (f *facts) request(d *Driver, op agent.Op, call opennebula.Call) agent.Request {
	q := d.request(op, call, f.cfg)
	q.Since = f.since
	return q
}

// diskOf is the disk of a call, as oned has it.
func (d *Driver) diskOf(ctx context.Context, call opennebula.Call) (*opennebula.Disk, error) {
	vm, err := d.Records.VM(ctx, call.VM)
	if err != nil {
		return nil, err
	}
	return vm.Disk(call.Home.Disk)
}

// refuseShareable: oned lends such an image to several VMs at once, and saves it from each.
func (f *facts) refuseShareable() error {
	if !f.disk.Save || !strings.EqualFold(f.image.Template["PERSISTENT_TYPE"], "SHAREABLE") {
		return nil
	}
	return fmt.Errorf("image %d is for several VMs at once (PERSISTENT_TYPE=SHAREABLE), but a file, of which each would change a copy, and the last to end overwrite the others': %w; take PERSISTENT_TYPE out of its template (oneimage update %d): then one VM at a time has it", f.disk.ImageID, ErrNotYet, f.disk.ImageID)
}

// planClone: an image of the datastore becomes a disk of the VM. LN does the same: a
// persistent image file is copied onto the SAN, and MVDS writes it back.
func (d *Driver) planClone(ctx context.Context, call opennebula.Call) ([]steps.Step, error) {
	if call.Home.Disk >= 0 && d.Config.IsShared(call.Source.Path) {
		return d.planLinkFile(ctx, call)
	}
	volume, err := d.onSAN(ctx, call, call.Source)
	if err != nil {
		return nil, err
	}
	if volume {
		return d.planCloneOnSAN(ctx, call)
	}
	if call.Home.Disk < 0 {
		return d.planBootFile(call)
	}
	f, err := d.gather(ctx, call)
	if err == nil && call.Verb == "ln" {
		err = f.refuseShareable()
	}
	if err != nil {
		return nil, err
	}
	image, size, err := openImage(call.Source.Path)
	if err != nil {
		return nil, err
	}
	q, form, disk, err := d.cloneRequest(ctx, call, f, image, size)
	if err != nil {
		return nil, err
	}
	what := fmt.Sprintf("make disk %d of VM %d, %s in %s, from %s image %s", q.Disk, q.VM, humanize.IBytes(uint64(q.Size)), q.Group, form, call.Source.Path)
	if q.Content == agent.ContentTar {
		what += " on " + q.FSType
	}
	step := steps.Step{What: what, Host: call.Dest.Host, Request: q, Transfer: func(ctx context.Context) (agent.Transfer, error) {
		if call.Verb == "ln" {
			if err := forgetSaved(call.Source.Path); err != nil {
				return agent.Transfer{}, err
			}
		}
		// At most two deploys read a file that the SAN is to keep.
		file := steps.ImageFile{File: image, Once: q.Cache != nil}
		return agent.Transfer{Send: func(w io.Writer) error {
			if disk != nil {
				return steps.SendDisk(ctx, w, file, disk)
			}
			return steps.SendFile(w, file) // exactly as it lies in the datastore
		}}, nil
	}}
	if f.anew && f.disk.Save {
		step.Mend = func(ctx context.Context, err error) error { return d.keepDisk(ctx, call, f, err) }
	}
	if q.Content != agent.ContentExtents { // of which nobody knows before how much there is
		step.Total = size
	}
	return []steps.Step{step}, nil
}

// keepDisk gives a stopped VM that is made anew (recover --recreate) its persistent disk as it left it: only MVDS
// would have written that back to the image file. Another attempt of a prolog finds what the first one has made.
func (d *Driver) keepDisk(ctx context.Context, call opennebula.Call, f *facts, failed error) error {
	if !errors.Is(failed, lvm.ErrExists) {
		return failed
	}
	if err := d.Step(ctx, d.insisting(d.activateOn(call, f.cfg, call.Dest.Host, lvm.Exclusive), call)); err != nil {
		return errors.Join(failed, err)
	}
	d.Report.Info("disk %d of VM %d was there, and keeps what the VM may have written on it", call.Home.Disk, call.VM)
	return nil
}

// openImage opens an image file, which stays open as long as this process, and tells its size.
// OpenNebula's own datastore driver makes a directory of an archive.
func openImage(path string) (image *os.File, size int64, err error) {
	if image, err = os.Open(path); err != nil {
		return nil, 0, fmt.Errorf("image file: %w", err)
	}
	info, err := image.Stat()
	switch {
	case err != nil:
		return nil, 0, fmt.Errorf("image file: %w", err)
	case info.IsDir():
		return nil, 0, fmt.Errorf("%s is a directory, into which OpenNebula's own datastore driver (DS_MAD=fs) has unpacked an archive: register the archive in a datastore with DS_MAD=clvm, or with tm-clvm mkimage", path)
	}
	return image, info.Size(), nil
}

// cloneRequest examines an image file and returns the request that creates a disk from it. disk is nil unless the mode
// is RAW. A truncated file is refused here, because a node with a cached copy of the image would not ask for the file.
func (d *Driver) cloneRequest(ctx context.Context, call opennebula.Call, f *facts, image *os.File, size int64) (q agent.Request, form imageForm, disk *diskimage.Disk, err error) {
	q = f.request(d, agent.OpCreate, call)
	q.Anew, q.Keep = f.anew && !f.disk.Save, f.anew && f.disk.Save
	form, err = formOf(f.disk, f.image, f.cfg)
	if err == nil && call.Verb == "ln" {
		err = form.savable()
	}
	if err == nil && form.detect {
		form.mode, err = detectMode(image)
	}
	if err != nil {
		return q, form, nil, err
	}
	q.Mode = form.mode
	least := int64(0) // that the content needs
	switch {
	case form.mode.Tar():
		f.forgetFileSize(size)
		q.Content, q.FSDefaults = agent.ContentTar, f.image.DefaultFeatures
		if q.FSType, err = cxmrc.FSType(f.disk.FS, f.image.FSType, f.cfg.String("DEFAULT_FSTYPE"), nil); err == nil {
			err = d.Identify(&q, image)
		}
	case form.mode != tarmode.RAW:
		q.Content = agent.ContentDisk
	default:
		q.Content = agent.ContentExtents
		if disk, err = form.format.Open(ctx, image, image.Name()); err != nil {
			return q, form, nil, err
		}
		least = disk.Size
	}
	if err != nil {
		return q, form, nil, fmt.Errorf("image file %s: %w", image.Name(), err)
	}
	if q.Size, err = f.size(least); err == nil {
		q.Cache, err = f.cacheOf(&q, form, image, least)
	}
	return q, form, disk, err
}

// forgetFileSize: OpenNebula's own datastore driver takes the size of an archive that it keeps as it is
// for that of the disk (src/datastore_mad/remotes/libfs.sh, fs_size), and oned all that it is told. The
// files of an archive never fit onto a disk that is as small. A compressed disk may be that large.
func (f *facts) forgetFileSize(bytes int64) {
	if told := cmp.Or(f.disk.OriginalSize, f.disk.Size); told <= lvm.RoundUp(bytes, 1<<20)>>20 && f.disk.Size <= told {
		f.disk.Size, f.disk.OriginalSize = 0, 0
	}
}

// planBootFile: a kernel or a ramdisk is a file in the VM's home.
func (d *Driver) planBootFile(call opennebula.Call) ([]steps.Step, error) {
	if call.Home.Name != "kernel" && call.Home.Name != "initrd" {
		return nil, errors.New("destination is not disk.N, kernel or initrd")
	}
	return []steps.Step{{
		What: fmt.Sprintf("copy %s to %s", call.Source.Path, call.Home), Host: call.Dest.Host, Request: d.fileRequest(call),
		Transfer: func(context.Context) (agent.Transfer, error) {
			file, _, err := openImage(call.Source.Path)
			return agent.Transfer{Send: func(w io.Writer) error { return steps.SendFile(w, steps.ImageFile{File: file}) }}, err
		},
	}}, nil
}
