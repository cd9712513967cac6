package yield

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/net/meter"
)

// A download of one minute meets a long queue. Either its connections show that, or only probes do.
func TestRunYieldsDuringATransferAndThenSleeps(t *testing.T) {
	for _, measures := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			long := meter.Delay{Took: 2 * time.Second, Least: 50 * time.Millisecond}
			began := time.Now()
			var probes int
			var looked time.Duration
			var set []RateLimits
			require.NoError(t, Run(ctx, Link{
				Mode:       func() Mode { return Downloads },
				Neighbours: func() int { return 0 },
				Own: func(Mode) Bytes {
					looked = time.Since(began)
					return Bytes{Down: 1 + int64(min(looked, time.Minute).Seconds()*125_000)}
				},
				Delay: func() (meter.Delay, bool) {
					if measures {
						return long, true
					}
					return meter.Delay{}, false
				},
				Probe: func(context.Context) (meter.Delay, error) { probes++; return long, nil },
				Set:   func(c RateLimits) { set = append(set, c) },
			}))
			require.Equal(t, measures, probes == 0)
			require.Contains(t, set, RateLimits{Down: siteFloor})
			require.Equal(t, RateLimits{}, set[len(set)-1])
			require.LessOrEqual(t, looked, time.Minute+activePeriod)
		})
	}
}
