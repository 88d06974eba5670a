package doctor

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// secondsClock is a fake clock that counts seconds.
type secondsClock struct{ now int64 }

func (c *secondsClock) Now() time.Time { return time.Unix(c.now, 0) }

func (c *secondsClock) Sleep(ctx context.Context, d time.Duration) error {
	c.now += int64(d.Seconds())
	return ctx.Err()
}

func TestPollUntilClean(t *testing.T) {
	for name, test := range map[string]struct {
		duration, cleanFrom int64
		starts              []int64
		findings            int
	}{
		"fast checks":                     {0, 5, []int64{0, 2, 4, 6}, 0},
		"slow checks back off":            {10, 50, []int64{0, 30, 60}, 0},
		"the last pause ends on time":     {20, 1000, []int64{0, 60, 100}, 1},
		"recovery during an overdue poll": {120, 90, []int64{0, 120}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var c secondsClock
			var starts []int64
			found, err := PollUntilClean(t.Context(), &c, 100*time.Second, func() (found []Finding, _ error) {
				starts = append(starts, c.now)
				if c.now < test.cleanFrom {
					found = []Finding{{Severity: Fail}}
				}
				c.now += test.duration
				return found, nil
			})
			require.NoError(t, err)
			assert.Len(t, found, test.findings)
			assert.Equal(t, test.starts, starts)
		})
	}
}
