package datastore

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"

	"one-clvm/disks/steps"
	"one-clvm/internal/diskimage"
	"one-clvm/internal/lazyregexp"
	"one-clvm/opennebula"
)

// backupPattern is the PATH of a disk in a backup, as oneimage restore makes it:
// rsync://DATASTORE/JOB/0:NAME,1:NAME/DIRECTORIES/disk.N.I, up to 6.6 without JOB/. OpenNebula's own program makes
// commands of it.
var backupPattern = lazyregexp.New(`^(rsync|restic)://([0-9]{1,9})/(?:[0-9]{0,9}/)?((?:[0-9]{1,9}:[0-9a-f]{6,64},?)+)(/[A-Za-z0-9._/-]+/disk\.[0-9]{1,9}(?:\.[0-9]{1,9})?)$`)

// planCopyBackup makes an image of a disk in a backup.
func (d *Driver) planCopyBackup(ctx context.Context, c *call) ([]steps.Step, error) {
	if err := d.mayRestore(ctx, c); err != nil {
		return nil, err
	}
	return []steps.Step{{What: fmt.Sprintf("make image %d of %s", c.Image.ID, c.Image.Path), Here: func(ctx context.Context) error {
		return d.copyBackup(ctx, c)
	}}}, nil
}

// mayRestore: anybody can give an image such a PATH. It must lead to a backup that the image's owner may use,
// and nowhere else.
func (d *Driver) mayRestore(ctx context.Context, c *call) error {
	found := backupPattern.FindStringSubmatch(c.Image.Path)
	if found == nil || strings.Contains(found[4], "/..") {
		return fmt.Errorf("%w: %s is no disk in a backup", ErrRefused, c.Image.Path)
	}
	id, err := opennebula.ParseID(found[2])
	if err != nil {
		return err
	}
	ds, err := d.Records.Datastore(ctx, id)
	if err != nil {
		return err
	}
	images, err := d.Records.Images(ctx)
	if err != nil {
		return err
	}
	var names []string // of what the disk consists of
	for part := range strings.SplitSeq(strings.Trim(found[3], ","), ",") {
		_, name, _ := strings.Cut(part, ":")
		names = append(names, name)
	}
	for _, image := range images {
		if image.Type != opennebula.ImageBackup || image.DatastoreID != ds.ID || len(image.VMs) == 0 || !image.Access.MayUse(c.Image.Access) {
			continue
		}
		foreign := slices.ContainsFunc(names, func(name string) bool { return name != image.Source && !slices.Contains(image.Increments, name) })
		vm, directory := strconv.Itoa(image.VMs[0]), path.Dir(path.Clean(found[4]))
		inside := directory == path.Join(ds.BasePath, vm, names[len(names)-1])
		if found[1] == "restic" { // has the path that the disk had on its host
			inside = strings.HasSuffix(directory, "/"+vm+"/backup")
		}
		if inside && !foreign {
			return nil
		}
	}
	return fmt.Errorf("%w: %s is in no backup that the image's owner may use", ErrRefused, c.Image.Path)
}

// copyBackup stores a disk of a backup in a sparse file in TMP_ROOT and creates the image from that file. The
// backup determines the format and the size of the disk, because oned's record of both may be wrong.
func (d *Driver) copyBackup(ctx context.Context, c *call) error {
	return d.ReadBackup(ctx, c.Image.Path, func(content *bufio.Reader, format diskimage.Format) error {
		file, err := d.createSparseCopy(ctx, content, math.MaxInt64)
		if err != nil {
			return err
		}
		size, err := steps.DiskSize(file, format, c.Image.Path)
		if err == nil {
			c.Image.Size = max(c.Image.Size, size>>20)
			err = d.sendDisk(ctx, c, file, format, c.Image.Path)
		}
		return errors.Join(err, file.Close())
	})
}
