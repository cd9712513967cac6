package holds

import (
	"sync"
	"time"
)

// Watch remembers since when it has seen each hold of a machine. It is safe for concurrent use.
type Watch struct {
	Machine

	mu    sync.Mutex
	since map[string]time.Time
}

// Current is Machine.Current with the time at which each lock was first seen.
func (w *Watch) Current() []Hold {
	w.mu.Lock()
	defer w.mu.Unlock()
	all, since := w.Machine.Current(), map[string]time.Time{}
	for i := range all {
		h := &all[i]
		if h.Since.IsZero() {
			h.Since = w.since[h.By]
		}
		if h.Since.IsZero() {
			h.Since = time.Now()
		}
		since[h.By] = h.Since
	}
	w.since = since
	return all
}
