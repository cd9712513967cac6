package tracker

import "time"

// wanFetcher is the member that fetches a file from another region.
// withoutNode says that its region had no living node when it was elected.
type wanFetcher struct {
	id          string
	withoutNode bool
}

// WANFetcher returns the ID of the member that may fetch a file from a node of another region for the member asker, which
// may be asker itself; empty for none. withNodes says that their region has a living node. Then one member fetches for the
// whole region. Otherwise one fetches for each site, because sites behind routers cannot reach each other.
func (t *Tracker) WANFetcher(infoHash, region, asker string, withNodes bool, wait time.Duration, now time.Time) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.swarm(infoHash)
	m := s.byID[asker]
	if withNodes || m == nil || m.Site == "" {
		return s.elect(location{region: region}, withNodes, wait, now)
	}
	elected := s.elect(location{region, m.Site}, false, wait, now)
	alone := m.Divides && !m.inSite && m.Left > 0
	if alone && now.Sub(m.joined) >= wait {
		return asker
	}
	return elected
}

// elect returns the WAN fetcher of a region or a site.
//
// It elects one when no member has received anything for the
// duration of wait, so that a restarted node can continue first. The fetcher
// stays the only one until it is silent or has the complete file, or until a
// region without a living node has one again. Members with a complete copy among them need
// no fetcher. But a copy that is not announced may be on a machine that was switched off hours ago, so it
// only makes the wait longer.
func (s *swarm) elect(at location, withNodes bool, wait time.Duration, now time.Time) string {
	cur, first, came, moved := s.fetchers[at], "", now, time.Time{}
	stays, seeded := false, false
	c := s.group(at)
	for i := range c.size() {
		o := c.member(i)
		silent := now.Sub(o.lastSeen)
		if o.Left == 0 && silent <= memberExpiry { // a seed announces rarely
			delete(s.fetchers, at)
			return ""
		}
		if seeded = seeded || o.Seeded || (o.Left == 0 && o.present(now)); silent > fetcherExpiry || o.Left == 0 {
			continue
		}
		stays = stays || (o.ID == cur.id && (!cur.withoutNode || !withNodes))
		if first == "" || o.ID < first {
			first = o.ID
		}
		if o.joined.Before(came) {
			came = o.joined
		}
		if o.lastProgress.After(moved) && o.lastProgress.After(o.joined) {
			moved = o.lastProgress
		}
	}
	if stays {
		return cur.id
	}
	delete(s.fetchers, at)
	if seeded {
		wait = max(wait, memberExpiry)
	}
	if moved.Before(came) || (!withNodes && !seeded) {
		moved = came // pieces that members of a region without nodes still exchange do not count
	}
	if first == "" || now.Sub(moved) < wait {
		return ""
	}
	s.fetchers[at] = wanFetcher{first, !withNodes}
	return first
}
