package yield

import (
	"context"
	"time"

	"redflag/internal/base/backoff"
	"redflag/internal/net/meter"
)

const (
	// interval is the time between two samples.
	interval = 500 * time.Millisecond
	// activePeriod is how long the limits outlast the last traffic of the transfer.
	activePeriod = 30 * time.Second
	// A transfer that has given no round trip for probeTime and probeBytes gets a probe, which costs less than a
	// hundredth of these bytes.
	probeTime  = 1500 * time.Millisecond
	probeBytes = 96 << 10
)

// Link connects the controller with a transfer and its link.
type Link struct {
	// Mode says what yields now.
	Mode func() Mode
	// Traffic reports that the result of Own may have changed.
	Traffic *backoff.Signal
	// Own returns the traffic so far that yields in a mode, including protocol overhead.
	Own func(Mode) Bytes
	// Neighbours returns Sample.Neighbours.
	Neighbours func() int
	// Interface returns the interface in use and its traffic so far. After an error the
	// round trip alone decides.
	Interface func() (name string, all Bytes, err error)
	// Delay returns a round trip that the connections of the transfer have measured since the last call.
	Delay func() (meter.Delay, bool)
	// Probe measures a round trip with a request of its own. It is for systems and proxies that hide the round trips
	// of connections, and for long answers, during which the machine sends nothing.
	Probe func(context.Context) (meter.Delay, error)
	// Set applies new limits.
	Set func(RateLimits)
}

// Run sets limits during each transfer, until ctx ends. It sleeps between transfers.
func Run(ctx context.Context, l Link) error {
	var known delays
	var last Bytes
	for range backoff.Rounds(ctx, interval, l.Traffic) {
		mode := l.Mode()
		if mode == Off || l.Own(mode) == last {
			continue
		}
		c := Controller{delay: delays{least: known.least}}
		l.follow(ctx, &c, mode)
		l.Set(RateLimits{})
		known = c.delay
		last = l.Own(mode)
	}
	return nil
}

// follow sets limits until the transfer ends or the mode changes.
func (l Link) follow(ctx context.Context, c *Controller, mode Mode) {
	moved := l.sample(mode) // the last sample with new traffic
	measured := moved       // and the last with a round trip
	var current RateLimits
	for l.Mode() == mode && time.Since(moved.At) < activePeriod && backoff.Sleep(ctx, interval) {
		s := l.sample(mode)
		unmeasured := s.Own.Down + s.Own.Up - measured.Own.Down - measured.Own.Up
		if s.Delay.Took > 0 {
			measured = s
		} else if unmeasured >= probeBytes && s.At.Sub(measured.At) >= probeTime {
			s = l.probe(ctx, mode)
			measured = s
		}
		if s.Own != moved.Own {
			moved = s
		}
		if rateLimits := c.Step(s); rateLimits != current {
			current = rateLimits
			l.Set(rateLimits)
		}
	}
}

// probe returns a sample after a probe. It prefers the kernel's time of that request, which leaves out the node's work.
func (l Link) probe(ctx context.Context, mode Mode) Sample {
	timed, err := l.Probe(ctx)
	s := l.sample(mode)
	if s.Delay.Took == 0 && err == nil {
		s.Delay = timed
	}
	return s
}

func (l Link) sample(mode Mode) Sample {
	own := l.Own(mode)
	s := Sample{At: time.Now(), Mode: mode, Own: own, All: own, Neighbours: l.Neighbours()}
	s.Delay, _ = l.Delay()
	if mode != Strict {
		return s
	}
	if name, all, err := l.Interface(); err == nil {
		s.InterfaceName, s.All = name, all
	}
	return s
}
