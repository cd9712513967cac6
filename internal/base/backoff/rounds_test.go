package backoff

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// count runs a loop until the test ends, and returns a function that waits and tells how many rounds it has run meanwhile.
func count(t *testing.T, body func(*Round), signals ...*Signal) (after func(time.Duration) int) {
	t.Helper()
	var rounds atomic.Int32
	go func() {
		for round := range Rounds(t.Context(), time.Second, signals...) {
			rounds.Add(1)
			body(round)
		}
	}()
	return func(d time.Duration) int {
		time.Sleep(d)
		synctest.Wait()
		return int(rounds.Swap(0))
	}
}

func TestRoundsSleepUntilAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a, b Signal
		first, second := count(t, func(*Round) {}, &a, &b, nil), count(t, func(*Round) {}, &b)
		require.Equal(t, 1, first(time.Hour))
		require.Equal(t, 1, second(0))
		b.Notify()
		require.Equal(t, 1, first(0), "at once after a rest")
		require.Equal(t, 1, second(0))
		for range 5 {
			a.Notify()
			require.Zero(t, first(100*time.Millisecond), "within the pause")
		}
		require.Equal(t, 1, first(time.Second/2), "one round for all changes")
		require.Zero(t, first(time.Hour))
		require.Zero(t, second(0))
	})
}

func TestChangeDuringARoundIsNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Signal
		after := count(t, func(*Round) { time.Sleep(time.Minute) }, &s)
		require.Equal(t, 1, after(time.Second))
		s.Notify()
		require.Equal(t, 1, after(time.Hour))
	})
}

func TestRoundAsksForTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asks := []func(*Round){
			func(r *Round) { r.Within(time.Hour); r.Within(time.Minute); r.Within(time.Hour) },
			func(r *Round) { r.Within(-time.Hour) },
			(*Round).Again,
			func(*Round) {},
		}
		after := count(t, func(r *Round) { asks[0](r); asks = asks[1:] })
		require.Equal(t, 1, after(time.Minute-1))
		require.Equal(t, 1, after(1), "the shortest time counts")
		require.Equal(t, 1, after(time.Second), "the pause holds")
		require.Equal(t, 1, after(time.Second))
		require.Zero(t, after(24*time.Hour))
	})
}

func TestEndedLoopLeavesItsSignal(t *testing.T) {
	var s Signal
	for range Rounds(t.Context(), 0, &s) {
		if len(s.followers()) == 1 {
			break
		}
	}
	require.Empty(t, s.followers())
}
