package backoff

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBackoffIsSpreadAndBounded(t *testing.T) {
	b := Backoff{Base: time.Second, Limit: time.Minute}
	ceiling := time.Second
	for range 100 {
		d := b.Next()
		require.Positive(t, d)
		require.LessOrEqual(t, d, ceiling)
		ceiling = min(2*ceiling, time.Minute)
	}
	b.Reset()
	require.LessOrEqual(t, b.Next(), time.Second)
}

func TestEvery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
		defer cancel()
		began := time.Now()
		var rounds []time.Duration
		for now := range NowAndEvery(ctx, time.Minute) {
			rounds = append(rounds, now.Sub(began))
		}
		require.Equal(t, []time.Duration{0, time.Minute, 2 * time.Minute}, rounds)

		began = time.Now()
		for range Every(t.Context(), time.Minute) {
			break
		}
		require.Equal(t, time.Minute, time.Since(began))
	})
}

func TestWaitsStayWithinTheLimit(t *testing.T) {
	b := Backoff{Base: time.Minute, Limit: time.Hour}
	for range 100 {
		wait := b.Next()
		require.Positive(t, wait)
		require.LessOrEqual(t, wait, b.Limit)
	}
}
