package hook

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"one-clvm/opennebula"
)

// Outcome is what a report ends in.
type Outcome string

// The outcomes.
const (
	Done    Outcome = "done"    // oned was told, and its record is right now
	Nothing Outcome = "nothing" // there was nothing to do
	Act     Outcome = "act"     // oned is to be called; never the answer to a report
	Retry   Outcome = "retry"   // later
	Person  Outcome = "person"  // needs a person
	Down    Outcome = "down"    // this front-end, or its oned, cannot: another one may
	Refused Outcome = "refused" // it was no report
)

// record is what oned has of a VM.
type record struct {
	Known bool // false: no such VM
	State opennebula.State
	LCM   opennebula.LCMState
	Host  string // of the last history record
	// Since is when oned put it there; zero where its document does not tell.
	Since      time.Time
	HasNetwork bool // see opennebula.VM
}

// situation is all that a decision depends on.
type situation struct {
	Version opennebula.Version
	Record  record
	Truth   Truth
	Target  int // oned's id of the host Truth.On; opennebula.None: it has none
	// TargetOffline: oned gives that host no VM, at a person's word.
	TargetOffline bool
	// LocalMigrate: oned runs the VMM driver's migrate on the front-end (-l migrate=…).
	LocalMigrate bool
	// Offline: oned does not monitor the host of the record, at a person's word.
	Offline bool
	// Asked is how often oned has taken a call for this VM since its record was right.
	Asked int
}

// decision is what is to be done, and why.
type decision struct {
	Outcome Outcome
	Call    opennebula.Request // of Act
	Why     string             // of Person: with what to type
}

// maxAsked: a call that oned accepts and that does not help is not repeated for ever.
const maxAsked = 5

// decide says how oned's record is brought to the truth. It is a function of the situation
// alone. Where the truth changes meanwhile, the drivers find out: a migration of a VM that
// is at its target already succeeds without moving anything.
func decide(s situation) decision {
	r, t := s.Record, s.Truth
	switch {
	case t.Doubt != "":
		return decided(Retry, "%s", t.Doubt)
	case !r.Known || r.State == opennebula.StateDone:
		return s.unknownVM()
	case t.On == "":
		return decided(Nothing, "it runs on no node; monitoring reports that")
	case t.Moving:
		return decided(Retry, "the cluster is moving it")
	case r.State == opennebula.StateActive && !settled(r.LCM):
		return decided(Retry, "oned is working on it (%s), and is left alone", r.LCM)
	case r.Host == t.On:
		return s.sameHost()
	case r.Since.After(t.Seen):
		return decided(Retry, "it was on %s before oned had it on %s: look again", t.On, orNone(r.Host))
	case s.Target == opennebula.None:
		return decided(Person, "it runs on %s, which is no host of OpenNebula; type: onehost create %[1]s -i IM -v VMM, as for %s", t.On, orNone(r.Host))
	case s.Asked >= maxAsked:
		return decided(Person, "it runs on %s, and oned, which has it on %s, was called %d times in vain; see its log /var/log/one/%d.log, "+
			"then type on a node: one-migrate-hook report %[4]d", t.On, orNone(r.Host), s.Asked, t.VM)
	}
	return s.otherHost()
}

func decided(outcome Outcome, why string, args ...any) decision {
	return decision{Outcome: outcome, Why: fmt.Sprintf(why, args...)}
}

func orNone(host string) string { return cmp.Or(host, "no host") }

// settled: oned waits for nothing.
func settled(lcm opennebula.LCMState) bool {
	return lcm == opennebula.LCMRunning || lcm == opennebula.LCMUnknown || lcm.Failed()
}

func (s situation) unknownVM() decision {
	if s.Truth.On == "" {
		return decided(Nothing, "OpenNebula has no such VM any more, and it runs nowhere")
	}
	return decided(Person, "it runs on %s, and OpenNebula has no such VM: stop and remove its service in the cluster, then look at its disks: tm-clvm audit", s.Truth.On)
}

func (s situation) sameHost() decision {
	r, t := s.Record, s.Truth
	switch {
	case r.State == opennebula.StateActive && r.LCM == opennebula.LCMRunning:
		return decided(Nothing, "oned has it running on %s", t.On)
	case r.State == opennebula.StateActive && r.LCM == opennebula.LCMUnknown:
		return s.call(opennebula.RecoverCall(s.Version, t.VM, opennebula.RecoverSuccess))("it runs on %s, where oned has lost sight of it", t.On)
	case r.State == opennebula.StatePoweroff && s.Version.AtLeast(4, 10, 0):
		return decided(Nothing, "it runs on %s again; monitoring reports that", t.On)
	case r.State == opennebula.StatePoweroff: // which monitoring does not end
		return decided(Person, "it runs on %s, and oned has it powered off there; type: %s, which finds it running", t.On, s.resume())
	case r.State == opennebula.StateSuspended && s.Version.AtLeast(5, 12, 0):
		return decided(Nothing, "its guest sleeps or is paused on %s, until somebody types: %s; if it runs, monitoring reports that", t.On, s.resume())
	case r.State == opennebula.StateSuspended: // which monitoring does not end
		return decided(Person, "its guest sleeps or was paused on %s, or runs again there; type: %s", t.On, s.resume())
	case r.State == opennebula.StateActive && strings.HasPrefix(r.LCM.String(), "BOOT"):
		return decided(Person, "it runs on %s, and oned has it there as %s; type: onevm recover --success %d", t.On, r.LCM, t.VM)
	} // success of any other failed state is the end of the VM or of its disks, or a second start
	return s.contradiction()
}

func (s situation) otherHost() decision {
	r, t := s.Record, s.Truth
	running := r.State == opennebula.StateActive && r.LCM == opennebula.LCMRunning
	unknown := r.State == opennebula.StateActive && r.LCM == opennebula.LCMUnknown
	if !running && !unknown && r.State != opennebula.StatePoweroff && r.State != opennebula.StateSuspended {
		return s.contradiction()
	}
	switch fate := t.Nodes[r.Host]; {
	case s.TargetOffline:
		return decided(Retry, "it runs on %s, which is OFFLINE in OpenNebula and gets no VM; type: onehost enable %[1]s", t.On)
	case fate != Alive && fate != Fenced:
		return decided(Retry, "%s, where oned has it, is not proved to be off (%s): have the cluster fence it; or look that it is off, then type: onehost offline %[1]s", r.Host, orUnknown(fate))
	case fate == Fenced && (running || unknown) && !s.Version.AtLeast(4, 10, 0):
		return decided(Person, "it runs on %s, and %s, where oned has it, is off: a migration would fail there, as this OpenNebula needs it at its end, too; "+
			"once that node is back, type on a node: one-migrate-hook report %d", t.On, r.Host, t.VM)
	case running && fate == Fenced && s.liveMigrationObstacle() != "":
		return decided(Retry, "%s", s.liveMigrationObstacle())
	case running:
		return s.call(opennebula.MigrateCall(s.Version, t.VM, s.Target, true))("it runs on %s and no more on %s (%s): live migration that finds its work done", t.On, r.Host, fate)
	case unknown && s.Version.AtLeast(4, 10, 0):
		return s.call(opennebula.MigrateCall(s.Version, t.VM, s.Target, false))("it runs on %s, and oned lost it on %s (%s): migration whose deploy finds it running", t.On, r.Host, fate)
	case unknown:
		return s.call(opennebula.RecoverCall(s.Version, t.VM, opennebula.RecoverSuccess))("it runs on %s, and oned lost it on %s (%s): RUNNING first, then the migration", t.On, r.Host, fate)
	case s.Version.AtLeast(4, 14, 0) && r.State == opennebula.StateSuspended:
		return s.call(opennebula.MigrateCall(s.Version, t.VM, s.Target, false))("it is on %s, and oned has it suspended on %s (%s): cold migration, which leaves it running or paused", t.On, r.Host, fate)
	case s.Version.AtLeast(4, 14, 0):
		return s.call(opennebula.MigrateCall(s.Version, t.VM, s.Target, false))("it runs on %s, and oned has it powered off on %s (%s): cold migration, then monitoring reports it running", t.On, r.Host, fate)
	}
	return decided(Person, "it runs on %s, and oned has it as %s on %s, from where this OpenNebula does not migrate it: have the cluster move it back there; "+
		"if oned does not show it RUNNING soon, type: %s", t.On, r.State, r.Host, s.resume())
}

// liveMigrationObstacle returns why oned cannot migrate the VM live from a host that is off, or "" if oned can.
func (s situation) liveMigrationObstacle() string {
	switch host := s.Record.Host; {
	case !s.Version.AtLeast(4, 14, 0):
		return fmt.Sprintf("%s is off, where this OpenNebula would have a live migration fail; %s", host, s.untilUnknown())
	case s.Record.HasNetwork:
		// one_vmm_exec runs the network driver's clean action on the source. Without an SSH connection, its thread ends
		// with EPIPE in ssh_stream.rb and never answers oned. The VM would stay in MIGRATE.
		return fmt.Sprintf("%s is off or has left the cluster, so a live migration could hang in the network driver of that host; %s", host, s.untilUnknown())
	case !s.LocalMigrate:
		return fmt.Sprintf("%s is off, and oned would call its driver there; %s (or set -l migrate=migrate_local for the driver in oned.conf)", host, s.untilUnknown())
	}
	return ""
}

// resume is the command by which oned's driver finds a VM on its host.
func (s situation) resume() string {
	if s.Version.Major == 3 && s.Record.State == opennebula.StatePoweroff {
		return fmt.Sprintf("onevm restart %d", s.Truth.VM)
	}
	return fmt.Sprintf("onevm resume %d", s.Truth.VM)
}

// untilUnknown: a VM that oned takes for running it migrates live or by stopping it. One that it has
// lost sight of it deploys, which finds it running. Before 5.12 that is one whose host does not answer; one that
// a host does not name any more is POWEROFF, and migrated cold.
func (s situation) untilUnknown() string {
	if s.Offline {
		return fmt.Sprintf("oned would find that out if it looked; type: onehost enable %[1]s, and once the VM is UNKNOWN: onehost offline %[1]s", s.Record.Host)
	}
	return "waits until oned finds that out"
}

func orUnknown(fate Fate) Fate { return cmp.Or(fate, "its state is not known") }

// call gives the decision to make a call, or the person's turn where there is no such call.
func (s situation) call(call opennebula.Request, err error) func(why string, args ...any) decision {
	return func(why string, args ...any) decision {
		d := decision{Outcome: Act, Call: call, Why: fmt.Sprintf(why, args...)}
		switch {
		case errors.Is(err, opennebula.ErrVersion) && s.Version == (opennebula.Version{}):
			return decided(Person, "%s: %v; set VERSION in hook.conf", d.Why, err)
		case errors.Is(err, opennebula.ErrVersion):
			return decided(Person, "%s: %v; have the cluster run it on %s again if it does not, then type: onevm restart %d", d.Why, err, s.Record.Host, s.Truth.VM)
		}
		return d
	}
}

// contradiction: running is not what oned believes, and there is no safe way.
func (s situation) contradiction() decision {
	r, t := s.Record, s.Truth
	state := r.State.String()
	if r.State == opennebula.StateActive {
		state = r.LCM.String()
	}
	text := fmt.Sprintf("it runs on %s, and oned has it as %s (%s)", t.On, state, orNone(r.Host))
	if r.State == opennebula.StateActive {
		return decided(Person, "%s; see: vmm-rhcs recover --dry-run", text)
	}
	return decided(Person, "%s: stop its service in the cluster; do not resume or deploy it before, two copies would write to its disks", text)
}
