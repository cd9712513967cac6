package swarm

import (
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
)

const (
	// historySeconds is how long a machine remembers what it has received.
	historySeconds = 600
	// A stretch has evened out the bursts after lost packets when it has evenSeconds and evenBytes.
	evenSeconds = 45
	evenBytes   = 2_000_000
	// wholeSeconds and evenBytes suffice if a download begins with them, after a pause of startSeconds.
	wholeSeconds = 15
	startSeconds = 5
	// outageSeconds is the shortest pause that is no part of a download.
	outageSeconds = 20
	// busyBytes is the number of bytes from which a second counts as part of a download.
	busyBytes = 2000
	// A stretch measures a link from leastStretch bytes if it is long, and otherwise from largeStretch.
	leastStretch = 50_000
	largeStretch = 1_000_000
	// A download fills a link only after rampTrips round trips, or after longestRamp.
	rampTrips   = 15
	longestRamp = 15 * time.Second
)

// history has the bytes that have come over the link in each of the last seconds, the latest first. So machines
// can add theirs without a common clock.
type history [historySeconds]uint32

// stretch is a part of a history.
type stretch struct{ bytes, seconds, busySeconds int64 }

func (s stretch) rate() api.Rate { return api.Rate(8 * s.bytes / max(1, s.seconds)) }

func (h *history) add(other *history) {
	for i, bytes := range other {
		h[i] += bytes
	}
}

// stretchAt returns the stretch from an index back in time, until it has enough bytes, is even, is a whole download,
// or reaches an outage.
func (h *history) stretchAt(first int, enough int64) (s stretch) {
	for i, bytes := range h[first:] {
		pause := int64(i) - s.seconds
		if pause >= startSeconds && s.seconds >= wholeSeconds && s.bytes >= evenBytes {
			return s
		}
		if pause >= outageSeconds {
			break
		}
		if bytes >= busyBytes {
			s.bytes += int64(bytes)
			s.seconds = int64(i) + 1
			s.busySeconds++
		}
		if s.bytes >= enough || s.seconds >= evenSeconds && s.bytes >= evenBytes {
			return s
		}
	}
	s.seconds = max(s.seconds, evenSeconds) // a short burst must not count as the fastest
	return s
}

// rate returns the rate of the link, from the fastest stretch that is long or has half of all bytes. That leaves
// out slow starts and outages. It is 0 if there were only small files, by which any link would look slow.
func (h *history) rate(roundTrip time.Duration) api.Rate {
	var total int64
	for _, bytes := range h {
		total += int64(bytes)
	}
	var best stretch
	for first := range h {
		if s := h.stretchAt(first, total/2); s.rate() > best.rate() {
			best = s
		}
	}
	took := time.Duration(best.seconds) * time.Second
	steady := 4*best.busySeconds >= 3*best.seconds && took >= min(rampTrips*roundTrip, longestRamp)
	large := best.bytes >= largeStretch || best.bytes >= leastStretch && took >= longDownload
	if !steady || !large {
		return 0
	}
	return best.rate()
}

// inflow records what this machine receives over the link. It is safe for concurrent use.
type inflow struct {
	// grew reports a change of progress.
	grew backoff.Signal

	mu       sync.Mutex
	arrivals []arrival
	bytes    int64
}

// arrival is the bytes of the time between two readings.
type arrival struct {
	from, to time.Time
	bytes    int64
}

// record adds an arrival to the history.
func (f *inflow) record(a arrival) {
	f.mu.Lock()
	f.arrivals = slices.DeleteFunc(f.arrivals, func(old arrival) bool { return a.to.Sub(old.to) > historySeconds*time.Second })
	f.arrivals = append(f.arrivals, a)
	f.mu.Unlock()
	f.advance(a.bytes)
}

// advance counts bytes that have reached this machine, perhaps through a neighbour.
func (f *inflow) advance(bytes int64) {
	f.mu.Lock()
	f.bytes += bytes
	f.mu.Unlock()
	f.grew.Notify()
}

// progress returns a number that grows with the bytes that the site downloads.
func (f *inflow) progress() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bytes
}

// history spreads each arrival evenly over its seconds.
func (f *inflow) history(now time.Time) *history {
	f.mu.Lock()
	defer f.mu.Unlock()
	var h history
	for _, a := range f.arrivals {
		newest := max(0, int(now.Sub(a.to)/time.Second))
		seconds := max(1, int(a.to.Sub(a.from).Round(time.Second)/time.Second))
		for i := newest; i < min(newest+seconds, len(h)); i++ {
			h[i] += uint32(a.bytes / int64(seconds))
		}
	}
	return &h
}
