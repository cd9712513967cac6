package yield

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"redflag/internal/net/meter"
)

const (
	// history is how long the round trip of the empty link is remembered. A route can get longer.
	history = 10 * time.Minute
	// The queue is the shortest wait among the last round trips, as many as recent says (RFC 6817, 4.2).
	recent = 3
	// fresh is how long a round trip says something about the queue.
	fresh = 15 * time.Second
	// jitterMemory is the number of round trips over which the jitter is averaged.
	jitterMemory = 8
)

// delays tells the queue of a link from its round trips. The zero value is ready.
type delays struct {
	least  map[minuteTo]time.Duration // the shortest round trips
	base   time.Duration              // of the empty link, to the machine of the last round trip
	waits  [recent]time.Duration      // by how much the last round trips were longer, the latest first
	jitter time.Duration
	count  int       // of all round trips
	at     time.Time // of the last one
}

// minuteTo names the round trips to one machine in one minute. A longer way is not a queue.
type minuteTo struct {
	minute time.Time
	to     string
}

func (d *delays) add(trip meter.Delay, now time.Time) {
	if d.least == nil {
		d.least = map[minuteTo]time.Duration{}
	}
	maps.DeleteFunc(d.least, func(k minuteTo, _ time.Duration) bool { return now.Sub(k.minute) > history })
	key := minuteTo{now.Truncate(time.Minute), trip.To}
	d.least[key] = min(trip.Took, cmp.Or(trip.Least, trip.Took), cmp.Or(d.least[key], trip.Took))
	d.base = trip.Took
	for k, took := range d.least {
		if k.to == trip.To {
			d.base = min(d.base, took)
		}
	}
	copy(d.waits[1:], d.waits[:])
	d.waits[0] = trip.Took - d.base
	d.jitter += (d.zigzag() - d.jitter) / jitterMemory
	d.count++
	d.at = now
}

// zigzag returns how far the middle of the last three round trips lies outside of the other two. That is 0 while
// a queue fills or drains.
func (d *delays) zigzag() time.Duration {
	after, middle, before := d.waits[0], d.waits[1], d.waits[2]
	return max(0, middle-max(before, after), min(before, after)-middle)
}

// queued returns how long packets wait in the link's queue; 0 without recent measurements.
func (d *delays) queued(now time.Time) time.Duration {
	if now.Sub(d.at) > fresh {
		return 0
	}
	return slices.Min(d.waits[:])
}

// latest returns the wait of the last round trip, which may be the beginning of a queue.
func (d *delays) latest(now time.Time) time.Duration {
	if now.Sub(d.at) > fresh {
		return 0
	}
	return d.waits[0]
}
