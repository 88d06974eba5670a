package tm

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"one-clvm/agent"
	"one-clvm/cxmrc"
	"one-clvm/disks/steps"
	"one-clvm/internal/assignment"
	"one-clvm/opennebula"
)

// planPrebackup puts what the backup datastore's driver will fetch over ssh into the VM's
// home: a QCOW2 file of each disk, the state of its TPM, and its document, in base64 as oned reads it there.
// Those of an increment the datastore joins with those before. PREBACKUP_LIVE reads every disk from
// a snapshot, and PREBACKUP only a disk that is open.
func (d *Driver) planPrebackup(ctx context.Context, call opennebula.Call) ([]steps.Step, error) {
	vm, document, err := d.backedUpVM(call)
	if err != nil {
		return nil, err
	}
	if err := d.refuseBackup(vm, call.Disks); err != nil {
		return nil, err
	}
	cfg, err := d.DatastoreConfig(ctx, call.Home.Datastore)
	if err != nil {
		return nil, err
	}
	if refusal, err := d.planSparsifyRefusal(ctx, call, vm, cfg); refusal != nil || err != nil {
		return refusal, err
	}
	tpm, err := opennebula.ReadTPM(bytes.NewReader(document))
	if err != nil {
		return nil, err
	}
	q := d.request(agent.OpBackup, call, cfg)
	q.HasTPM, q.Freeze = tpm.Model != "", freezes[strings.ToUpper(vm.Backup["FS_FREEZE"])]
	if isIncremental(vm) {
		q.Increment = &agent.Increment{Number: vm.Chain.Increment + 1, Image: vm.Chain.Image, Newest: vm.Chain.Newest}
	}
	switch {
	case q.Freeze != "" || q.Increment != nil:
		q.Op = agent.OpBackupAs
	case q.HasTPM:
		q.Op = agent.OpBackupTPM
	}
	q.Disks, q.Space, q.Live = call.Disks, cfg.Int("SNAPSHOT_SPACE"), call.Verb == "prebackup_live"
	return []steps.Step{d.insisting(steps.Step{
		What: fmt.Sprintf("copy %d disks of VM %d into %s/backup", len(q.Disks), q.VM, q.Home), Host: call.Dest.Host, Request: q,
		Transfer: func(context.Context) (agent.Transfer, error) {
			return agent.Transfer{Send: func(w io.Writer) error { _, err := w.Write(opennebula.EncodeDocument(document)); return err }}, nil
		},
	}, call)}, nil
}

func isIncremental(vm *opennebula.VM) bool { return strings.EqualFold(vm.Backup["MODE"], "INCREMENT") }

// planSparsifyRefusal returns a plan that refuses an increment if OpenNebula would sparsify the chain, and nil otherwise.
//
// With RSYNC_SPARSIFY or RESTIC_SPARSIFY, the datastore trims the guest's free space from the base whenever KEEP_LAST
// merges increments. The digests still describe the trimmed blocks, so an increment omits a block that the guest writes
// again with the same content. An earlier merge may already have trimmed the base. The plan therefore removes the
// digests, and the next increment contains the whole disk.
func (d *Driver) planSparsifyRefusal(ctx context.Context, call opennebula.Call, vm *opennebula.VM, cfg *cxmrc.Config) ([]steps.Step, error) {
	if !isIncremental(vm) || vm.Chain.KeepLast <= 0 {
		return nil, nil
	}
	ds, err := d.Records.Datastore(ctx, vm.Chain.Datastore)
	if err != nil {
		return nil, fmt.Errorf("check the settings of the backup datastore: %w", err)
	}
	setting := strings.ToUpper(ds.DSMAD) + "_SPARSIFY"
	if !strings.EqualFold(ds.Template[setting], "yes") {
		return nil, nil
	}
	refusal := fmt.Errorf("%s would corrupt the increments that KEEP_LAST merges; remove %[1]s from datastore %d (onedatastore update %[2]d), or remove KEEP_LAST or MODE=INCREMENT from the VM's backup configuration", setting, ds.ID)
	q := d.request(agent.OpUnbackup, call, cfg)
	q.Remove = true
	return []steps.Step{
		{What: fmt.Sprintf("remove the backup digests of VM %d", vm.ID), Host: call.Dest.Host, Request: q, Lenient: true},
		{What: "refuse the backup: " + refusal.Error(), Here: func(context.Context) error { return refusal }},
	}, nil
}

// planPostbackup removes it; oned calls it after a backup that failed, too.
func (d *Driver) planPostbackup(ctx context.Context, call opennebula.Call) ([]steps.Step, error) {
	cfg, err := d.DatastoreConfig(ctx, call.Home.Datastore)
	if err != nil {
		return nil, err
	}
	q := d.request(agent.OpUnbackup, call, cfg)
	return []steps.Step{{What: fmt.Sprintf("remove %s/backup", q.Home), Host: call.Dest.Host, Request: q}}, nil
}

// backedUpVM reads the VM's document, which comes as it is and not in base64.
func (d *Driver) backedUpVM(call opennebula.Call) (*opennebula.VM, []byte, error) {
	vm, document, err := d.vmOf(call)
	if err != nil {
		return nil, nil, err
	}
	if vm.ID != call.VM {
		return nil, nil, fmt.Errorf("the document on standard input is that of VM %d", vm.ID)
	}
	return vm, document, nil
}

// freezes are the values of FS_FREEZE. oned makes NONE of all others.
var freezes = map[string]agent.Freeze{"AGENT": agent.FreezeAgent, "SUSPEND": agent.FreezeSuspend}

// refuseBackup refuses what a VM's backup asks for and does not get. oned asks for all disks but CDROMs: also for a
// file, of which no snapshot can be taken while the guest writes to it.
func (d *Driver) refuseBackup(vm *opennebula.VM, disks []int) error {
	if strings.EqualFold(vm.Backup["INTERACTIVE"], "YES") {
		return fmt.Errorf("an interactive backup: no disk is served to other programs while it is backed up: set INTERACTIVE=NO in the VM's backup configuration, and take a datastore of restic or rsync: %w", ErrNotYet)
	}
	for _, number := range disks {
		disk, err := vm.Disk(number)
		if err != nil {
			return err
		}
		if file := d.linkedFile(disk); file != "" {
			return fmt.Errorf("disk %d of VM %d is %s, a file that all nodes share (SHARED_DIRS): %w; back that up by itself, and detach the disk (onevm disk-detach %[2]d %[1]d) or, since OpenNebula 7.4, name the others in DISK_IDS of the VM's backup configuration", number, vm.ID, file, ErrNotYet)
		}
	}
	if base := d.backupBase(); base != "" {
		return fmt.Errorf("BACKUP_BASE_PATH=%s in etc/datastore/datastore.conf: backups are made in the VM's home: remove that line: %w", base, ErrNotYet)
	}
	return nil
}

// backupBase is the setting as the backup drivers read it; "" where they read none.
func (d *Driver) backupBase() string {
	conf, _ := os.ReadFile(filepath.Join(d.Remotes, "etc/datastore/datastore.conf"))
	base, _ := assignment.Find(string(conf), "BACKUP_BASE_PATH")
	return base.Text
}
