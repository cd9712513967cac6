// Package backoff waits between attempts, and between the rounds of periodic work. It must never
// know what the work is.
package backoff

import (
	"context"
	"iter"
	"math/rand/v2"
	"time"
)

// Backoff draws the wait before each new attempt between zero and a ceiling that doubles from
// Base to Limit ("full jitter"). Machines that failed together do not retry together.
type Backoff struct {
	Base, Limit time.Duration
	tries       int
}

// Next returns the wait before the next attempt.
func (b *Backoff) Next() time.Duration {
	ceiling := b.Limit
	if b.Base <= b.Limit>>b.tries { // shifting Base instead could overflow
		ceiling = b.Base << b.tries
	}
	b.tries++
	return rand.N(ceiling) + 1
}

// Reset starts again from Base, after an attempt that succeeded.
func (b *Backoff) Reset() { b.tries = 0 }

// Sleep waits for d, or until ctx ends. It reports whether ctx is still alive.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}

// Every yields the time after each period, until ctx ends. It drops ticks while the loop is busy.
func Every(ctx context.Context, period time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		ticker := time.NewTicker(period)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case now := <-ticker.C:
				if !yield(now) {
					return
				}
			}
		}
	}
}

// NowAndEvery is like Every, but the first round starts immediately.
func NowAndEvery(ctx context.Context, period time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		if yield(time.Now()) {
			Every(ctx, period)(yield)
		}
	}
}

// Until returns the time from now to the first whole minute at which ok holds, or limit if that is earlier.
func Until(now time.Time, limit time.Duration, ok func(time.Time) bool) time.Duration {
	for at := now.Truncate(time.Minute).Add(time.Minute); at.Sub(now) < limit; at = at.Add(time.Minute) {
		if ok(at) {
			return at.Sub(now)
		}
	}
	return limit
}

// ToNextMinute returns the time from now to the next whole minute. Windows and schedules change only then.
func ToNextMinute(now time.Time) time.Duration {
	return now.Truncate(time.Minute).Add(time.Minute).Sub(now)
}
