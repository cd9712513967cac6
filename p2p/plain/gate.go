package plain

import (
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Limits for clients without a certificate. A source is one IPv4 address or an
// IPv6 /64, because one machine can use all addresses of a /64.
const (
	maxConns          = 256
	maxConnsPerSource = 24
	// The rate of new connections from one source. All machines of a site may
	// share one address.
	connsPerSecond = 5
	connsBurst     = 50
	maxSources     = 4096
	sourceExpiry   = time.Minute
)

// gate limits connections, in total and by source. The zero value is ready.
type gate struct {
	mu   sync.Mutex
	open int
	by   map[netip.Prefix]*source
}

type source struct {
	open  int
	limit *rate.Limiter
	last  time.Time
}

func sourceOf(a netip.Addr) netip.Prefix {
	if a.Is4() {
		return netip.PrefixFrom(a, a.BitLen())
	}
	p, _ := a.Prefix(64) // the zero prefix for the zero address
	return p
}

// enter reports whether a new connection from an address is within the limits, and counts it if so. The caller must
// call leave when an admitted connection ends.
func (g *gate) enter(from netip.Addr, now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	key := sourceOf(from)
	s := g.by[key]
	if s == nil {
		if !g.makeRoom(now) {
			return false
		}
		s = &source{limit: rate.NewLimiter(connsPerSecond, connsBurst)}
		g.by[key] = s
	}
	s.last = now
	if !s.limit.AllowN(now, 1) || s.open >= maxConnsPerSource || g.open >= maxConns {
		return false
	}
	s.open++
	g.open++
	return true
}

// makeRoom makes room for a new source by forgetting those that have been idle
// long enough to have their full rate again. If there is no room, new sources are
// refused and existing connections stay.
func (g *gate) makeRoom(now time.Time) bool {
	if g.by == nil {
		g.by = map[netip.Prefix]*source{}
	}
	if len(g.by) < maxSources {
		return true
	}
	for key, s := range g.by {
		if s.open == 0 && now.Sub(s.last) > sourceExpiry {
			delete(g.by, key)
		}
	}
	return len(g.by) < maxSources
}

func (g *gate) leave(from netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open--
	if s := g.by[sourceOf(from)]; s != nil {
		s.open--
	}
}
