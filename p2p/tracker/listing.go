package tracker

import (
	"slices"
	"sync/atomic"
	"time"
)

// Listing keeps a machine in the member lists of any number of swarms until a deadline, without announces. All
// swarms share the one Listing, so a single call extends it for all. It is safe for concurrent use.
type Listing struct{ until atomic.Int64 } // Unix time in seconds

// SetExpiry sets the time until which the machine stays listed.
func (s *Listing) SetExpiry(t time.Time) { s.until.Store(t.Unix()) }

// IsValid reports whether the listing has not expired yet. A nil Listing is never valid.
func (s *Listing) IsValid(now time.Time) bool { return s != nil && now.Unix() < s.until.Load() }

// Record adds or updates a member of a swarm, like Announce, but returns no peers.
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

// HasListedSeed reports whether a region has a machine with the complete payload that is listed without announcing.
func (t *Tracker) HasListedSeed(infoHash, region string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.swarm(infoHash).group(location{region: region}).seeds, func(m *Member) bool { return m.Listing.IsValid(now) })
}

// IsNewMember reports whether a member is unknown or has joined the swarm so recently that it may not have connected
// to the machines of its site yet.
func (t *Tracker) IsNewMember(infoHash, id string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.swarm(infoHash).byID[id]
	return m == nil || now.Sub(m.joined) < isolationTime
}
