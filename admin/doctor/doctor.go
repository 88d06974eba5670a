// Package doctor judges whether an installation can do its work. What the nodes and oned
// say of themselves is put together in a View; a Check is a function of that alone, so each
// can be tested with a view that was recorded and then broken.
package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"one-clvm/agent/facts"
	"one-clvm/cxmrc"
	"one-clvm/opennebula"
)

// Severity of a finding.
type Severity string

// The severities.
const (
	OK   Severity = "ok"
	Warn Severity = "warn" // works, but not for ever, or not as it could
	Fail Severity = "fail" // something does not work, or data is in danger
)

// View is all that checks judge by.
type View struct {
	FrontEnd FrontEnd
	Oned     Oned
	Nodes    []Node
	Others   []string // hosts that were not asked, because the suite has nothing to do with them
}

// FrontEnd is the machine that oned and the drivers run on.
type FrontEnd struct {
	Name       string // as oned calls it
	Version    string // of the suite
	OpenNebula opennebula.Version
	Remotes    string // directory of the drivers' scripts
	Config     *cxmrc.Config
	Program    string                 // of the suite, on the nodes
	Installed  func(name string) bool // programs, there
	Trials     []Trial                // of drills that were passed
	TrialsErr  error                  // they could not be read
}

// Oned is what OpenNebula says. A part that could not be asked is nil.
type Oned struct {
	Err        error // oned does not answer: the rest is empty
	Hosts      []opennebula.Host
	VMs        []opennebula.VM
	Datastores []opennebula.Datastore
	Images     []opennebula.Image
	Files      opennebula.Files // whose disks are files to libvirt
	Unpacked   map[int]bool     // images that are directories on the front-end
	Hooks      []opennebula.Hook
	Daemon     *opennebula.DaemonConfig
	Unasked    map[string]error // what could not be asked, by name
}

// Node is one node, asked or not to be reached.
type Node struct {
	Name            string
	Facts           *facts.Facts // nil: see Err
	Err             error
	Asked, Answered time.Time // by the front-end's clock
}

// Finding is what one check says of one thing.
type Finding struct {
	Check    string   `json:"check"`
	Node     string   `json:"node,omitempty"` // "" where it is about all of them
	Severity Severity `json:"severity"`
	Text     string   `json:"text"`
	Fix      *Fix     `json:"fix,omitempty"`
}

// Fix is a command that heals, to be typed by root.
type Fix struct {
	On      string `json:"on"` // a node; "" is the front-end
	Command string `json:"command"`
}

func (f Fix) String() string {
	if f.On == "" {
		return "on the front-end: " + f.Command
	}
	return "on " + f.On + ": " + f.Command
}

// Check is one thing that a working installation needs.
type Check struct {
	Name  string
	Why   string // one sentence, for the manual
	judge func(*judge)
	needs need
}

// need is who must have answered for a check to say that all is well.
type need int

const (
	nodes need = 1 << iota // at least one
	oned
	nobody need = 0
)

// met says whether they did.
func (n need) met(v *View) bool {
	asked := slices.ContainsFunc(v.Nodes, func(n Node) bool { return n.Facts != nil })
	return (asked || n&nodes == 0) && (v.Oned.Err == nil || n&oned == 0)
}

// judge collects what one check finds.
type judge struct {
	*View
	check string
	found []Finding
	told  map[string]bool
	about string // what an ok says; "" the check's own sentence
	// absent names the subject of the check if no node has that subject, for example "cluster".
	absent string
}

func newJudge(v *View, check string) *judge {
	return &judge{View: v, check: check, told: map[string]bool{}}
}

// first is true once for each thing: several nodes may see it.
func (j *judge) first(thing string) bool {
	again := j.told[thing]
	j.told[thing] = true
	return !again
}

// ok says what is well, with figures; it is shown only where nothing was found.
func (j *judge) ok(format string, args ...any) { j.about = fmt.Sprintf(format, args...) }

// together is for what shows only where nodes are compared, which takes two.
func (j *judge) together() {
	answered := 0
	j.each(func(Node, *facts.Facts) { answered++ })
	if answered < 2 {
		j.ok("nothing wrong on one node; not compared with others, because none was asked, or answered")
	}
}

func (j *judge) add(s Severity, node string, fix *Fix, format string, args ...any) {
	j.found = append(j.found, Finding{j.check, node, s, fmt.Sprintf(format, args...), fix})
}

func (j *judge) fail(node string, fix *Fix, format string, args ...any) {
	j.add(Fail, node, fix, format, args...)
}

func (j *judge) warn(node string, fix *Fix, format string, args ...any) {
	j.add(Warn, node, fix, format, args...)
}

// onEach makes a check of what judges one node by what that says itself.
func onEach(look func(j *judge, n Node, f *facts.Facts)) func(*judge) {
	return func(j *judge) {
		j.each(func(n Node, f *facts.Facts) { look(j, n, f) })
	}
}

// each goes over the nodes that answered.
func (j *judge) each(do func(n Node, f *facts.Facts)) {
	for _, n := range j.Nodes {
		if n.Facts != nil {
			do(n, n.Facts)
		}
	}
}

// fix is a command for a node, or with on "" for the front-end.
func fix(on, format string, args ...any) *Fix {
	return &Fix{On: on, Command: fmt.Sprintf(format, args...)}
}

// start is how a service is started on a node.
func start(n Node, service, program string) *Fix {
	if n.Facts == nil || n.Facts.Systemd {
		return fix(n.Name, "systemctl start %s", service)
	}
	return fix(n.Name, "%s", program)
}

// Run runs all checks and returns their findings. A check that finds nothing wrong has one finding with the severity
// OK. Checks that do not apply to the installation share one finding, and so do checks that could not run.
func Run(v *View) []Finding {
	var all []Finding
	var skipped []string
	inapplicable := map[string][]string{} // check names by their absent subject
	for _, c := range Checks() {
		if !c.needs.met(v) {
			skipped = append(skipped, c.Name)
			continue
		}
		j := newJudge(v, c.Name)
		c.judge(j)
		switch {
		case len(j.found) > 0:
		case j.absent != "":
			inapplicable[j.absent] = append(inapplicable[j.absent], c.Name)
		default:
			j.add(OK, "", nil, "%s", cmp.Or(j.about, c.Why))
		}
		slices.SortStableFunc(j.found, func(a, b Finding) int { return strings.Compare(a.Node, b.Node) })
		all = append(all, j.found...)
	}
	if len(inapplicable) > 0 {
		all = append(all, summarizeInapplicable(inapplicable))
	}
	if len(skipped) > 0 {
		all = append(all, Finding{Check: "unknown", Severity: Warn, Text: "not checked, because nobody answered: " + strings.Join(skipped, ", ")})
	}
	return append(all, unknown(v)...)
}

// unknown are the parts that could not be looked at: what depends on them was not judged.
func unknown(v *View) []Finding {
	var all []Finding
	for _, n := range v.Nodes {
		if n.Facts == nil {
			continue
		}
		for _, part := range sortedKeys(n.Facts.Unknown) {
			all = append(all, Finding{Check: "unknown", Node: n.Name, Severity: Warn, Text: fmt.Sprintf("%s could not be looked at: %s", part, n.Facts.Unknown[part])})
		}
	}
	for _, part := range sortedKeys(v.Oned.Unasked) {
		all = append(all, Finding{Check: "unknown", Severity: Warn, Text: fmt.Sprintf("%s could not be asked for: %v", part, v.Oned.Unasked[part])})
	}
	return all
}

// Clean says whether nothing was found.
func Clean(found []Finding) bool {
	return !slices.ContainsFunc(found, func(f Finding) bool { return f.Severity != OK })
}

func sortedKeys[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }
