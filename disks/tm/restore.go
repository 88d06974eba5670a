package tm

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"one-clvm/agent"
	"one-clvm/disks/steps"
	"one-clvm/internal/run"
	"one-clvm/internal/swtpm"
	"one-clvm/opennebula"
	"one-clvm/tarmode"
)

// planRestore gives disks the content that a backup image has. The image's own datastore
// driver says where its disks are, and oned's downloader fetches them. All of them are on
// the SAN before the first one takes the place of a disk. The state of the VM's TPM comes with disk 0,
// as in OpenNebula's own drivers.
func (d *Driver) planRestore(ctx context.Context, call opennebula.Call) ([]steps.Step, error) {
	image, err := d.Records.Image(ctx, call.Image)
	if err != nil {
		return nil, err
	}
	if strings.EqualFold(image.Format, "rbd") {
		return nil, fmt.Errorf("image %d is a backup of Ceph's, which only Ceph can restore: %w", call.Image, ErrNotYet)
	}
	disks, err := d.backedUpDisks(ctx, call, image)
	if err != nil {
		return nil, err
	}
	vm, err := d.Records.VM(ctx, call.VM)
	if err != nil {
		return nil, err
	}
	if disks, err = d.stillThere(vm, disks); err != nil {
		return nil, err
	}
	tpm, err := d.backedUpTPM(ctx, disks)
	if err != nil {
		return nil, err
	}
	at, err := d.whereDisksAre(ctx, call, call.Dest.Host)
	if err != nil {
		return nil, err
	}
	var fetch, replace, wipe []steps.Step
	for _, disk := range disks {
		of := call
		of.Home.Disk = disk.id
		q := d.requestAt(at, agent.OpRestore, of)
		q.Content, q.Mode = agent.ContentExtents, tarmode.RAW
		if disk.id == 0 && tpm != nil {
			q.Op, q.TPM = agent.OpRestoreTPM, tpm
		}
		drop := d.requestAt(at, agent.OpReplace, of)
		drop.Remove = true
		fetch = append(fetch, steps.Step{
			Undo: &steps.Step{What: fmt.Sprintf("drop what was fetched of disk %d of VM %d", disk.id, call.VM), Host: at.host, Request: drop},
			What: fmt.Sprintf("fetch disk %d of VM %d from backup image %d", disk.id, call.VM, call.Image), Host: at.host, Request: q,
			Transfer: func(ctx context.Context) (agent.Transfer, error) {
				return agent.Transfer{Send: func(w io.Writer) error { return d.sendBackup(ctx, disk, w) }}, nil
			},
		})
		put := d.requestAt(at, agent.OpReplace, of)
		put.Hold = true
		replace = append(replace, d.insisting(steps.Step{
			What: fmt.Sprintf("put it in the place of disk %d of VM %d", disk.id, call.VM), Host: at.host, Request: put,
		}, of))
		wipe = append(wipe, steps.Step{
			What: fmt.Sprintf("remove what disk %d of VM %d was before", disk.id, call.VM), Host: at.host, Request: drop, Lenient: true,
		})
	}
	return slices.Concat(fetch, replace, wipe, d.dropForgotten(call, at, vm, disks)), nil
}

// dropForgotten removes the snapshots of the VM's other disks: oned forgets those, too, but for images that are used
// where they are.
func (d *Driver) dropForgotten(call opennebula.Call, at place, vm *opennebula.VM, restored []backedUpDisk) (todo []steps.Step) {
	for _, disk := range vm.Disks {
		target := disk.Attrs["CLONE_TARGET"]
		if disk.Save {
			target = disk.Attrs["LN_TARGET"]
		}
		if target == "NONE" || disk.TMMAD != "" && disk.TMMAD != ownTM(vm) || slices.ContainsFunc(restored, func(r backedUpDisk) bool { return r.id == disk.ID }) {
			continue
		}
		for _, snapshot := range vm.Snapshots[disk.ID] {
			of := call
			of.Home.Disk = disk.ID
			q := d.requestAt(at, agent.OpRemove, of)
			q.Snapshot = &snapshot.ID
			todo = append(todo, steps.Step{What: fmt.Sprintf("remove snapshot %d of disk %d of VM %d", snapshot.ID, disk.ID, call.VM), Host: at.host, Request: q, Lenient: true})
		}
	}
	return todo
}

// backedUpDisk is a disk in a backup image.
type backedUpDisk struct {
	id  int
	url string
	tpm string // URL of the state of the TPM that goes with the disk; "" for none
}

// stillThere are the disks of a backup that the VM has. One that was detached since is left out, unless it is what
// is asked for.
func (d *Driver) stillThere(vm *opennebula.VM, disks []backedUpDisk) (there []backedUpDisk, err error) {
	for _, disk := range disks {
		if _, err = vm.Disk(disk.id); err == nil {
			there = append(there, disk)
			continue
		}
		d.Report.Warn("disk %d of the backup is not restored: VM %d has none of that number any more", disk.id, vm.ID)
	}
	if len(there) == 0 {
		return nil, err
	}
	return there, nil
}

// theTPM is the TPM's key in the list of what is in a backup, since 7.0.2.
const theTPM = "tpm"

// backedUpDisks asks the backup datastore's driver: {"0": "rsync://…", "tpm": …}.
func (d *Driver) backedUpDisks(ctx context.Context, call opennebula.Call, image *opennebula.Image) ([]backedUpDisk, error) {
	ds, err := d.Records.Datastore(ctx, image.DatastoreID)
	if err != nil {
		return nil, err
	}
	if !opennebula.IsDriverName(ds.DSMAD) {
		return nil, fmt.Errorf("datastore %d has the driver %q", ds.ID, ds.DSMAD)
	}
	documents, err := d.Records.Documents(ctx, call.VM, image.ID, ds.ID)
	if err != nil {
		return nil, err
	}
	script := filepath.Join(d.Remotes, "datastore", ds.DSMAD, "ls")
	// Without the number here, too, some releases name the files of another increment than that of -i.
	stdin := strings.NewReader(fmt.Sprintf("<DS_DRIVER_ACTION_DATA>\n%s\n<TEMPLATE><INCREMENT_ID>%d</INCREMENT_ID></TEMPLATE>\n</DS_DRIVER_ACTION_DATA>\n", documents, call.Increment))
	res, err := d.Runner.Run(ctx, run.Cmd{Path: script, Args: []string{"-i", strconv.Itoa(call.Increment)}, Env: opennebula.CommandEnv(), Stdin: stdin})
	if err != nil {
		return nil, fmt.Errorf("list backup image %d: %w", image.ID, err)
	}
	return chooseDisks(res.Stdout, call, image.ID)
}

func chooseDisks(list []byte, call opennebula.Call, image int) ([]backedUpDisk, error) {
	var urls map[string]string
	if err := json.Unmarshal(bytes.TrimSpace(list), &urls); err != nil {
		return nil, fmt.Errorf("list of backup image %d: %w", image, err)
	}
	var disks []backedUpDisk
	for text, url := range urls {
		id, err := strconv.Atoi(text)
		if (err != nil || id < 0) && text != theTPM || !strings.Contains(url, "://") {
			return nil, fmt.Errorf("list of backup image %d: disk %q at %q", image, text, url)
		}
		if text != theTPM && isJoined(url) {
			return nil, fmt.Errorf("backup image %d does not have increment %d any more: KEEP_LAST has joined it with a later one", image, call.Increment)
		}
		if text != theTPM && (call.Disk < 0 || call.Disk == id) {
			disks = append(disks, backedUpDisk{id: id, url: url})
		}
	}
	if len(disks) == 0 {
		return nil, fmt.Errorf("backup image %d has no disk %d", image, call.Disk)
	}
	slices.SortFunc(disks, func(a, b backedUpDisk) int { return a.id - b.id })
	if disks[0].id == 0 {
		disks[0].tpm = lastOfChain(urls[theTPM])
	}
	return disks, nil
}

// isJoined: of an increment that went into a later one the list still has URLs, which name no backup
// (restic://DATASTORE/JOB//DIRECTORIES…). The downloader would take them for all that there are.
func isJoined(url string) bool {
	parts := strings.SplitN(url, "/", 6)
	ours := parts[0] == "rsync:" || parts[0] == "restic:"
	return ours && len(parts) == 6 && !strings.Contains(parts[3]+parts[4], ":") // up to 6.6 without JOB/
}

// lastOfChain is the URL of a file that each increment has whole, as TPMs' states are: of
// rsync://DATASTORE/JOB/0:NAME,1:NAME/… the downloader would join the parts, as those of a disk.
func lastOfChain(url string) string {
	parts := strings.SplitN(url, "/", 6)
	if len(parts) == 6 {
		parts[4] = parts[4][strings.LastIndex(parts[4], ",")+1:]
	}
	return strings.Join(parts, "/")
}

// backedUpTPM fetches the state of the TPM that goes with disks; nil for none. It is small.
func (d *Driver) backedUpTPM(ctx context.Context, disks []backedUpDisk) ([]byte, error) {
	if disks[0].tpm == "" {
		return nil, nil
	}
	var archive bytes.Buffer
	said, err := d.Download(ctx, disks[0].tpm, &archive)
	if err == nil && (archive.Len() == 0 || archive.Len() > swtpm.MaxArchive) {
		err = fmt.Errorf("the downloader brought %d bytes, and said %q", archive.Len(), strings.TrimSpace(said))
	}
	if err != nil {
		return nil, fmt.Errorf("state of the VM's TPM, %s: %w", disks[0].tpm, err)
	}
	return archive.Bytes(), nil
}
