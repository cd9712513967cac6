package mesh

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyABusyPortGathers(t *testing.T) {
	var g gathering
	now := time.Now()
	paused := func(perSecond int, waited time.Duration) (last time.Duration) {
		for range 3 * perSecond {
			now = now.Add(time.Second / time.Duration(perSecond))
			last = g.pause(waited, now)
		}
		return last
	}
	require.Zero(t, paused(100, 10*time.Millisecond))
	require.Equal(t, gatherFor, paused(1000, time.Millisecond))
	require.Zero(t, paused(1000, 20*time.Microsecond), "connections that are waiting already")
	require.Zero(t, g.pause(time.Minute, now.Add(time.Minute)), "the first one after a rush")
}
