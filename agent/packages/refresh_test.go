package packages

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFailedRefreshIsRepeatedLessAndLess(t *testing.T) {
	t.Parallel()
	const day, metered = 24 * time.Hour, 6 * 24 * time.Hour
	require.Equal(t, metered, pauseAfter(never-day, metered), "after a success")
	require.Zero(t, pauseAfter(day, 0), "for a scan that was ordered")

	var repeats []int
	var last time.Duration // the first failure is on day 0
	for now := day; now <= 20*day; now += day {
		if now-last >= pauseAfter(last, metered) {
			repeats, last = append(repeats, int(now/day)), now
		}
	}
	require.Equal(t, []int{1, 2, 4, 8, 14, 20}, repeats)
}
