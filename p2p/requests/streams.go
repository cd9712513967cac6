package requests

import (
	"time"

	"redflag/p2p/plan"
)

// The connections to a distant node together keep 1.5 times the link's bandwidth-delay product requested, so that
// their rate can grow. More would overflow the link's queue, and on such a link TCP takes minutes to recover from a
// loss.

const (
	// MinAhead is the number of requests with which a connection to a distant node begins.
	MinAhead = 4
	// Connections to the same node share MinAhead requests, but each gets at least minShared.
	minShared = 2
	// maxAhead is the maximum number of outstanding requests on one connection. It is enough for 90 Mbit/s over a
	// satellite link.
	maxAhead = 512
	// leastDelay is the shortest round-trip time that is assumed, because jitter and busy machines can multiply a
	// shorter one.
	leastDelay = 200 * time.Millisecond
	// A connection's share of the link is measured over shareTrips round trips, because within a single one each
	// connection can appear to use the whole link.
	shareTrips = 3
)

// Stream describes a connection to a distant node.
type Stream struct {
	Node      string
	Opened    time.Time
	RoundTrip time.Duration // measured when the connection was opened
}

// Streams divides the requests to distant nodes among their connections. The zero value is ready. It is not safe
// for concurrent use.
type Streams struct {
	active map[Stream]*arrivals
}

// arrivals counts the blocks that a connection has received in the last round trip, and in the last shareTrips round
// trips.
type arrivals struct{ last, recent plan.Transit }

func (a *arrivals) setRoundTrip(d time.Duration) {
	a.last.Delay = d
	a.recent.Delay = shareTrips * d
}

// Arrived records that a block has arrived on a connection, and returns how many requests that connection may have
// outstanding.
func (s *Streams) Arrived(on Stream, now time.Time) int {
	own := s.arrivalsOf(on)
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
			own.setRoundTrip(min(own.last.Delay, other.last.Delay)) // use the shortest round trip, because a later connection's includes queueing delay
		}
	}
	share := held * 3 * own.recent.Count() / (2 * recent)
	return min(max(MinAhead/streams, minShared)+share, maxAhead)
}

func (s *Streams) arrivalsOf(stream Stream) *arrivals {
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
