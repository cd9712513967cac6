package sockets

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestANewQueueShowsAtOnce(t *testing.T) {
	idle := Timing{Smoothed: 40 * time.Millisecond, Least: 40 * time.Millisecond, Acknowledged: 9}
	_, ok := idle.Since(idle)
	require.False(t, ok)

	now := idle
	for range 3 {
		now.Smoothed += (time.Second - now.Smoothed) / 8
		now.Acknowledged++
		took, ok := now.Since(idle)
		require.True(t, ok)
		require.InDelta(t, time.Second, took, float64(time.Millisecond))
	}
}
