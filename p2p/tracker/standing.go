package tracker

import (
	"sync/atomic"
	"time"
)

// Standing keeps a machine in any number of swarms without announces, until a time that can be moved for all of
// them at once. It is safe for concurrent use.
type Standing struct{ until atomic.Int64 } // Unix time in seconds

// Until sets when the standing ends.
func (s *Standing) Until(t time.Time) { s.until.Store(t.Unix()) }

// Holds reports whether the standing has not ended. A nil Standing never holds.
func (s *Standing) Holds(now time.Time) bool { return s != nil && now.Unix() < s.until.Load() }

// Record is Announce without an answer.
func (t *Tracker) Record(infoHash string, m Member, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.swarm(infoHash).record(m, now)
}

// Seeded reports whether a region has a complete copy whose owner does not announce it.
func (t *Tracker) Seeded(infoHash, region string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.swarm(infoHash).group(location{region: region}).seeds {
		if m.Standing.Holds(now) {
			return true
		}
	}
	return false
}
