package daemon

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMemoryIsReturnedOnlyWhenQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		totalMiB := []uint64{50, 51, 100, 200, 201, 204, 207, 208}
		ctx, cancel := context.WithTimeout(t.Context(), 7*quietInterval+1)
		defer cancel()
		look := -1
		heap := func() (allocated, live uint64) {
			look++
			return totalMiB[look] << 20, 25 << 20
		}
		var returnedAt []uint64
		whenQuiet(ctx, heap, func() { returnedAt = append(returnedAt, totalMiB[look]) })
		require.Equal(t, []uint64{201, 207}, returnedAt)
	})
}

func TestOnlyABusyLargeHeapIsARush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		totalMiB, goalMiB := []uint64{0, 50, 100, 101, 150}, []uint64{0, 20, 80, 80, 80}
		ctx, cancel := context.WithTimeout(t.Context(), 4*rushInterval+1)
		defer cancel()
		look := -1
		heap := func() (allocated, live uint64) {
			look++
			return totalMiB[look] << 20, 0
		}
		var rushedAt []uint64
		goal := func() uint64 { return goalMiB[look] << 20 }
		whenRushed(ctx, heap, goal, func(context.Context) { t.Error("a busy or large heap is not watched") }, func() { rushedAt = append(rushedAt, totalMiB[look]) })
		require.Equal(t, []uint64{100, 150}, rushedAt)
	})
}

func TestIdleNodeWakesOnlyAfterACollection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		looks := 0
		goal := func() uint64 {
			looks++
			return 4 << 20
		}
		everyTenMinutes := func(context.Context) { time.Sleep(10 * time.Minute) }
		whenRushed(ctx, func() (_, _ uint64) { return 0, 0 }, goal, everyTenMinutes, func() { t.Error("an idle node is in a rush") })
		require.Equal(t, 6, looks)
	})
}

func TestCollectionEndsTheWait(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		defer cancel()
		awaitCollection(ctx)
	}()
	require.Eventually(t, func() bool {
		runtime.GC()
		return ctx.Err() != nil
	}, time.Minute, time.Millisecond)
}
