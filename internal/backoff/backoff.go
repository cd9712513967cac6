// Package backoff waits between attempts. It must never know what is being attempted.
package backoff

import (
	"context"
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
	if b.tries < 30 {
		ceiling = min(b.Limit, b.Base<<b.tries)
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
