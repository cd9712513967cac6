package polls

import (
	"runtime"
	"sync"
	"time"
)

const (
	// busyDelay is the wait for a processor at which a node counts as busy. A poll waits for a processor about
	// five times.
	busyDelay = 12 * time.Millisecond
	// sampleEvery is the time between two measurements of the wait for a processor. A new measurement has
	// the weight 1/sampleWeight in the moving average.
	sampleEvery  = 10 * time.Millisecond
	sampleWeight = 8
	// leastCapacity is the number of polls per second that any node can answer. If a node is busy at a lower
	// rate, polls are not the reason, and longer intervals would not help.
	leastCapacity = 500
	// headroom is the fraction of a saturated node's poll rate that the node can answer without a queue.
	headroom = 0.8
	// recovery is the factor by which the capacity grows in each second without saturation. The capacity
	// doubles in about one idle interval, which is how long a change takes to reach all agents.
	recovery = 1.012
)

// gauge measures whether polls queue up, and how many the node can answer. It measures waiting time rather
// than processor time, so that it also notices other programs on the machine and the limits of a
// container. The zero value is ready, and safe for concurrent use.
type gauge struct {
	mu      sync.Mutex
	sampled time.Time
	delay   time.Duration // moving average of the wait for a processor

	second      time.Time // when the counts below began
	polls, busy int       // all polls, and those that found the node busy
	served      float64   // polls per second; it follows a lower rate slowly
	capacity    float64   // polls per second; 0 until the node has been saturated
}

// observe counts a poll. Occasionally it makes the poll queue for a processor once more, behind all
// other work, and measures how long that takes. While the node is starting commands, polls are not what keeps it busy.
func (g *gauge) observe(starting bool) {
	if now := time.Now(); g.count(now, starting) {
		runtime.Gosched()
		g.waited(time.Since(now))
	}
}

// count counts a poll, and reports whether a measurement is due.
func (g *gauge) count(now time.Time, starting bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if span := now.Sub(g.second); span >= time.Second {
		g.estimateLocked(span)
		g.second, g.polls, g.busy = now, 0, 0
	}
	g.polls++
	if g.delay >= busyDelay && !starting {
		g.busy++
	}
	if now.Sub(g.sampled) < sampleEvery {
		return false
	}
	g.sampled = now
	return true
}

// estimateLocked derives the capacity from the polls of the last span. If all of them found the node
// busy, the node has answered as many as it can.
func (g *gauge) estimateLocked(span time.Duration) {
	rate := float64(g.polls) / span.Seconds()
	g.served = max(rate, g.served+(rate-g.served)/sampleWeight) // a second with a snapshot or a garbage collection says little
	if g.busy == g.polls && headroom*g.served >= leastCapacity {
		g.capacity = headroom * g.served
		return
	}
	g.capacity *= recovery
}

func (g *gauge) waited(d time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.delay += (d - g.delay) / sampleWeight
}

// pressure returns how long polls wait for a processor. At 1 or more, the node is busy.
func (g *gauge) pressure() float64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return float64(g.delay) / float64(busyDelay)
}

// budget returns the number of polls per second to plan with: the capacity, up to limit.
func (g *gauge) budget(limit int) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.capacity == 0 {
		return limit
	}
	return int(min(g.capacity, float64(limit)))
}
