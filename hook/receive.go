package hook

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"one-clvm/cxmrc"
	"one-clvm/hook/entrance"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/filelock"
	"one-clvm/internal/publish"
	"one-clvm/opennebula"
)

// Answer is what a report ends in: one line on standard output of receive.
type Answer struct {
	Outcome Outcome `json:"outcome"`
	Text    string  `json:"text"`
}

func (a Answer) String() string { return string(a.Outcome) + " " + opennebula.Sanitize(a.Text) }

// parseAnswer reads what a front-end said.
func parseAnswer(line string) (Answer, error) {
	word, text, _ := strings.Cut(strings.TrimSpace(line), " ")
	switch outcome := Outcome(word); outcome {
	case Done, Nothing, Retry, Person, Down, Refused:
		return Answer{outcome, opennebula.Sanitize(text)}, nil
	}
	return Answer{}, fmt.Errorf("the front-end answers %s; check that its authorized_keys starts one-migrate-hook receive", entrance.Quote(line))
}

// API is what is needed of oned.
type API interface {
	VM(ctx context.Context, id int) (*opennebula.VM, error)
	VMs(ctx context.Context) ([]opennebula.VM, error)
	Hosts(ctx context.Context) ([]opennebula.Host, error)
	Leads(ctx context.Context) (bool, error)
	Do(ctx context.Context, request opennebula.Request) error
}

// ErrFollower says that the oned here only follows its zone's leader. It answers from its own database, which may
// be old: of a VM that was made since, it says that there is none.
var ErrFollower = errors.New("the oned here follows its zone's leader, and may have old records")

// Receiver brings oned's records to the truth, on the front-end.
type Receiver struct {
	OneD         API
	Version      opennebula.Version
	LocalMigrate bool
	// StateDir has a file for each VM that was told of: when, and how often in vain.
	StateDir string
	Now      func() time.Time
	Journal  entrance.Journal
}

// Release is the version of this front-end's OpenNebula: VERSION of hook.conf, or what its files say.
func Release(cfg *cxmrc.Config) (opennebula.Version, error) {
	if text := cfg.String("VERSION"); text != "" {
		return opennebula.ParseVersion(text)
	}
	return opennebula.DetectVersion(opennebula.RemotesDir())
}

// MaxAge is how old a report may be, or how far in the future by the clock of another node.
// What is older is not told any more: the VM may be elsewhere by now.
const MaxAge = 2 * time.Minute

// Serve is the forced command of a node's key: command is what that node wanted to have run.
// Anything but a report, or a ping, is refused and goes into the journal; only for a report
// a receiver is made.
func Serve(ctx context.Context, command string, journal entrance.Journal, receiver func() (*Receiver, error)) Answer {
	if command == pingLine {
		return pong
	}
	t, err := parseReport(command)
	if err != nil {
		journal.Alarm("refused: %v", err)
		return Answer{Refused, err.Error()}
	}
	r, err := receiver()
	if err != nil {
		journal.Alarm("VM %d: %v", t.VM, err)
		return down(err)
	}
	return r.receive(ctx, t, true)
}

// receive tells oned a truth. With anew, for a node's report, it begins anew where a person was told
// before: something has happened since, or that person asks for it.
func (r *Receiver) receive(ctx context.Context, t Truth, anew bool) Answer {
	if age := r.Now().Sub(t.Seen); age > MaxAge || age < -MaxAge {
		return r.answer(t, Answer{Retry, fmt.Sprintf("seen %s ago by this clock, which is not now: look again, and see whether the clocks agree", age.Round(time.Second))})
	}
	told, unlock, err := r.lock(t.VM)
	if errors.Is(err, filelock.ErrHeld) {
		return Answer{Retry, "another report of this VM is being dealt with"}
	}
	if err != nil {
		return r.answer(t, down(err))
	}
	defer unlock()
	if t.Seen.UnixNano() < told.Seen {
		return r.answer(t, Answer{Retry, "a newer report came before this one: look again"})
	}
	if anew && told.Person {
		told.Asked = 0
	}
	return r.answer(t, r.tell(ctx, t, told))
}

func (r *Receiver) answer(t Truth, a Answer) Answer {
	note := r.Journal.Note
	if a.Outcome == Person {
		note = r.Journal.Alarm
	}
	note("VM %d: %s", t.VM, a)
	return a
}

// told is what is remembered of a VM.
type told struct {
	Seen  int64 `json:"seen"`  // of the newest report, nanoseconds since 1970
	Asked int   `json:"asked"` // calls of oned since its record was right
	// Person: that many did not help, or could not, and a person was told.
	Person bool `json:"person,omitempty"`
}

// lock has the VM for this process alone. The lock goes with the process, however it ends.
func (r *Receiver) lock(vm int) (told, func(), error) {
	file, err := filelock.Try(filepath.Join(r.StateDir, fmt.Sprintf("vm-%d.lock", vm)))
	if err != nil {
		return told{}, nil, fmt.Errorf("VM %d: %w", vm, err)
	}
	var before told
	if err := publish.ReadJSON(r.toldFile(vm), &before); err != nil {
		r.Journal.Alarm("VM %d: %v; taken for a VM that was never told of", vm, err)
		before = told{}
	}
	return before, func() { _ = file.Close() }, nil // nothing was written to it
}

func (r *Receiver) toldFile(vm int) string {
	return filepath.Join(r.StateDir, fmt.Sprintf("vm-%d.json", vm))
}

// tell decides and acts. What is left if the process dies: before receive.asked nothing;
// after it a call that is counted and not made, or made: the next report sees which.
func (r *Receiver) tell(ctx context.Context, t Truth, before told) Answer {
	s, err := r.situation(ctx, t)
	if err != nil {
		return down(err)
	}
	s.Asked = before.Asked
	d := decide(s)
	after := told{t.Seen.UnixNano(), before.Asked, d.Outcome == Person}
	switch d.Outcome {
	case Act:
		after.Asked++
	case Nothing: // it helped
		after.Asked = 0
	}
	if err := publish.WriteJSON(r.toldFile(t.VM), after); err != nil {
		return down(err)
	}
	failpoint.Hit("receive.asked")
	switch {
	case d.Outcome == Nothing && before.Asked > 0:
		return Answer{Done, d.Why}
	case d.Outcome != Act:
		return Answer{d.Outcome, d.Why}
	}
	err = r.OneD.Do(ctx, d.Call)
	if refused := new(opennebula.APIError); errors.As(err, &refused) {
		after.Asked-- // the tries are kept for when oned takes it
		if failed := publish.WriteJSON(r.toldFile(t.VM), after); failed != nil {
			return down(failed)
		}
	}
	if err != nil {
		return s.refusal(d, err)
	}
	return Answer{Retry, fmt.Sprintf("%s; oned was called (%s), its record will be looked at again", d.Why, d.Call)}
}

// Leads gives ErrFollower where another oned is to be asked. One that does not say is alone: before 5.4 oned does
// not know the question.
func (r *Receiver) Leads(ctx context.Context) error {
	if leads, err := r.OneD.Leads(ctx); err == nil && !leads {
		return ErrFollower
	}
	return nil
}

// situation asks oned for its side.
func (r *Receiver) situation(ctx context.Context, t Truth) (situation, error) {
	vm, err := r.OneD.VM(ctx, t.VM)
	unknown := errors.Is(err, opennebula.ErrNoSuchObject)
	if err != nil && !unknown {
		return situation{}, err
	}
	if err := r.Leads(ctx); err != nil {
		return situation{}, fmt.Errorf("%w: name all front-ends in FRONTENDS of the node's hook.conf", err)
	}
	if unknown {
		return r.compare(t, nil, nil), nil
	}
	hosts, err := r.OneD.Hosts(ctx)
	return r.compare(t, vm, hosts), err
}

// compare has the truth beside the record of the VM, nil for one that oned does not have.
func (r *Receiver) compare(t Truth, vm *opennebula.VM, hosts []opennebula.Host) situation {
	s := situation{Version: r.Version, Truth: t, Target: opennebula.None, LocalMigrate: r.LocalMigrate}
	if vm == nil {
		return s
	}
	s.Truth, s.Record = t.TakenOffline(hosts), record{Known: true, State: vm.State, LCM: vm.LCMState, HasNetwork: vm.HasNetwork}
	if last := vm.Last(); last != nil {
		s.Record.Host, s.Record.Since = last.Hostname, last.Since
	}
	for _, h := range hosts {
		offline := h.State == opennebula.HostOffline
		if h.Name == t.On {
			s.Target, s.TargetOffline = h.ID, offline
		}
		s.Offline = s.Offline || h.Name == s.Record.Host && offline
	}
	return s
}

// down: this front-end cannot deal with a report, whether its oned or itself is the reason;
// another one may.
func down(err error) Answer { return Answer{Down, err.Error()} }

// Codes of oned's errors for a call that it may take later.
const (
	codeAction   = 0x0800 // the state of the object does not allow it
	codeInternal = 0x2000 // its zone has no leader just now, or the leader's log is not with the others yet
)

// refusal: oned did not take the call. Some VMs it never migrates live: since 5.10 those pinned to processors,
// since 7.2 those with a file system for a disk.
func (s situation) refusal(d decision, err error) Answer {
	api := new(opennebula.APIError)
	switch {
	case !errors.As(err, &api), api.Code == codeInternal:
		return down(err)
	case api.Code != codeAction:
		return Answer{Person, fmt.Sprintf("%s: oned refuses: %v; when that is mended, type on a node: one-migrate-hook report", d.Why, err)}
	case s.Record.LCM == opennebula.LCMRunning:
		return Answer{Retry, fmt.Sprintf("%s: oned refuses: %v; %s", d.Why, err, s.untilUnknown())}
	}
	return Answer{Retry, fmt.Sprintf("%s: oned refuses just now: %v", d.Why, err)}
}

// Finding is a VM whose record and truth were compared.
type Finding struct {
	VM      int     `json:"vm"`
	Host    string  `json:"host"` // that oned has it on
	State   string  `json:"state"`
	On      string  `json:"on"` // that it runs on
	Outcome Outcome `json:"outcome"`
	Why     string  `json:"why"`
}

// disagrees says whether there is something to do, for a program or a person.
func (f Finding) disagrees() bool { return f.Outcome != Nothing && f.Outcome != Done }

// Reconciled is what a reconciliation has left, for status.
type Reconciled struct {
	At            time.Time `json:"at"`
	VMs           int       `json:"vms"`
	Disagreements []Finding `json:"disagreements"`
	// Follows: that was left to the leader of the zone.
	Follows bool `json:"follows,omitempty"`
	// Silent is who could not be asked, and why, a line each: their VMs were not compared.
	Silent []string `json:"silent,omitempty"`
}

func reconciledFile(stateDir string) string { return filepath.Join(stateDir, "reconciled.json") }

// ReadReconciled reads what the last reconciliation has left; nothing where there was none.
func ReadReconciled(stateDir string) (Reconciled, error) {
	var last Reconciled
	return last, publish.ReadJSON(reconciledFile(stateDir), &last)
}

// Remember keeps findings for status, and the error of who could not be asked, or ErrFollower. A crash (failpoint
// reconcile.told) leaves the older ones.
func (r *Receiver) Remember(found []Finding, silent error) error {
	last := Reconciled{At: r.Now(), VMs: len(found), Disagreements: Disagreements(found), Follows: errors.Is(silent, ErrFollower)}
	if silent != nil && !last.Follows {
		for line := range strings.Lines(silent.Error()) {
			last.Silent = append(last.Silent, opennebula.Sanitize(strings.TrimSpace(line)))
		}
	}
	failpoint.Hit("reconcile.told")
	return publish.WriteJSON(reconciledFile(r.StateDir), last)
}

// Disagreements are the findings that are not right yet.
func Disagreements(found []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(found), func(f Finding) bool { return !f.disagrees() })
}

// Reconcile compares oned's record of every VM with the truth, and brings it there in the
// way that a report does, unless dryRun. A VM that oned does not tell of is left to the next
// time, and in the error; without any answer of oned the findings are of some VMs.
func (r *Receiver) Reconcile(ctx context.Context, truths []Truth, dryRun bool) ([]Finding, error) {
	truths = slices.SortedFunc(slices.Values(truths), func(a, b Truth) int { return a.VM - b.VM })
	var found []Finding
	var failed []error
	records, hosts, err := r.records(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range truths {
		if err := ctx.Err(); err != nil {
			return found, errors.Join(append(failed, err)...)
		}
		if vm, known := records[t.VM]; known && !r.asked(t.VM) {
			if f := finding(r.compare(t, &vm, hosts)); !f.disagrees() {
				found = append(found, f)
				continue
			}
		}
		s, err := r.situation(ctx, t)
		if errors.Is(err, opennebula.ErrUnreachable) {
			return found, errors.Join(append(failed, err)...)
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("VM %d: %w", t.VM, err))
			found = append(found, Finding{VM: t.VM, On: t.On, Outcome: Retry, Why: err.Error()})
			continue
		}
		f := finding(s)
		if !dryRun && t.Doubt == "" && (f.disagrees() || r.asked(t.VM)) {
			answer := r.receive(ctx, t, false)
			f.Outcome, f.Why = answer.Outcome, answer.Text
		}
		found = append(found, f)
	}
	return found, errors.Join(failed...)
}

// records are all VMs and hosts of oned, by two calls: most VMs are where they should be, and what was seen of
// thousands would be too old before each was asked for.
func (r *Receiver) records(ctx context.Context) (map[int]opennebula.VM, []opennebula.Host, error) {
	vms, err := r.OneD.VMs(ctx)
	if err != nil {
		return nil, nil, err
	}
	records := make(map[int]opennebula.VM, len(vms))
	for _, vm := range vms {
		records[vm.ID] = vm
	}
	hosts, err := r.OneD.Hosts(ctx)
	return records, hosts, err
}

// asked says whether oned was called for the VM, and nobody has seen yet that it helped.
func (r *Receiver) asked(vm int) bool {
	var before told
	return publish.ReadJSON(r.toldFile(vm), &before) != nil || before.Asked > 0
}

func finding(s situation) Finding {
	d := decide(s)
	f := Finding{VM: s.Truth.VM, Host: s.Record.Host, State: s.Record.text(), On: s.Truth.On, Outcome: d.Outcome, Why: d.Why}
	if d.Outcome == Act {
		f.Why += ": " + d.Call.String()
	}
	return f
}

// text is the state as OpenNebula's own commands show it.
func (r record) text() string {
	if !r.Known {
		return "not in OpenNebula"
	}
	return strings.TrimSuffix(r.State.String()+" "+r.LCM.String(), " LCM_INIT")
}
