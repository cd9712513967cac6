package nodes

import (
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/net/outbound"
	"redflag/internal/net/sockets"
)

const (
	// shortPatience is how long a new connection may take while another node is left to try.
	shortPatience = 5 * time.Second
	maxPatience   = time.Minute
)

// Patience returns how long a new connection to addr may take, including its handshake.
func (l *List) Patience(addr string) time.Duration {
	return sockets.Patience(l.usualPatience(addr), l.RoundTrip())
}

// RoundTrip returns how long a round trip over the site's link takes; 0 if that is not known. Where the
// kernel does not tell, polls do.
func (l *List) RoundTrip() time.Duration {
	if measured := l.Meter.RoundTrip(); measured > 0 {
		return measured
	}
	return l.rtt.Snapshot()[l.inUse().ID]
}

// usualPatience is Patience without the measured link. The time grows with each failure, because a link may be too
// slow to get measured: the agent must not keep giving up on its only node just before the node would answer.
func (l *List) usualPatience(addr string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(l.allLocked(), func(n api.NodeAddr) bool { return n.Addr != addr && l.breakers[n.Addr] == nil }) {
		return shortPatience
	}
	limit := outbound.DefaultPatience
	if b := l.breakers[addr]; b != nil {
		limit <<= min(b.failures, 2)
	}
	return min(limit, maxPatience)
}

// Dialer returns a dialer for the nodes in l. log may be nil.
func (l *List) Dialer(log hclog.Logger) *outbound.Dialer {
	return &outbound.Dialer{Patience: l.Patience, Logger: log, Sockets: l.Sockets}
}

// Has reports whether addr is the address of a node.
func (l *List) Has(addr string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.allLocked(), func(n api.NodeAddr) bool { return n.Addr == addr })
}
