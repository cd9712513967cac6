package swarm

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestSmallFilesDoNotMeasureASite(t *testing.T) {
	measure := func(bytesPerSecond ...int64) (rate api.Rate) {
		var f inflow
		var sum int64
		for i, bytes := range bytesPerSecond {
			sum += bytes
			rate = f.observe(time.Unix(int64(i), 0), sum, 0)
		}
		return rate
	}
	require.Zero(t, measure(0, 11e3, 0, 600e3, 0, 600e3, 0))
	require.Equal(t, api.Rate(16e6), measure(0, 2e6, 0))
	require.Equal(t, api.Rate(88e3), measure(0, 11e3, 11e3, 11e3, 11e3, 11e3, 0))
}

// Three machines divide a link of 96 kbit/s for four minutes.
func TestBurstsFromNeighboursDoNotMakeASiteFast(t *testing.T) {
	for name, burst := range map[string]int64{"pieces": 160_000, "files that they had before": 1_500_000} {
		f := inflow{neighbours: 2}
		var rate api.Rate
		for second := range int64(241) {
			rate = f.observe(time.Unix(second, 0), second*4000, second/20*burst)
			require.LessOrEqual(t, rate, api.Rate(96e3), name)
		}
		require.Equal(t, api.Rate(96e3), rate, name)
	}
}

func TestAnOutageDoesNotMakeASiteSlow(t *testing.T) {
	var f inflow
	var bytes int64
	var rate api.Rate
	for second := range int64(400) {
		if second%180 < 60 {
			bytes += 64_000
		}
		rate = f.observe(time.Unix(second, 0), bytes, 0)
	}
	require.Equal(t, api.Rate(512e3), rate)
}

func TestRebuiltFilesDoNotMakeASiteFast(t *testing.T) {
	l := Limits{inflow: inflow{neighbours: 2}}
	var site int64
	var rate api.Rate
	for second := range int64(30) {
		if second == 10 {
			site = 400_000
			l.NoteLent(site)
		}
		rate = l.inflow.observe(time.Unix(second, 0), second*12_000, site)
	}
	require.Equal(t, api.Rate(96e3), rate)
}
