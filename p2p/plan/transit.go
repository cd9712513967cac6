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
	t.Expire(now)
}

// Expire forgets the arrivals that are older than Delay.
func (t *Transit) Expire(now time.Time) {
	for len(t.arrivals) > 0 && now.Sub(t.arrivals[0]) >= t.Delay {
		t.arrivals = t.arrivals[1:]
	}
}

// Count returns how many the link held at the last call of Arrived or Expire.
func (t *Transit) Count() int { return len(t.arrivals) }
