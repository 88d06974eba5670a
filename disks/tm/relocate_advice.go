package tm

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"one-clvm/lvm"
	"one-clvm/opennebula"
)

// refusal is the reason why the disks of a VM cannot move to another VG. MV finds it before it changes anything.
type refusal struct {
	cause  error
	remedy string // what allows a later migration
}

func (r *refusal) Error() string { return r.cause.Error() }
func (r *refusal) Unwrap() error { return r.cause }

// addAdvice returns the error of a failed relocation with the commands that take the VM out of its failure state.
//
// In that state oned accepts only "onevm recover", so the remedy of a refusal cannot be applied until the VM is back in
// its old datastore. oned does not move disks back. The way back is therefore offered only while no disk has moved.
func (r *relocation) addAdvice(ctx context.Context, failed error) error {
	retry := fmt.Sprintf(`run "onevm recover --retry %d"; do not use --failure, because oned does not move disks back`, r.call.VM)
	var refused *refusal
	if !errors.As(failed, &refused) {
		return fmt.Errorf("%w; fix the cause, then %s", failed, retry)
	}
	moved, err := r.hasMovedDisks(ctx)
	if err == nil && moved {
		return fmt.Errorf("%w; %s, then %s", failed, refused.remedy, retry)
	}
	var vm *opennebula.VM
	if err == nil {
		vm, err = r.Records.VM(ctx, r.call.VM)
	}
	if err != nil {
		return fmt.Errorf("%w; could not check whether the migration can be cancelled: %w; fix that, then %s", failed, err, retry)
	}
	return fmt.Errorf("%w; to cancel the migration, run %s; no disk was moved; %s before you migrate again",
		failed, describeCancellation(vm, r.leaving.Home.Datastore), refused.remedy)
}

// hasMovedDisks reports whether the destination VG contains a complete disk of the VM.
func (r *relocation) hasMovedDisks(ctx context.Context) (bool, error) {
	res, err := r.look(ctx, r.call.Dest.Host, r.cfg.String("VG_NAME"))
	return slices.ContainsFunc(res.Volumes, func(v lvm.Volume) bool {
		return v.Tags.Has(lvm.TagOurs, lvm.KeyTag(lvm.TagVM, r.call.VM)) && !v.Tags.Has(lvm.TagBuilding) && !v.Tags.Has(lvm.TagQuarantine)
	}), err
}

// describeCancellation returns the quoted commands that return a VM to the system datastore in which its disks are.
//
// "onevm recover --failure" does that for most migrations (LifeCycleManager::trigger_prolog_failure). It does nothing
// for the deployment of a stopped or undeployed VM. After a migration with a power-off it restores a checkpoint that
// does not exist, and it returns a VM in an unknown state to the lost host. In those cases the datastore has to be
// corrected in the VM's history record.
func describeCancellation(vm *opennebula.VM, datastore int) string {
	last := vm.Last()
	switch state := vm.LCMState.String(); {
	case last == nil, state == "PROLOG_MIGRATE_POWEROFF", state == "PROLOG_MIGRATE_SUSPEND", state == "PROLOG_MIGRATE" && !last.IsPowerOffMigration():
		return fmt.Sprintf(`"onevm recover --failure %d"`, vm.ID)
	}
	return fmt.Sprintf(`"onedb change-history --id %d --seq %d /HISTORY/DS_ID %d" and "onevm recover --retry %[1]d"`, vm.ID, last.Seq, datastore)
}
