package p2p

import (
	"slices"
	"time"

	"redflag/api"
)

const (
	// steadyInterval is the least time between the announces of a machine that has its node and its neighbours.
	steadyInterval = 8 * time.Second
	// Connecting to the peers of an answer takes connectFactor times as long as the answer did.
	connectFactor = 6
)

// steady says how long a download needs no announce, because it has the peers that it needs: announces share the
// thin link with the payload. The zero value needs one now.
type steady struct {
	conns   []*conn     // at the last announce
	until   time.Time   // whatever the pace is
	renewal time.Time   // of the share of the site's caps; zero without caps
	tooSoon func() bool // see Config.Pace; may be nil
}

// steadyAfter returns the state after the answer to an announce that was sent with the connections conns.
func (sh *share) steadyAfter(resp api.AnnounceResponse, conns []*conn, asked time.Time) steady {
	if resp.Interval == 0 { // the tracker's own answer is still to come
		return steady{}
	}
	now := time.Now()
	s := steady{conns: conns, until: now.Add(min(connectFactor*now.Sub(asked), steadyInterval))}
	if resp.Lease != nil {
		s.renewal = asked.Add(time.Duration(resp.Lease.For) / 3)
	}
	node := slices.IndexFunc(conns, func(c *conn) bool { return c.peer.Node && !c.exclusive() })
	inSite := node >= 0 && resp.SiteOnly && len(conns) > 1
	farAlone := node >= 0 && !resp.SiteOnly && conns[node].distantNode()
	if inSite {
		s.until = asked.Add(steadyInterval)
	}
	if pace := sh.s.cfg.Pace; pace != nil && (inSite || farAlone) {
		s.tooSoon = pace()
	}
	return s
}

// holds reports whether a download with these connections still needs no announce. Newcomers connect by themselves.
func (s steady) holds(conns []*conn, now time.Time) bool {
	lost := slices.ContainsFunc(s.conns, func(had *conn) bool {
		return !slices.ContainsFunc(conns, func(c *conn) bool { return c.key == had.key })
	})
	if lost || !s.renewal.IsZero() && now.After(s.renewal) {
		return false
	}
	return now.Before(s.until) || s.tooSoon != nil && s.tooSoon()
}
