//go:build lab

package lab

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/lvm"
	"one-clvm/test/lab/profile"
)

// No hypervisor can open a disk whose RESIZE was killed, and a repeated RESIZE never zeroes what a guest wrote.
func TestInterruptedResize(t *testing.T) {
	t.Parallel()
	m := startMatrix(t, profile.Single)
	n := m.Nodes[0]
	w := m.newWorker(t, vmID, n)
	w.vm(w.id, n.Name, volatileDisk(w))
	w.succeeds(mkimage)
	const mib, guestData = 1 << 20, "guest's data"
	link, device := home(w.id)+"/disk.0", w.volumes(n)[w.name()].Path
	resize := func(size string) act {
		return act{argv: func(w *worker) []string { return words("resize", w.at(n.Name), size, w.systemArgs()) }, after: on(lvm.Exclusive)}
	}
	extended := instant{node: n, name: "extend.extended"}

	w.fill(n, link, guestData, 0, mib)
	w.cutDown(resize("12"), extended)
	w.fill(n, device, secret, 8*mib, 4*mib)
	_, err := n.Output(t.Context(), "head", "-c", "1", link)
	require.ErrorContains(t, err, "No such file", "the stock kvm driver opens this path without calling the agent")
	w.succeeds(resize("12"))
	assert.False(t, w.contains(link, strings.TrimSpace(secret)))
	assert.Equal(t, guestData, w.peek(n, link, 0, len(guestData)))

	// Earlier releases leave the link and only the tag unzeroed, so a guest may use the new space.
	interruptOldResize := func(from, size string) {
		w.Output(t, n, "lvchange", "--addtag", lvm.TagUnzeroed+"="+from, device)
		w.Output(t, n, "lvextend", "--size", size+"m", device)
	}
	// advice returns the commands that the refusal of a RESIZE offers: one keeps the data, one erases it.
	advice := func(size string) (keep, erase string) {
		r := w.verb(nil, "resize", words(w.at(n.Name), size, w.systemArgs())...)
		require.NotZero(t, r.status)
		quoted := regexp.MustCompile(`(?s)keep the data with "([^"]+)".*erase it with "([^"]+)"`).FindStringSubmatch(r.stderr)
		require.NotNil(t, quoted, r.stderr)
		return quoted[1], quoted[2]
	}
	interruptOldResize("12582912", "16")
	w.fill(n, link, guestData, 13*mib, mib)
	keep, _ := advice("16")
	w.Output(t, n, "sh", "-c", keep)
	w.succeeds(resize("16"))
	assert.Equal(t, guestData, w.peek(n, link, 13*mib, len(guestData)))

	interruptOldResize("16777216", "20")
	w.fill(n, device, secret, 16*mib, 4*mib)
	_, erase := advice("20")
	w.Output(t, n, "sh", "-c", erase)
	w.succeeds(resize("20"))
	assert.False(t, w.contains(link, strings.TrimSpace(secret)))
	assert.Equal(t, guestData, w.peek(n, link, 13*mib, len(guestData)))
	assert.Empty(t, w.volumes(n)[w.name()].Tags.Of(lvm.TagUnzeroed, lvm.TagUnlinked))
}
