package vmm

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"one-clvm/internal/lazyregexp"
	"one-clvm/internal/publish"
	"one-clvm/opennebula"
	"one-clvm/vmm/cluster"
)

// Probe is one of oned's monitoring probes: a script below REMOTES/im/NAME-probes.d/vm, or, up to
// 5.10, in REMOTES/im/NAME-probes.d itself.
type Probe string

// The probes.
const (
	ProbeStatus  Probe = "status"
	ProbeMonitor Probe = "monitor"
	ProbePoll    Probe = "poll" // of all VMs of a host, up to 5.10
)

// probePath is REMOTES/im/NAME-probes.d/vm/PROBE/SCRIPT, or REMOTES/im/NAME-probes.d/SCRIPT.
var probePath = lazyregexp.New(`^(.*)/[^/]+/[^/]*-probes\.d/(?:vm/(status|monitor)/)?[^/]+$`)

// ProbeOf says which probe a script is, by its directory, and where the drivers' scripts are; "" for
// none. A host's probes are called by their names alone, in their directory.
func ProbeOf(script string) (probe Probe, remotes string) {
	path, err := filepath.Abs(script)
	found := probePath.FindStringSubmatch(path)
	if err != nil || found == nil || !strings.Contains(script, "/") {
		return "", ""
	}
	return cmp.Or(Probe(found[2]), ProbePoll), found[1]
}

// IsPollAll says whether a call of the script poll is for all VMs of the node: with -t, behind the
// hypervisor's name as an option in some releases.
func IsPollAll(script string, words []string) bool {
	return filepath.Base(script) == "poll" && len(words) > 0 && words[len(words)-1] == "-t" &&
		!slices.ContainsFunc(words, func(word string) bool { return !strings.HasPrefix(word, "-") })
}

// Monitor prints the answer of status or monitor.
func (d *Driver) Monitor(ctx context.Context, probe Probe) error {
	survey, err := d.survey(ctx)
	if err != nil {
		return fmt.Errorf("%s of the VMs of this node: %w", probe, err)
	}
	if probe == ProbeMonitor {
		_, err = io.WriteString(d.Stdout, opennebula.MonitorProbe(survey.here()))
		return err
	}
	missing := "POWEROFF"
	if survey.Clustered {
		missing = "UNKNOWN" // the cluster may have it on another node, or be about to start it
	}
	_, err = io.WriteString(d.Stdout, d.status(survey.here(), survey.poweredOff(), missing))
	return err
}

// told is what a client knows.
type told struct {
	At     time.Time      `json:"at"`     // when all VMs were named
	States map[int]string `json:"states"` // of the VMs
}

// syncTime is after how long all VMs are named again, for what oned has missed, or changed by itself, as when a host's
// monitoring had failed. It is that of OpenNebula's own probe.
const syncTime = 3 * time.Minute

// status is what oned does not know yet. The probe is called every 5 s, and for each VM that is named oned writes a
// line of its log and, since 6.6, a record, which under its own HA goes to all front-ends.
//
// The VMs in stopped are reported once after each full report. Within a full report, oned would list a stopped VM
// that has left the host as a zombie.
func (d *Driver) status(sights, stopped []opennebula.VMSight, missing string) string {
	if d.StatusDir == "" { // Each report is a full report.
		return opennebula.StatusProbe(slices.Concat(sights, stopped), missing)
	}
	file, clients := filepath.Join(d.StatusDir, "status_rhcs.json"), map[int]told{}
	_ = publish.ReadJSON(file, &clients) // else all is told once more
	now := time.Now()
	maps.DeleteFunc(clients, func(_ int, t told) bool { return now.Sub(t.At).Abs() >= syncTime })
	before, known := clients[d.Client]
	if known {
		sights = slices.Concat(sights, stopped)
	}
	after, changed := before.news(sights, missing)
	answer := opennebula.StatusChanges(changed)
	if !known {
		after.At, answer = now, opennebula.StatusProbe(sights, missing)
	}
	if answer != "" {
		clients[d.Client] = after
		_ = publish.WriteJSON(file, clients) // the same
	}
	return answer
}

// news are the VMs whose states a client does not know, and what it knows then. One that is gone, and that the cluster
// may have on another node, is not among them: oned concludes nothing of it before all are named.
func (t told) news(sights []opennebula.VMSight, missing string) (after told, changed []opennebula.VMSight) {
	after = told{t.At, map[int]string{}}
	for _, s := range sights {
		after.States[s.VM] = s.State
		if t.States[s.VM] != s.State {
			changed = append(changed, s)
		}
	}
	for _, vm := range slices.Sorted(maps.Keys(t.States)) {
		if after.States[vm] == "" && missing != "UNKNOWN" {
			changed = append(changed, opennebula.VMSight{VM: vm, State: missing})
		}
	}
	return after, changed
}

// PollAll prints what all VMs of the node do, as host probes up to 5.10 pass it on. One that the cluster has moved to
// another node is not named, although oned then has it POWEROFF, since 4.8: this node does not know when oned has
// heard of the move, and would be taken for one with a stray VM from then on.
func (d *Driver) PollAll(ctx context.Context) error {
	survey, err := d.survey(ctx)
	if err != nil {
		return fmt.Errorf("poll of the VMs of this node: %w", err)
	}
	_, err = io.WriteString(d.Stdout, opennebula.PollAll(d.Release, survey.here()))
	return err
}

func (d *Driver) survey(ctx context.Context) (*Survey, error) {
	q := d.patience()
	q.Verb, q.Node = VerbPoll, "localhost"
	last, err := d.ask(ctx, d.Agent, q)
	return last.Survey, err
}

func (d *Driver) printPoll(call opennebula.VMMCall, survey *Survey) error {
	sight := opennebula.VMSight{VM: call.VM, State: stateNames[cluster.ReportOff]}
	for _, s := range survey.VMs {
		if s.VM == call.VM {
			sight = s.opennebula()
		}
	}
	_, err := fmt.Fprintln(d.Stdout, opennebula.PollLine(d.Release, sight))
	return err
}

// here are the VMs that this node may tell of.
func (s *Survey) here() (out []opennebula.VMSight) {
	for _, sight := range s.VMs {
		if sight.Here {
			out = append(out, sight.opennebula())
		}
	}
	return out
}

// poweredOff returns the VMs whose guests have powered off on this node.
func (s *Survey) poweredOff() (out []opennebula.VMSight) {
	for _, sight := range s.VMs {
		if sight.PoweredOff && !sight.Busy {
			out = append(out, sight.opennebula())
		}
	}
	return out
}

var stateNames = map[cluster.Report]string{
	cluster.ReportRunning: "RUNNING", cluster.ReportSuspended: "SUSPENDED", cluster.ReportFailed: "FAILURE",
	cluster.ReportOff: "POWEROFF", cluster.ReportUnknown: "UNKNOWN",
}

func (s *Sight) opennebula() opennebula.VMSight {
	out := opennebula.VMSight{VM: s.VM, State: stateNames[s.Report], CPU: s.CPU}
	if f := s.Figures; f != nil {
		out.Figures, out.MemoryKiB, out.NetRX, out.NetTX = true, f.MemoryKiB, f.NetRX, f.NetTX
		out.ReadBytes, out.WriteBytes, out.ReadOps, out.WriteOps = f.ReadBytes, f.WriteBytes, f.ReadOps, f.WriteOps
	}
	return out
}
