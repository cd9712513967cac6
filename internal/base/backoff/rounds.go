package backoff

import (
	"context"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Signal tells the loops of Rounds that something has changed. The zero value is ready, and it is safe for
// concurrent use. A nil Signal never reports a change.
type Signal struct {
	mu    sync.Mutex                      // serializes the writers of loops
	loops atomic.Pointer[[]chan struct{}] // replaced as a whole
}

// Notify makes each loop that follows s run another round. Call it after the change. It never blocks, calls
// nothing, and is cheap enough for each read of a connection.
func (s *Signal) Notify() {
	for _, changed := range s.followers() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}

func (s *Signal) followers() []chan struct{} {
	if s == nil {
		return nil
	}
	if loops := s.loops.Load(); loops != nil {
		return *loops
	}
	return nil
}

// follow makes Notify send to changed, until stop is called.
func (s *Signal) follow(changed chan struct{}) (stop func()) {
	if s == nil {
		return func() {}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loops.Store(new(append(slices.Clone(s.followers()), changed)))
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.loops.Store(new(slices.DeleteFunc(slices.Clone(s.followers()), func(c chan struct{}) bool { return c == changed })))
	}
}

// Round is one round of Rounds. Its methods ask for another round even if nothing changes.
type Round struct {
	again  bool
	within time.Duration
}

// Again asks for the next round after the pause of the loop.
func (r *Round) Again() { r.Within(0) }

// Within asks for the next round after d at the latest. The shortest time of a round counts.
func (r *Round) Within(d time.Duration) {
	if !r.again || d < r.within {
		r.again, r.within = true, d
	}
}

// Rounds yields a round immediately, and another one after each change that a signal reports, until ctx ends.
// At least pause lies between the end of a round and the next, and one round serves all changes before it. A change
// during a round is never lost. Without a change the loop sleeps for good, unless the round has asked for another.
//
// Timers stop while a machine is suspended, and ignore a clock that is set. A loop that waits for a time of the
// day must therefore limit its sleep, or follow a signal that reports both.
func Rounds(ctx context.Context, pause time.Duration, signals ...*Signal) iter.Seq[*Round] {
	return func(yield func(*Round) bool) {
		changed := make(chan struct{}, 1)
		for _, s := range signals {
			defer s.follow(changed)()
		}
		timer := time.NewTimer(pause)
		defer timer.Stop()
		// wait waits for d if timed is true, or for early.
		wait := func(timed bool, d time.Duration, early <-chan struct{}) (woken bool) {
			if timed {
				timer.Reset(d)
			} else {
				timer.Stop()
			}
			select {
			case <-early:
				return true
			case <-timer.C:
			case <-ctx.Done():
			}
			return false
		}
		for round := new(Round); yield(round); *round = (Round{}) {
			ended := time.Now()
			if wait(round.again, max(pause, round.within), changed) {
				if rest := pause - time.Since(ended); rest > 0 {
					wait(true, rest, nil)
				}
			}
			if ctx.Err() != nil {
				return
			}
			select {
			case <-changed: // the next round sees this change too
			default:
			}
		}
	}
}
