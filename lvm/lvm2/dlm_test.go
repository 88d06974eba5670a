package lvm2

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"one-clvm/lvm"
)

// Recorded with LVM 2.03.31, dlm 4.3.0 and Linux 6.12 (Debian 13), where lvmlockd keeps no NL lock after a refusal.
func TestDLMHoldersWithoutNullLock(t *testing.T) {
	for toss, want := range map[string]string{
		recorded(t, "dlm-toss-other-is-master.txt"): "active on node1",
		recorded(t, "dlm-toss-master.txt"):          "no node has it any more",
		"":                                          "run dlm_tool lockdump -M lvm_vg-one on the other nodes",
	} {
		g := New("vg-one", &canned{answers: map[string]string{
			"dlm_tool": recorded(t, "dlm-lockdump-refused.txt"), "corosync-cmapctl": recorded(t, "corosync-nodelist.txt"), "cat": toss,
		}}, Options{})
		assert.Contains(t, describe(g.dlmHolders(t.Context(), lvm.Volume{UUID: "VY2xX4-AnbA-JzHD-nIeD-obzE-X55h-tjrG02"})), want)
	}
}
