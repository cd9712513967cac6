package fetch

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/link"
	"redflag/api"
)

func always[T any](v T) func() T { return func() T { return v } }

func TestLargeFilesWaitForTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var speed atomic.Int64
		q := &queue{speed: func() api.Rate { return api.Rate(speed.Load()) }}
		began, end := make(chan int64, 10), map[int64]context.CancelFunc{}
		for _, size := range []int64{100, 9, 7, 3, 5, 4, 6} {
			ctx, cancel := context.WithCancel(t.Context())
			end[size] = cancel
			go func() {
				if done, err := q.wait(ctx, size, always(link.Normal), always(false)); err == nil {
					began <- size
					<-ctx.Done()
					done()
				}
			}()
			synctest.Wait()
		}
		next := func() (sizes []int64) {
			time.Sleep(time.Second)
			for synctest.Wait(); len(began) > 0; {
				sizes = append(sizes, <-began)
			}
			return sizes
		}
		require.Equal(t, []int64{100, 9}, next(), "one at a time, but not behind a much larger one")
		end[9]()
		require.Equal(t, []int64{3}, next(), "the smallest is next")
		end[4]()
		require.Empty(t, next(), "a file that gives up has had no turn to pass on")
		speed.Store(int64(2 * ratePerDownload))
		require.ElementsMatch(t, []int64{5, 6}, next(), "the link is faster than it seemed")
		speed.Store(int64(ratePerDownload))
		end[3]()
		require.Empty(t, next(), "the link has become slow")
	})
}

func TestNoFileWaitsForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &queue{speed: func() api.Rate { return 0 }}
		wait := func(p link.Priority) time.Duration { // the download never ends
			began := time.Now()
			_, err := q.wait(t.Context(), 5<<20, always(p), always(false))
			require.NoError(t, err)
			return time.Since(began)
		}
		require.Zero(t, wait(link.Prefetch))
		require.Zero(t, wait(link.Normal))
		require.Equal(t, overdueTime, wait(link.Normal))
		require.Zero(t, wait(link.Urgent))
	})
}

func TestWaitEndsWithItsReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &queue{speed: always(api.Rate(0))}
		wait := func(priority func() link.Priority, inSite func() bool) time.Duration {
			began := time.Now()
			_, err := q.wait(t.Context(), 5<<20, priority, inSite)
			require.NoError(t, err)
			return time.Since(began)
		}
		inAMinute := func() func() bool {
			at := time.Now().Add(time.Minute)
			return func() bool { return !time.Now().Before(at) }
		}
		require.Zero(t, wait(always(link.Normal), always(false)))
		require.Zero(t, wait(always(link.Normal), always(true)), "a copy from a neighbour")
		require.Equal(t, time.Minute, wait(always(link.Normal), inAMinute()), "a neighbour has it by now")
		require.Len(t, q.running, 1, "copies take no turn")
		hurries := inAMinute()
		require.Equal(t, time.Minute, wait(func() link.Priority {
			if hurries() {
				return link.Urgent
			}
			return link.Normal
		}, always(false)), "an urgent command needs it by now")
	})
}
