package uplink

import "time"

const (
	// minWindow is the smallest limit of blocks in flight: one that is being sent, and two queued behind it, so that
	// the link is never idle.
	minWindow = 3
	// maxWindow is the largest limit of blocks in flight. It exceeds any number of peers.
	maxWindow = 1 << 10
	// A window is measured for at least minPeriod and minSent blocks.
	minPeriod = time.Second
	minSent   = 16
	// trialInterval is the time between two experiments with a larger or smaller window.
	trialInterval = 10 * time.Second
	// A doubled window is kept if it reaches worthwhile times the usual rate. A halved window is kept if it still
	// reaches harmless times the usual rate.
	worthwhile, harmless = 1.25, 0.9
	// A block is overdue after lateFactor times the average time per block, and then no longer counts against the
	// window. That time is kept between minPatience and maxPatience.
	lateFactor               = 2
	minPatience, maxPatience = 20 * time.Millisecond, 3 * time.Second
)

// window limits how many blocks are in flight to all peers together. It finds the limit by experiment, because it
// cannot see whether this uplink or the peers' downlinks are the bottleneck. If twice as many blocks raise the rate,
// the uplink has room. If half as many keep the rate, the others were only queueing.
//
// The zero value is ready.
type window struct {
	sending map[*blockInFlight]struct{}
	trial   trial
	usual   int       // window outside of trials; 0 is minWindow
	rate    float64   // blocks per second with that window; 0 is unknown
	next    time.Time // when the next trial is due

	// The present measurement.
	since time.Time
	sent  int // blocks
	more  int // further blocks in the same turns
}

// trial says which window size is being measured: the usual one, twice that, or half of it.
type trial int

const (
	asUsual trial = iota
	doubled
	halved
)

// blockInFlight is one block that is being sent.
type blockInFlight struct {
	since time.Time
	more  int // further blocks that are sent in the same turn; they count only for the rate
}

// size returns how many blocks may be in flight.
func (w *window) size() int {
	n := max(w.usual, minWindow)
	switch w.trial {
	case doubled:
		n *= 2
	case halved:
		n /= 2
	case asUsual:
	}
	return min(max(n, minWindow), maxWindow)
}

// blockTimeout returns how long a block may take before it is overdue and no longer counts against the window, so
// that a slow peer does not hold up others. The timeout grows with the number of blocks in flight. Otherwise each
// overdue block would let in another, until all are overdue.
func (w *window) blockTimeout() time.Duration {
	if w.rate == 0 {
		return maxPatience
	}
	average := time.Duration(float64(max(w.size(), len(w.sending))) / w.rate * float64(time.Second))
	return min(max(lateFactor*average, minPatience), maxPatience)
}

// hasRoom reports whether another block may be sent.
func (w *window) hasRoom(now time.Time) bool {
	on := 0
	patience := w.blockTimeout()
	for p := range w.sending {
		if now.Sub(p.since) < patience {
			on++
		}
	}
	return on < w.size()
}

// enter records that the sending of a block has begun.
func (w *window) enter(now time.Time) *blockInFlight {
	if w.sending == nil {
		w.sending = make(map[*blockInFlight]struct{})
	}
	p := &blockInFlight{since: now}
	w.sending[p] = struct{}{}
	return p
}

// leave records that the sending of a block has ended, and updates the measurement of the upload rate. wanted is
// true if other peers were waiting for the window.
func (w *window) leave(p *blockInFlight, now time.Time, wanted bool) {
	delete(w.sending, p)
	if !wanted && w.trial == asUsual { // the window is not the bottleneck, so there is nothing to measure
		w.since = time.Time{}
		if !now.Before(w.next) {
			w.usual = w.usual / 2
			w.next = now.Add(trialInterval)
		}
		return
	}
	if w.since.IsZero() {
		w.since = now
		w.sent = -len(w.sending)
		w.more = 0
	}
	w.sent++
	if w.sent > 0 {
		w.more += p.more
	}
	if w.sent == 0 { // the blocks so far were started under the previous window size
		w.since = now
	}
	if took := now.Sub(w.since); took >= minPeriod && w.sent >= minSent {
		w.finishTrial(float64(w.sent+w.more)/took.Seconds(), now)
		w.since = time.Time{}
	}
}

// finishTrial compares the measured rate, in blocks per second, with the usual one. It keeps the tried window size
// if that was better, and chooses the next size to try.
func (w *window) finishTrial(rate float64, now time.Time) {
	size := w.size()
	switch {
	case w.trial == doubled && rate > worthwhile*w.rate, w.trial == halved && rate > harmless*w.rate:
		w.usual = size
		w.rate = rate // keep this size, and try another step in the same direction
	case w.trial == doubled:
		w.trial = halved
	case w.trial == halved:
		w.trial = asUsual
		w.next = now.Add(trialInterval)
	default:
		w.rate = rate
		if !now.Before(w.next) {
			w.trial = doubled
		}
	}
	tooSmall := w.trial == halved && w.usual <= minWindow
	tooLarge := w.trial == doubled && w.usual >= maxWindow
	if tooSmall || tooLarge {
		w.trial = asUsual
		w.next = now.Add(trialInterval)
	}
}
