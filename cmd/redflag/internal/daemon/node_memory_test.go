package daemon

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestMemoryIsReturnedOnceAfterEachBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		totalMiB := []uint64{50, 51, 100, 200, 201, 202, 300, 301}
		ctx, cancel := context.WithTimeout(t.Context(), 7*burstInterval+1)
		defer cancel()
		look := -1
		allocated := func() uint64 {
			look++
			return totalMiB[look] << 20
		}
		var returnedAt []uint64
		afterBursts(ctx, allocated, func() { returnedAt = append(returnedAt, totalMiB[look]) })
		require.Equal(t, []uint64{201, 301}, returnedAt)
	})
}
