package swarm

import (
	"time"

	"redflag/api"
	"redflag/internal/net/sockets"
	"redflag/p2p/infodict"
)

const (
	// leastPatience is the patience on a fast link.
	leastPatience = 10 * time.Second
	// pieceTimes is how many times the duration of one piece under the agent's cap is added.
	pieceTimes = 16
)

// Patience returns how long an answer over the link may take now. A single piece is slow under a low cap,
// and a new connection is slow over a satellite link.
func (s *Swarm) Patience() time.Duration { return s.cfg.patience() }

// RoundTrip returns how long a round trip over the link takes now, or 0 if that is not known.
func (s *Swarm) RoundTrip() time.Duration { return s.cfg.Nodes.Nodes.RoundTrip() }

func (cfg *Config) patience() time.Duration {
	wait := sockets.Patience(leastPatience, cfg.Nodes.Nodes.RoundTrip())
	if rate := cfg.Limits.download.Rate(); rate != api.Unlimited && rate > 0 {
		wait += time.Duration(pieceTimes * float64(infodict.MinPieceLength) / rate.BytesPerSecond() * float64(time.Second))
	}
	return min(wait, 2*time.Minute)
}
