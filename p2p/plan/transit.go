package plan

import "time"

// Transit estimates how many blocks or pieces are in flight on a link (its bandwidth-delay product), by counting
// those that arrived during the last Delay. It is not safe for concurrent use.
type Transit struct {
	Delay    time.Duration
	arrivals []time.Time
}

// Arrived records that a block or piece has arrived at the time now.
func (t *Transit) Arrived(now time.Time) {
	t.arrivals = append(t.arrivals, now)
	t.Expire(now)
}

// Expire forgets the arrivals that are older than Delay.
func (t *Transit) Expire(now time.Time) {
	for len(t.arrivals) > 0 && now.Sub(t.arrivals[0]) >= t.Delay {
		t.arrivals = t.arrivals[1:]
	}
}

// Count returns the number of arrivals within Delay before the last call of Arrived or Expire.
func (t *Transit) Count() int { return len(t.arrivals) }
