package plan

import "time"

// Transit tells how many blocks or pieces a long link holds: its rate times its delay, which is as many as have
// arrived during that delay. It is not safe for concurrent use.
type Transit struct {
	Delay    time.Duration
	arrivals []time.Time
}

// Arrived records an arrival.
func (t *Transit) Arrived(now time.Time) {
	t.arrivals = append(t.arrivals, now)
	for len(t.arrivals) > 0 && now.Sub(t.arrivals[0]) >= t.Delay {
		t.arrivals = t.arrivals[1:]
	}
}

// Count returns how many the link held at the last arrival.
func (t *Transit) Count() int { return len(t.arrivals) }
