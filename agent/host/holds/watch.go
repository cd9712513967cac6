package holds

import (
	"sync"
	"time"
)

// Watch remembers since when it has seen each hold of a machine, and takes its locks for a change. It is safe
// for concurrent use.
type Watch struct {
	Machine

	mu    sync.Mutex
	since map[string]time.Time
	taken locks
}

// Take locks the free lock files until Free, so that applications cannot begin what a change would cut. It returns
// the holds that are in force.
func (w *Watch) Take() []Hold {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.taken == nil {
		w.taken = locks{}
	}
	return w.look(w.taken, true)
}

// Free undoes Take.
func (w *Watch) Free() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, f := range w.taken {
		dropLock(f)
	}
	w.taken = nil
}

// Current is Machine.Current with the time at which each lock was first seen, and without the locks of Take.
func (w *Watch) Current() []Hold {
	w.mu.Lock()
	defer w.mu.Unlock()
	all, since := w.look(w.taken, false), map[string]time.Time{}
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
