package system

import (
	"sync"
	"time"
)

// Cached keeps an answer that is expensive to get. It is safe for concurrent use.
type Cached[T any] struct {
	mu    sync.Mutex
	at    time.Time
	value *T
	stamp time.Time
}

// Get returns the answer, and calls ask for a new one once it is older than life.
func (c *Cached[T]) Get(life time.Duration, ask func() *T) *T {
	return c.GetFor(time.Time{}, life, ask)
}

// GetFor is like Get, for an answer about a file. It also calls ask if the file's timestamp has changed.
func (c *Cached[T]) GetFor(stamp time.Time, life time.Duration, ask func() *T) *T {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.at.IsZero() || time.Since(c.at) > life || !stamp.Equal(c.stamp) {
		c.value, c.at, c.stamp = ask(), time.Now(), stamp
	}
	return c.value
}
