package requests

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The link holds 35 blocks, and its queue 50.
func TestStreamsTogetherStayWithinTheQueue(t *testing.T) {
	const roundTrip, held = 700 * time.Millisecond, 35
	var s Streams
	now := time.Unix(100, 0)
	takeLink := func(on Stream) (ahead int) {
		for range held {
			now = now.Add(roundTrip / held)
			ahead = s.Arrived(on, now)
		}
		return ahead
	}
	first := Stream{"n1", time.Unix(1, 0), roundTrip}
	behindAQueue := Stream{"n1", time.Unix(2, 0), 2 * roundTrip}
	alone := takeLink(first)
	require.Equal(t, MinAhead+held*3/2, alone)

	for range 5 {
		require.Less(t, takeLink(behindAQueue)+takeLink(first), held+50)
	}
	for range shareTrips {
		takeLink(behindAQueue)
	}
	require.Equal(t, alone, takeLink(behindAQueue), "the first has ended")
}
