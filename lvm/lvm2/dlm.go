package lvm2

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"one-clvm/internal/lazyregexp"
	"one-clvm/internal/membership"
	"one-clvm/lvm"
)

// dlmHolders asks the kernel's distributed lock manager. lvmlockd has a lockspace
// lvm_GROUP in it, and in that one resource a volume, named by the volume's UUID. Of each
// resource one node is the master; it alone knows everybody's locks. That is mostly the
// node that took the first lock, thus the one that has the volume.
func (g *Group) dlmHolders(ctx context.Context, volume lvm.Volume) ([]holder, error) {
	lockspace := g.lockspaceName()
	text, err := g.query(ctx, "dlm_tool", "lockdump", "-M", lockspace)
	if err != nil {
		return nil, err
	}
	locks := parseLockdump(text, volume.UUID)
	if !locks.listed {
		if locks.master, err = g.findUnusedMaster(ctx, volume.UUID); err != nil {
			return nil, fmt.Errorf("%w; run dlm_tool lockdump -M %s on the other nodes", err, lockspace)
		}
	}
	text, _ = g.query(ctx, "corosync-cmapctl", "-b", "nodelist") // without it, ids must do
	cluster := membership.ParseMap(text)
	if len(locks.others) == 0 && locks.master != 0 {
		if len(cluster.Nodes) != 2 {
			return nil, fmt.Errorf("its lock is managed by %s: dlm_tool lockdump -M %s there shows it", cluster.NodeName(locks.master), lockspace)
		}
		locks.others[locks.master] = lvm.Off // of two nodes it can only be the other one
	}
	var found []holder
	for id, mode := range locks.others {
		found = append(found, holder{Node: cluster.NodeName(id), Mode: mode})
	}
	return found, nil
}

// unusedResourceLine is a resource on which this node has no lock, in the debugfs file LOCKSPACE_toss. The first number
// is the node ID of the master, or 0 if this node is the master.
//
//	rsb 00000000b6130bc7 1 1 1 2 4294915378 300 38 str VY2xX4-AnbA-…
var unusedResourceLine = lazyregexp.New(`^rsb [0-9a-f]+ (\d{1,9}) .* str (\S+)$`)

// findUnusedMaster returns the master of a resource on which this node has no lock, or 0 if this node is the master.
// lvmlockd 2.03.31 drops its NL lock after a refusal, so dlm_tool no longer lists the resource. The kernel remembers
// the master for another ten seconds.
func (g *Group) findUnusedMaster(ctx context.Context, resource string) (int, error) {
	text, err := g.query(ctx, "cat", "/sys/kernel/debug/dlm/"+g.lockspaceName()+"_toss")
	if err != nil {
		return 0, err
	}
	master, found := parseUnusedMaster(text, resource)
	if !found {
		return 0, errors.New("dlm on this node has no record of the lock")
	}
	return master, nil
}

func parseUnusedMaster(output, resource string) (master int, found bool) {
	for line := range strings.Lines(output) {
		if m := unusedResourceLine.FindStringSubmatch(strings.TrimSpace(line)); m != nil && m[2] == resource {
			master, _ = strconv.Atoi(m[1]) // up to nine digits cannot fail
			return master, true
		}
	}
	return 0, false
}

// dlmLocks are the locks on one resource, as one node sees them.
type dlmLocks struct {
	listed bool             // this node knows at least one lock on the resource
	master int              // node id of the master; 0 if this node is
	others map[int]lvm.Mode // by node id; complete if this node is the master
}

// lockdumpLine is one lock in the output of dlm_tool lockdump -M:
//
//	id 00000004 gr EX rq IV pid 171 MSTCPY 2 "pfMFZ0-IrGb-…"     node 2's, this one is the master
//	id 00000002 gr NL rq IV pid 171 master 1 "pfMFZ0-IrGb-…"     this node's, node 1 is the master
//
// A lock that is not held any more is kept as NL.
var lockdumpLine = lazyregexp.New(`^id [0-9a-f]+ gr (\w+) rq \w+ pid (\d+) (MSTCPY|master) (\d{1,9}) "([^"]*)"$`)

func parseLockdump(output, resource string) dlmLocks {
	locks := dlmLocks{others: map[int]lvm.Mode{}}
	for line := range strings.Lines(output) {
		m := lockdumpLine.FindStringSubmatch(strings.TrimSpace(line))
		if m == nil || m[5] != resource {
			continue
		}
		locks.listed = true
		id, _ := strconv.Atoi(m[4]) // up to nine digits cannot fail
		mode := dlmMode(m[1])
		switch {
		case m[3] == "master":
			locks.master = id
		case mode != lvm.Off:
			locks.others[id] = stronger(locks.others[id], mode)
		}
	}
	return locks
}

const mountDebugfs = "run mount -t debugfs none /sys/kernel/debug unless that is mounted"

// keptByDLM asks the kernel for the locks that this node holds.
func (g *Group) keptByDLM(ctx context.Context) (lockTable, error) {
	text, err := g.query(ctx, "dlm_tool", "lockdump", "-M", g.lockspaceName())
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, mountDebugfs)
	}
	return parseDLMLocks(text, func(string) bool { return true }), nil
}

// parseDLMLocks returns this node's locks in the output of dlm_tool lockdump. include selects them by the ID of the
// thread that owns them.
func parseDLMLocks(output string, include func(owner string) bool) lockTable {
	held := lockTable{}
	for line := range strings.Lines(output) {
		if m := lockdumpLine.FindStringSubmatch(strings.TrimSpace(line)); m != nil && m[3] == "master" && include(m[2]) {
			held[m[5]] = stronger(held[m[5]], dlmMode(m[1]))
		}
	}
	return held
}

func dlmMode(word string) lvm.Mode {
	return map[string]lvm.Mode{"EX": lvm.Exclusive, "PR": lvm.Shared}[word]
}
