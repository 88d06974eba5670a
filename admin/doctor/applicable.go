package doctor

import (
	"fmt"
	"slices"
	"strings"

	"one-clvm/agent/facts"
)

// notApplicable is the Check of the finding that lists the checks without a subject.
const notApplicable = "not applicable"

// subject is an optional part of an installation that a check examines.
type subject struct {
	name    string
	present func(v *View, f *facts.Facts) bool // on the node with these facts
}

var (
	aCluster = subject{"cluster", func(_ *View, f *facts.Facts) bool {
		return f.Cluster != nil || f.DLM != nil || f.Pacemaker != nil || f.RGManager != nil
	}}
	aLockManager = subject{"lvmlockd", func(v *View, f *facts.Facts) bool { return len(v.sharedGroups(f)) > 0 }}
	realLVM      = subject{"LVM", func(_ *View, f *facts.Facts) bool { return f.LVM != nil }}
	aGFS2        = subject{"GFS2 mount", func(_ *View, f *facts.Facts) bool { return len(f.GFS2) > 0 }}
	aHook        = subject{"hook", func(_ *View, f *facts.Facts) bool { return f.Hook != nil }}
	aLibvirt     = subject{"libvirt", func(_ *View, f *facts.Facts) bool {
		file, reported := f.Files[facts.QemuFile]
		return reported && !file.Missing
	}}
)

// requiring returns a check that runs check and is reported as not applicable, instead of passed, if no node has the
// subject. The check runs in either case, because the absence of the subject can be a fault.
func requiring(s subject, check func(*judge)) func(*judge) {
	return func(j *judge) {
		check(j)
		if !slices.ContainsFunc(j.Nodes, func(n Node) bool { return n.Facts != nil && s.present(j.View, n.Facts) }) {
			j.absent = s.name
		}
	}
}

// summarizeInapplicable returns one finding that lists the checks by their absent subject.
func summarizeInapplicable(checks map[string][]string) Finding {
	var parts []string
	for _, absent := range sortedKeys(checks) {
		parts = append(parts, fmt.Sprintf("%s (no %s)", strings.Join(checks[absent], ", "), absent))
	}
	return Finding{Check: notApplicable, Severity: OK, Text: strings.Join(parts, "; ")}
}
