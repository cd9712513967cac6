package state

import (
	"cmp"
	"iter"
	"slices"
)

// Events returns the events after the feed position seq, oldest first. If newest is set, it returns the
// events before seq, newest first. Position 0 returns all events.
func (m *Machine) Events(seq uint64, newest bool) iter.Seq[*Event] {
	return func(yield func(*Event) bool) {
		from, to := kindSpan(keyEvent)
		begin := (*rows).Last
		step := (*rows).Prev
		if !newest {
			from = append(eventKey(seq), 0)
			begin = (*rows).First
			step = (*rows).Next
		} else if seq > 0 {
			to = eventKey(seq)
		}
		it, err := m.rows(from, to)
		if err != nil {
			return
		}
		defer func() { m.fail(it.Close()) }()
		for ok := begin(it); ok; ok = step(it) {
			var e Event
			if err := unmarshal(it.Value(), &e); err != nil || !yield(&e) {
				m.fail(err)
				return
			}
		}
	}
}

// UnresolvedEvents returns the open and the acknowledged events, in the order of the event feed, oldest first.
func (m *Machine) UnresolvedEvents() []*Event {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return nil
	}
	var out []*Event
	from, to := kindSpan(keyUnresolved)
	m.fail(scanRows(m.db, from, to, func(key, _ []byte) (bool, error) {
		if e, ok := loadEvent(m.readLocked, key); ok {
			out = append(out, &e)
		}
		return true, nil
	}))
	slices.SortFunc(out, func(a, b *Event) int { return cmp.Compare(a.Seq, b.Seq) })
	return out
}

// LastEvent returns the newest event with the given key. The event may be resolved.
func (m *Machine) LastEvent(key EventKey) (Event, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return loadEvent(m.readLocked, key.key())
}
