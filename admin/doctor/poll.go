package doctor

import (
	"context"
	"time"

	"one-clvm/internal/clock"
)

const minPollPause = 2 * time.Second

// PollUntilClean repeats check until check returns no findings or an error. After the timeout, it returns the findings
// of a last check.
//
// Each pause is twice as long as the preceding check. A check starts many programs on every node, so continuous checks
// can make the start of a VM time out on a node that is busy with a failover.
func PollUntilClean(ctx context.Context, c clock.Clock, timeout time.Duration, check func() ([]Finding, error)) ([]Finding, error) {
	deadline := c.Now().Add(timeout)
	for {
		started := c.Now()
		found, err := check()
		if err != nil || len(found) == 0 || !started.Before(deadline) {
			return found, err
		}
		pause := max(minPollPause, 2*c.Now().Sub(started))
		remaining := max(0, deadline.Sub(c.Now()))
		if err := c.Sleep(ctx, min(pause, remaining)); err != nil {
			return nil, err
		}
	}
}
