package meter

import (
	"cmp"
	"net/netip"
	"time"

	"redflag/internal/net/sockets"
)

// Delay is a round trip over the site's link.
type Delay struct {
	To   string // the other end
	Took time.Duration
	// Least is the shortest round trip that is known to the same end; 0 if there is none.
	Least time.Duration
}

// Delay returns a round trip that the kernel has measured since the last call, and false if there is none. Of
// several it takes the one that has waited least, because all connections share the queue of the link, and any
// other queue is elsewhere.
func (m *Meter) Delay() (best Delay, found bool) {
	least := map[netip.Addr]time.Duration{}
	took := map[netip.Addr]time.Duration{}
	m.eachTiming(func(c *conn, t sockets.Timing) {
		host := c.ends.remote.Addr()
		least[host] = min(cmp.Or(least[host], t.Least), t.Least)
		if d, ok := t.Since(c.timing); ok && c.timing.Least > 0 {
			took[host] = min(cmp.Or(took[host], d), d)
		}
		c.timing = t
	})
	for host, d := range took {
		if !found || d-least[host] < best.Took-best.Least {
			best = Delay{To: host.String(), Took: d, Least: least[host]}
			found = true
		}
	}
	return best, found
}

// RoundTrip returns how long round trips to the polled nodes take at present, with the link's queue; 0 if the kernel
// does not tell. Other hosts may have slow links of their own. Without a connection it returns the last result.
func (m *Meter) RoundTrip() (longest time.Duration) {
	var nodes []netip.AddrPort
	took := map[netip.AddrPort]time.Duration{}
	m.eachTiming(func(c *conn, t sockets.Timing) {
		took[c.ends.remote] = max(took[c.ends.remote], t.Smoothed)
		if c.polls {
			nodes = append(nodes, c.ends.remote)
		}
	})
	for _, node := range nodes {
		longest = max(longest, took[node])
	}
	m.change(func() {
		longest = cmp.Or(longest, m.roundTrip)
		m.roundTrip = longest
	})
	return longest
}

// eachTiming calls f, with mu held, for the connections whose acknowledgements cross the link. Those of a proxy may not.
func (m *Meter) eachTiming(f func(*conn, sockets.Timing)) {
	m.change(func() {
		for _, c := range m.open {
			if c.inside.Load() || c.relayed {
				continue
			}
			if t, ok := sockets.TimingOf(c); ok {
				f(c, t)
			}
		}
	})
}
