package yield

import (
	"context"
	"time"

	"redflag/internal/backoff"
)

const (
	// interval is the time between two samples.
	interval = time.Second
	// activePeriod is how long after the last traffic of the transfer each sample
	// measures a round trip.
	activePeriod = 30 * time.Second
	// maxTimeouts is how many timeouts in a row count as a long queue. After that many
	// a queue would have drained, so the node does not answer.
	maxTimeouts = 3 * recent
)

// Link connects the controller with a transfer and its link.
type Link struct {
	// On reports whether to yield. While it returns false there are no limits.
	On func() bool
	// Switched reports that the result of On may have changed. It is nil if that never happens.
	Switched *backoff.Signal
	// Own returns the traffic of the transfer so far, including protocol overhead.
	Own func() Bytes
	// Interface returns the interface in use and its traffic so far. After an error the
	// round trip alone decides.
	Interface func() (name string, all Bytes, err error)
	// RTT measures a round trip over the link, and names the machine at the other end.
	// Errors are ignored, except for a timeout while the transfer is active.
	RTT func(context.Context) (to string, took time.Duration, err error)
	// Idle returns a round trip that other requests have measured since the last call, or 0. It shows the link
	// without a queue, and costs no traffic. It is optional.
	Idle func() (to string, took time.Duration)
	// Set applies new limits.
	Set func(Caps)
}

// Run samples the link and sets limits until ctx ends. It sleeps while the transfer need not yield.
func Run(ctx context.Context, l Link) error {
	c, current := &Controller{}, Caps{}
	set := func(caps Caps) {
		if caps != current {
			current = caps
			l.Set(caps)
		}
	}
	timeouts := 0 // timeouts in a row
	var active time.Time
	var last Bytes
	on := true
	for round := range backoff.Rounds(ctx, interval/2, l.Switched) {
		began := time.Now()
		if !on {
			c, active, last = &Controller{delay: c.delay, to: c.to}, time.Time{}, l.Own()
		}
		if on = l.On(); !on {
			set(Caps{})
			continue
		}
		s := Sample{Own: l.Own()}
		if s.Own != last {
			active, last = time.Now(), s.Own
		}
		if l.Idle != nil {
			s.To, s.RTT = l.Idle()
		}
		if time.Since(active) < activePeriod && s.RTT == 0 {
			probing, cancel := context.WithTimeout(ctx, interval)
			to, rtt, err := l.RTT(probing)
			switch {
			case err == nil:
				s.RTT, s.To, timeouts = rtt, to, 0
			case probing.Err() != nil && time.Since(active) < 2*interval && timeouts < maxTimeouts:
				s.RTT, s.To = interval, to // the queue is at least that long
				timeouts++
			}
			cancel()
		}
		s.At, s.Own = time.Now(), l.Own()
		name, all, err := l.Interface()
		if err != nil {
			all = s.Own
		}
		s.InterfaceName, s.All = name, all
		set(c.Step(s))
		round.Within(interval - time.Since(began))
	}
	return nil
}
