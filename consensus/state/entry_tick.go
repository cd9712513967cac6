package state

import (
	"slices"
	"time"

	"redflag/api"
)

// Tick carries the leader's clock. It shows every node how fresh its state is. It
// also expires commands, rollouts and settings whose time is over and deletes old
// history, a limited number of rows at a time.
type Tick struct{}

func (Tick) entryType() EntryType { return TypeTick }

func (Tick) apply(t *tx) []*api.Error {
	t.put(keyTick, tickRow{At: t.now})
	t.expireSettings()
	t.endExclusions(exceptionEndedBy(t.now))
	t.endOverdueWaits()
	t.trimHistory(t.expireDue(trimPerTick))
	return singleResult(nil)
}

type tickRow struct {
	At time.Time `cbor:"1,keyasint"`
}

// TickDue reports whether a Tick at now would expire or delete something.
func (m *Machine) TickDue(now time.Time) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return false
	}
	if next := m.index.settings.nextExpiry; !next.IsZero() && !now.Before(next) {
		return true
	}
	if slices.ContainsFunc(m.index.exclusions.InForce, exceptionEndedBy(now)) {
		return true
	}
	if slices.ContainsFunc(m.index.assignments, func(a *assignment) bool { return a.isPolicyRunOverdue(now) }) {
		return true
	}
	if p, ok := m.firstPosition(keyDeadline); ok && p.order <= unixNanos(now) {
		return true
	}
	p, ok := m.firstPosition(keyEnded)
	if !ok {
		return false
	}
	// Read errors are ignored here: an unreadable row looks old, so a Tick becomes due. That Tick then gets the same
	// read error, and reports it.
	var whole endedRow
	var command executionRow
	if p.whole {
		_, _ = getRow(m.db, p.key(keyEnded), &whole)
		return m.index.isDueForDeletion(whole.At, now)
	}
	_, _ = getRow(m.db, executionKey(p.rollout, p.ordinal), &command)
	return m.index.isDueForDeletion(command.EndedAt, now)
}

// firstPosition returns the first entry of a sorted index. kind is keyDeadline or keyEnded.
func (m *Machine) firstPosition(kind byte) (first position, found bool) {
	from, to := kindSpan(kind)
	err := scanRows(m.db, from, to, func(key, _ []byte) (bool, error) {
		first, found = parsePosition(key)
		return !found, nil
	})
	return first, found && err == nil
}
