package steps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/dustin/go-humanize"

	"one-clvm/agent"
	"one-clvm/internal/failpoint"
	"one-clvm/internal/progress"
	"one-clvm/internal/undo"
)

// Step is one request to one node, or, without a host, something done here.
type Step struct {
	What     string // for the log and for --dry-run
	Host     string
	Request  agent.Request
	Transfer func(context.Context) (agent.Transfer, error) // nil: no payload
	Total    int64                                         // bytes of the payload, 0 unknown
	Here     func(context.Context) error                   // instead of a request
	Unless   func(context.Context) (bool, error)           // asked first: true, and nothing is to be done
	Once     bool                                          // the payload cannot be had a second time
	InTurn   bool                                          // the caller has the turns of the request (TakeTurns)
	Undo     *Step                                         // if the step, which may have done a part, or a later one fails
	Then     func(agent.Result) error
	Mend     func(ctx context.Context, err error) error // what a failure means after all
	// Lenient: a failure is logged and the verb goes on.
	Lenient bool
	// Always: it is tried although a step before it failed; the verb fails all the same.
	Always bool
}

func (x *Executor) print(steps []Step) error {
	for i, s := range steps {
		if _, err := fmt.Fprintf(x.Stdout, "%d. %s: %s\n", i+1, cmp.Or(s.Host, "front-end"), s.What); err != nil {
			return err
		}
	}
	return nil
}

// Carry carries steps out in their order, or only prints them. A failure takes back what came before,
// and what the step that failed may have done, as far as the plan says how.
func (x *Executor) Carry(ctx context.Context, steps []Step) error {
	if x.DryRun {
		return x.print(steps)
	}
	var taken undo.Stack
	var failed error
	for _, s := range steps {
		if failed != nil && !s.Always {
			continue
		}
		if s.Undo != nil {
			back := *s.Undo
			taken.Push(back.What, func(ctx context.Context) error { return x.Step(ctx, back) })
		}
		err := x.Step(ctx, s)
		switch {
		case err != nil && s.Lenient:
			x.Report.Warn("%s failed, going on: %v", s.What, err)
		case err != nil:
			failed = errors.Join(failed, err)
		}
	}
	if failed != nil {
		return taken.Unwind(context.WithoutCancel(ctx), failed)
	}
	return nil
}

// Step carries out one step; nothing takes it back.
func (x *Executor) Step(ctx context.Context, s Step) error {
	if s.Unless != nil {
		if needless, err := s.Unless(ctx); needless || err != nil {
			return err
		}
	}
	if s.Here != nil {
		return s.Here(ctx)
	}
	started := time.Now()
	meter := progress.Start(x.Stderr, s.What, s.Total, func(line string) { x.Report.Info("op %s: %s", s.Request.Operation, line) })
	res, err := x.reach(ctx, &s, meter)
	meter.Stop()
	failpoint.Hit("step.done")
	if err != nil && s.Mend != nil {
		return s.Mend(ctx, err)
	}
	if err != nil {
		return err
	}
	x.Report.Info("%s", x.summary(s, res, started))
	if s.Then != nil {
		return s.Then(res)
	}
	return nil
}

// reach has the step's node do it, or one that stands in for it.
func (x *Executor) reach(ctx context.Context, s *Step, meter *progress.Meter) (agent.Result, error) {
	chosen, failed := s.Host, error(nil)
	for {
		s.Host = x.standInFor(chosen)
		res, err := x.send(ctx, *s, meter)
		if err == nil {
			return res, nil
		}
		failed = errors.Join(err, failed) // the last failure is the cause: the earlier nodes were passed over
		// Where no lock manager keeps them apart, the silent one may be changing the volume group.
		unsure := s.Request.SingleWriter && s.Request.Changes() && errors.Is(err, agent.ErrUnreachable)
		if unsure || !x.passOver(chosen, s.Host, err) {
			return res, failed
		}
		x.Report.Warn("another node is asked: %v", err)
		if s.Request.Home != "" && s.Request.TakeOver == "" {
			s.Request.TakeOver = s.Host // the silent one may have the VM's disks
		}
	}
}

func (x *Executor) send(ctx context.Context, s Step, meter *progress.Meter) (agent.Result, error) {
	return x.ask(ctx, s, func(q agent.Request) (agent.Result, error) {
		var transfer agent.Transfer
		if s.Transfer != nil {
			var err error
			if transfer, err = s.Transfer(ctx); err != nil {
				return agent.Result{}, err
			}
		}
		if q.Changes() {
			failpoint.Change("request", string(q.Op))
		}
		return x.Agents.Do(ctx, s.Host, q, metered(transfer, meter))
	})
}

// metered counts what a transfer moves.
func metered(t agent.Transfer, m *progress.Meter) agent.Transfer {
	if send := t.Send; send != nil {
		t.Send = func(w io.Writer) error { return send(m.Writer(w)) }
	}
	if receive := t.Receive; receive != nil {
		t.Receive = func(start agent.Start) (io.Writer, error) {
			w, err := receive(start)
			return m.Writer(w), err
		}
	}
	return t
}

// summary is the one line that a finished step leaves in the log.
func (x *Executor) summary(s Step, res agent.Result, started time.Time) string {
	line := fmt.Sprintf("op %s: %s on %s: done in %s", s.Request.Operation, s.What, s.Host, time.Since(started).Round(time.Millisecond))
	if res.Content > 0 {
		line += fmt.Sprintf(", %s of content at %s/s", humanize.IBytes(uint64(res.Content)), humanize.IBytes(uint64(float64(res.Content)/time.Since(started).Seconds())))
	}
	if res.Clean {
		line += ", no zeroing needed: free space is known to be zero"
	} else if res.Zeroing > 0 {
		how := "written"
		if res.Offloaded {
			how = "done by the device"
		}
		line += fmt.Sprintf(", zeroing %s in %s", how, res.Zeroing.Round(time.Millisecond))
	}
	if res.PeakRSS > 0 {
		line += ", peak memory there " + humanize.IBytes(uint64(res.PeakRSS))
	}
	return line
}
