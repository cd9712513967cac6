package swarm

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// received returns the history of a machine after some seconds.
func received(seconds int64, bytesIn func(second int64) int64) *history {
	var f inflow
	for second := range seconds {
		f.record(arrival{time.Unix(second, 0), time.Unix(second+1, 0), bytesIn(second)})
	}
	return f.history(time.Unix(seconds, 0))
}

func TestShortDownloadsDoNotMeasureASite(t *testing.T) {
	require.Zero(t, (&history{}).rate(0))
	require.Zero(t, (&history{11e3, 0, 600e3, 0, 600e3}).rate(0))
	require.Equal(t, api.Rate(16e6), (&history{2e6}).rate(0))

	slowStart := history{750e3, 600e3, 400e3, 200e3, 100e3, 50e3, 25e3}
	require.Zero(t, slowStart.rate(700*time.Millisecond))
}

func TestUnequalSharesAddUpToTheLink(t *testing.T) {
	share := func(second int64) int64 { return []int64{12_000, 1000, 0, 7000}[second/20%4] }
	site := received(240, share)
	site.add(received(240, func(second int64) int64 { return 12_000 - share(second) }))
	require.Equal(t, api.Rate(96e3), site.rate(4*time.Second))
}

func TestBurstsAfterALossDoNotMakeASiteFast(t *testing.T) {
	h := received(240, func(second int64) int64 {
		switch {
		case second >= 100 && second < 112:
			return 0
		case second == 112:
			return 13 * 12_000
		}
		return 12_000
	})
	require.InEpsilon(t, 96e3, float64(h.rate(4*time.Second)), 0.15)
}

func TestAnOutageDoesNotMakeASiteSlow(t *testing.T) {
	h := received(1000, func(second int64) int64 {
		if second%180 < 60 {
			return 64_000
		}
		return 0
	})
	require.Equal(t, api.Rate(512e3), h.rate(time.Second))
}

func TestSeveralDeltasMeasureASite(t *testing.T) {
	for _, pause := range []int64{12, 19, 25, 90} {
		h := received(3*(28+pause), func(second int64) int64 {
			if second%(28+pause) < 28 {
				return 125_000
			}
			return 0
		})
		require.Equal(t, api.Rate(1e6), h.rate(0), "with pauses of %d s", pause)
	}
}

func TestALateReadingDoesNotMakeASiteFast(t *testing.T) {
	var f inflow
	f.record(arrival{time.Unix(0, 0), time.Unix(4, 0), 4e6})
	require.Equal(t, api.Rate(8e6), f.history(time.Unix(9, 0)).rate(0))
}
