package p2p

import (
	"slices"
	"time"

	"redflag/api"
)

const (
	// steadyInterval is the shortest time between two announces of a download that is connected to a node and to the
	// machines of its site.
	steadyInterval = 8 * time.Second
	// Connecting to the peers in a tracker's answer is assumed to take connectFactor times as long as the announce
	// took.
	connectFactor = 6
)

// announcePause describes a period in which a download skips its announces, because it has the peers that it needs.
// That saves traffic on a slow link. The zero value means no pause.
type announcePause struct {
	conns   []*conn     // the connections at the last announce
	until   time.Time   // the pause lasts at least until then
	renewal time.Time   // when the lease on the site's rate limits must be renewed; zero without limits
	tooSoon func() bool // see Config.Pace; may be nil
}

// pauseAfter returns the period in which further announces can be skipped, after the tracker's answer resp. asked is
// when the announce was sent, and conns are the connections that existed then.
func (sh *share) pauseAfter(resp api.AnnounceResponse, conns []*conn, asked time.Time) announcePause {
	if resp.Interval == 0 { // this answer is provisional and does not come from the tracker
		return announcePause{}
	}
	now := time.Now()
	s := announcePause{conns: conns, until: now.Add(min(connectFactor*now.Sub(asked), steadyInterval))}
	if resp.Lease != nil {
		s.renewal = asked.Add(time.Duration(resp.Lease.For) / 3)
	}
	node := slices.IndexFunc(conns, func(c *conn) bool { return c.peer.Node && !c.isForeignNode() })
	inSite := node >= 0 && resp.SiteOnly && len(conns) > 1
	farAlone := node >= 0 && !resp.SiteOnly && conns[node].isDistantNode()
	if inSite {
		s.until = asked.Add(steadyInterval)
	}
	if pace := sh.s.cfg.Pace; pace != nil && (inSite || farAlone) {
		s.tooSoon = pace()
	}
	return s
}

// isActive reports whether the download can still skip its announce. The pause ends early if a connection is lost or
// if this machine must renew its lease on a part of the site's rate limits. New peers need no announce, because they
// connect to this machine.
func (s announcePause) isActive(conns []*conn, now time.Time) bool {
	lost := slices.ContainsFunc(s.conns, func(had *conn) bool {
		return !slices.ContainsFunc(conns, func(c *conn) bool { return c.key == had.key })
	})
	if lost || (!s.renewal.IsZero() && now.After(s.renewal)) {
		return false
	}
	return now.Before(s.until) || (s.tooSoon != nil && s.tooSoon())
}
