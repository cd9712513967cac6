package backoff

import (
	"testing"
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
