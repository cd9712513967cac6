package swarm

import (
	"time"

	"redflag/api"
	"redflag/p2p/infodict"
)

const (
	// leastPatience is the patience on a fast link.
	leastPatience = 10 * time.Second
	// pieceTimes is how many times the duration of one piece under the agent's cap is added.
	pieceTimes = 16
	// roundTrips is the number of round trips before the first piece is requested.
	roundTrips = 10
)

// Patience returns how long an answer over the link may take now. A single piece is slow under a low cap,
// and a new connection is slow over a satellite link.
func (s *Swarm) Patience() time.Duration {
	wait := leastPatience + roundTrips*s.RoundTrip()
	if rate := s.cfg.Limits.Download(); rate != api.Unlimited && rate > 0 {
		wait += time.Duration(pieceTimes * float64(infodict.MinPieceLength) / rate.BytesPerSecond() * float64(time.Second))
	}
	return min(wait, 2*time.Minute)
}
