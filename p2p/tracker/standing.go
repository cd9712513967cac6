package tracker

import (
	"slices"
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

// Withdraw removes a member that has the complete payload.
func (t *Tracker) Withdraw(infoHash, id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.swarm(infoHash)
	if m := s.byID[id]; m != nil && m.Left == 0 {
		s.remove(m)
	}
	if len(s.byID) == 0 {
		delete(t.swarms, infoHash)
	}
}

// Seeded reports whether a region has a complete copy whose owner does not announce it.
func (t *Tracker) Seeded(infoHash, region string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.swarm(infoHash).group(location{region: region}).seeds, func(m *Member) bool { return m.Standing.Holds(now) })
}

// Newcomer reports whether a member has only just begun to announce, and may not have met its neighbours yet.
func (t *Tracker) Newcomer(infoHash, id string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.swarm(infoHash).byID[id]
	return m == nil || now.Sub(m.joined) < isolationTime
}
