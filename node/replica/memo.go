package replica

import (
	"sync"
	"time"
)

// memoLife is how long a Memo keeps a result. It bounds the delay of what changes only with time.
const memoLife = 5 * time.Minute

// Memo keeps the result of a costly reading for as long as the reading's inputs stay the same. K describes them, for
// example by the applied index of the state. The zero value is ready, and it is safe for concurrent use.
type Memo[K comparable, V any] struct {
	mu    sync.Mutex
	key   K
	at    time.Time // zero without a result
	value V
}

// Get returns the result of read. It calls read unless it has a result for key from the last memoLife before now.
// Errors are not kept. The caller must compute key before read could see a later change, and must not change the result.
func (m *Memo[K, V]) Get(key K, now time.Time, read func() (V, error)) (V, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now = now.Round(0) // the wall clock also counts a suspension
	if age := now.Sub(m.at); key == m.key && age >= 0 && age < memoLife {
		return m.value, nil
	}
	value, err := read()
	if err == nil {
		m.key, m.at, m.value = key, now, value
	}
	return value, err
}
