package yield

import (
	"time"

	"redflag/api"
	"redflag/internal/net/meter"
)

const (
	// target is how much queueing delay the transfer may cause on a short, steady link. strictTarget replaces it if
	// an operator asks for that: the queues of home routers are hardly longer.
	target       = 120 * time.Millisecond
	strictTarget = 20 * time.Millisecond
	// The target grows by jitterFactor times the jitter, so that a radio link does not look full.
	jitterFactor = 2

	// The machines of a site together keep siteFloor, and each of them keeps machineFloor.
	siteFloor    api.Rate = 64_000
	machineFloor api.Rate = 4_000
)

// Mode says what yields.
type Mode int

// The modes.
const (
	Off Mode = iota
	// Downloads over the site's link yield when its delay grows.
	Downloads
	// Strict makes all transfers yield, to a shorter queue, and also to other traffic of the machine.
	Strict
)

// Sample holds the counters, in bytes, at one time. Counters only grow.
type Sample struct {
	At            time.Time
	Mode          Mode
	Own, All      Bytes       // of the transfer, and of all traffic on the interface
	Delay         meter.Delay // a new measurement; zero for none
	Neighbours    int         // other machines of the site that take part in the transfer
	InterfaceName string      // after a change the counters start again
}

// Bytes counts both directions.
type Bytes struct{ Down, Up int64 }

// RateLimits are the limits for the transfer. Zero means no limit.
type RateLimits struct{ Down, Up api.Rate }

// Controller computes limits from samples. The zero value is ready to use, by one
// goroutine.
type Controller struct {
	last     Sample
	delay    delays
	down, up direction
}

// Step processes the next sample, at most a few seconds after the previous one. It returns the
// new limits.
func (c *Controller) Step(s Sample) RateLimits {
	prev := c.last
	c.last = s
	if s.Delay.Took > 0 {
		c.delay.add(s.Delay, s.At)
	}
	took := s.At.Sub(prev.At)
	if !prev.At.IsZero() && took > 0 && prev.InterfaceName == s.InterfaceName {
		link := c.condition(s)
		c.down.step(s.Own.Down-prev.Own.Down, s.All.Down-prev.All.Down, took, link)
		c.up.step(s.Own.Up-prev.Own.Up, s.All.Up-prev.All.Up, took, link)
	}
	return RateLimits{c.down.limit(), c.up.limit()}
}

// condition is the state of the link at one step.
type condition struct {
	base, queued, target time.Duration
	latest               time.Duration // the wait of the last round trip alone
	roundTrips           int           // measured so far
	machines             float64       // that share the link
}

func (c *Controller) condition(s Sample) condition {
	allowed := target
	if s.Mode == Strict {
		allowed = strictTarget
	}
	return condition{
		base:       c.delay.base,
		queued:     c.delay.queued(s.At),
		target:     max(allowed, c.delay.base/2) + jitterFactor*c.delay.jitter,
		latest:     c.delay.latest(s.At),
		roundTrips: c.delay.count,
		machines:   float64(1 + s.Neighbours),
	}
}

// reaction returns how long a new limit takes to show in the round trips.
func (c condition) reaction() time.Duration { return time.Second + 2*c.base }
