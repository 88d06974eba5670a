package lvm2

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"one-clvm/internal/membership"
	"one-clvm/internal/run"
	"one-clvm/lvm"
)

// A lock is an orphan if dlm or sanlock still holds it for an lvmlockd that has exited.

const (
	lockspacePrefix = "lvm_"
	// dlmGlobalName follows lockspacePrefix in the name of the dlm lockspace that contains the global lock. Under
	// sanlock, the lockspace of one of the VGs contains the global lock.
	dlmGlobalName = "global"
)

// The names of the locks that do not belong to an LV. The lock of an LV is named by the LV's UUID.
const (
	vgLock     = "VGLK"
	globalLock = "GLLK"
)

// joinedLockspace is a lockspace of LVM that the lock manager of this node has joined.
type joinedLockspace struct {
	vg      *Group
	manager string
}

func (l joinedLockspace) hasVG() bool { return l.manager != managerDLM || l.vg.name != dlmGlobalName }

// listLockspaces returns LVM's lockspaces according to dlm and sanlock, which keep them when lvmlockd exits. A lock
// manager that is not running has no lockspaces.
func listLockspaces(ctx context.Context, r run.Runner) ([]joinedLockspace, error) {
	var joined []joinedLockspace
	add := func(manager, name string) {
		if vg, ok := strings.CutPrefix(name, lockspacePrefix); ok {
			joined = append(joined, joinedLockspace{New(vg, r, Options{}), manager})
		}
	}
	dlm, err := membership.ReadDLM(ctx, r)
	if err != nil && !isNotRunning(err) {
		return nil, err
	}
	for _, space := range dlm.Lockspaces {
		add(managerDLM, space.Name)
	}
	sanlock, err := r.Run(ctx, run.Cmd{Path: "sanlock", Args: []string{"client", "gets"}})
	if err != nil && !isNotRunning(err) {
		return nil, err
	}
	for line := range strings.Lines(string(sanlock.Stdout)) {
		if m := lockspaceLine.FindStringSubmatch(line); m != nil {
			add(managerSanlock, m[1])
		}
	}
	return joined, nil
}

// isNotRunning reports whether a daemon's client program is not installed, or has exited with a failure.
func isNotRunning(err error) bool {
	var failed *run.Error
	return errors.Is(err, run.ErrNotFound) || errors.As(err, &failed) && failed.Status > 0
}

// readOrphans returns the orphan locks of this node in the lockspace.
func (l joinedLockspace) readOrphans(ctx context.Context) (lockTable, error) {
	if l.manager == managerSanlock {
		status, err := l.vg.query(ctx, "sanlock", "client", "status")
		return parseSanlockLocks(status, l.vg.lockspaceName(), func(orphan bool) bool { return orphan }), err
	}
	// dlm_tool exits with status 0 when it cannot read debugfs, and prints nothing for an empty lockspace.
	dump, err := l.vg.once(ctx, run.Cmd{Path: "dlm_tool", Args: []string{"lockdump", "-M", l.vg.lockspaceName()}})
	if err != nil {
		return nil, err
	}
	if len(dump.Stderr) > 0 {
		return nil, fmt.Errorf("dlm_tool lockdump: %s; %s", strings.TrimSpace(string(dump.Stderr)), mountDebugfs)
	}
	// dlm records the thread that owns each lock.
	output, err := l.vg.query(ctx, "ps", "-C", "lvmlockd", "-L", "-o", "tid=")
	if err != nil {
		return nil, fmt.Errorf("list the threads of lvmlockd: %w", err)
	}
	threads := strings.Fields(output)
	orphans := parseDLMLocks(string(dump.Stdout), func(owner string) bool { return !slices.Contains(threads, owner) })
	maps.DeleteFunc(orphans, func(_ string, mode lvm.Mode) bool { return mode == lvm.Off })
	return orphans, nil
}
