package mesh

import "time"

const (
	// gatherAbove is the number of new connections in a second from which the port gathers them, for gatherFor at a time.
	gatherAbove = 200
	gatherFor   = 10 * time.Millisecond
	// drained is the least time of an Accept that has found no connection waiting.
	drained = 200 * time.Microsecond
)

// gathering makes a busy port take its connections in groups, as a network card does with its packets. A poll that
// comes alone spends much of its processor time on waking threads and filling caches.
type gathering struct {
	second       time.Time // when count began
	count, prior int       // connections since then, and per second before
}

// pause counts a connection for which Accept has waited so long, and returns for how long the next ones should gather.
func (g *gathering) pause(waited time.Duration, now time.Time) time.Duration {
	if span := now.Sub(g.second); span >= time.Second {
		g.second, g.prior, g.count = now, int(float64(g.count)/span.Seconds()), 0
	}
	if g.count++; g.prior < gatherAbove || waited < drained {
		return 0
	}
	return gatherFor
}
