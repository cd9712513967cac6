package identity

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The lower bound follows the earlier of two clocks, so a wrong clock on either side
// cannot push it into the future.
func TestClockFollowsTheEarlierOfTwo(t *testing.T) {
	path := filepath.Join(t.TempDir(), "clock.json")
	c, err := OpenClock(path)
	require.NoError(t, err)
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	c.wall = func() time.Time { return now }
	require.NoError(t, c.RaiseFloor(now))

	right := now
	now = now.Add(72 * time.Hour) // it jumps ahead for one poll
	require.NoError(t, c.RaiseFloor(right.Add(time.Minute)))
	now = right.Add(2 * time.Minute)
	require.Equal(t, now, c.Now())
	require.NoError(t, c.RaiseFloor(now.Add(72*time.Hour)), "a node's does")
	require.Equal(t, now, c.Now())

	require.NoError(t, c.Save())
	c, err = OpenClock(path)
	require.NoError(t, err)
	c.wall = func() time.Time { return right.Add(-time.Hour) }
	require.Equal(t, now, c.Now(), "it never goes back, across restarts")
	require.NoError(t, c.RaiseFloor(right.Add(-time.Hour)))
	require.Equal(t, now, c.Now())
}

func TestClockIsWrittenHourlyAndAtTheEnd(t *testing.T) {
	path := filepath.Join(t.TempDir(), "clock.json")
	c, err := OpenClock(path)
	require.NoError(t, err)
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	c.wall = func() time.Time { return now }
	stored := func() time.Time {
		again, err := OpenClock(path)
		require.NoError(t, err)
		return again.floor
	}
	written := map[time.Time]bool{}
	for range 3 * 60 {
		now = now.Add(time.Minute)
		require.NoError(t, c.RaiseFloor(now))
		written[stored()] = true
	}
	require.Len(t, written, 3)
	require.NoError(t, c.Save())
	require.Equal(t, now, stored())
}
