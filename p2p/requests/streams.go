package requests

import (
	"time"

	"redflag/p2p/plan"
)

// The connections to a distant node together keep as many requests outstanding as the link holds, and half as many
// again, so that their rate can grow. More would overflow the queue, and TCP takes minutes to recover from a loss on
// such a link.

const (
	// MinAhead is the number of requests with which a connection to a distant node begins.
	MinAhead = 4
	// Connections to the same node divide MinAhead, and each keeps minShared.
	minShared = 2
	// maxAhead carries 90 Mbit/s over a satellite.
	maxAhead = 512
	// leastDelay replaces a shorter round trip, because jitter and busy machines lengthen it many times.
	leastDelay = 200 * time.Millisecond
	// A connection's share of the link is taken over shareTrips round trips. Within one, each can seem to have it all.
	shareTrips = 3
)

// Stream describes a connection to a distant node.
type Stream struct {
	Node      string
	Opened    time.Time
	RoundTrip time.Duration // when it was opened
}

// Streams divides the requests to distant nodes among their connections. The zero value is ready. It is not safe
// for concurrent use.
type Streams struct {
	active map[Stream]*arrivals
}

// arrivals has the blocks of a stream in the last round trip, and in the last shareTrips.
type arrivals struct{ last, recent plan.Transit }

func (a *arrivals) setRoundTrip(d time.Duration) {
	a.last.Delay = d
	a.recent.Delay = shareTrips * d
}

// Arrived records a block of a stream, and returns how many requests that stream may have outstanding.
func (s *Streams) Arrived(on Stream, now time.Time) int {
	own := s.of(on)
	own.last.Arrived(now)
	own.recent.Arrived(now)
	var streams, held, recent int
	for stream, other := range s.active {
		other.last.Expire(now)
		other.recent.Expire(now)
		switch {
		case other.recent.Count() == 0:
			delete(s.active, stream)
		case stream.Node == on.Node:
			streams++
			held += other.last.Count()
			recent += other.recent.Count()
			own.setRoundTrip(min(own.last.Delay, other.last.Delay)) // a later stream has measured the queue too
		}
	}
	share := held * 3 * own.recent.Count() / (2 * recent)
	return min(max(MinAhead/streams, minShared)+share, maxAhead)
}

func (s *Streams) of(stream Stream) *arrivals {
	if s.active == nil {
		s.active = map[Stream]*arrivals{}
	}
	a := s.active[stream]
	if a == nil {
		a = &arrivals{}
		a.setRoundTrip(max(stream.RoundTrip, leastDelay))
		s.active[stream] = a
	}
	return a
}
