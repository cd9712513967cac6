package tracker

import "time"

// wanFetcher is the member that is elected to download a file from another region. withoutNode is true if its own
// region had no reachable node at the election.
type wanFetcher struct {
	id          string
	withoutNode bool
}

// WANFetcher returns the ID of the member that may download a file from another region on behalf of asker, or "" if
// none may. The result can be asker itself. If the region has a reachable node (withNodes), one member downloads for
// the whole region. Otherwise one downloads for each site, because sites behind routers cannot reach each other.
func (t *Tracker) WANFetcher(infoHash, region, asker string, withNodes bool, wait time.Duration, now time.Time) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.swarm(infoHash)
	m := s.byID[asker]
	if withNodes || m == nil || m.Site == "" {
		return s.electFetcher(location{region: region}, withNodes, wait, now)
	}
	elected := s.electFetcher(location{region, m.Site}, false, wait, now)
	alone := m.Divides && !m.inSite && m.Left > 0
	if alone && now.Sub(m.joined) >= wait {
		return asker
	}
	return elected
}

// electFetcher returns the ID of the member of a region or site that may download from another region, or "" if none may.
//
// A member is elected once no member has made progress for the duration of wait, so that a restarted node gets the
// first chance. It stays elected until it falls silent or has the whole file, or until the region has a node again.
// Nobody is elected while a seed announces. A seed that is only listed merely prolongs the wait, because its machine
// may have been switched off hours ago.
func (s *swarm) electFetcher(at location, withNodes bool, wait time.Duration, now time.Time) string {
	cur := s.fetchers[at]
	first := ""
	came := now
	moved := time.Time{}
	stays := false
	seeded := false
	c := s.group(at)
	for i := range c.size() {
		o := c.member(i)
		silent := now.Sub(o.lastSeen)
		if o.Left == 0 && silent <= memberExpiry { // seeds announce rarely, so they get the longer expiry
			delete(s.fetchers, at)
			return ""
		}
		seeded = seeded || o.Seeded || (o.Left == 0 && o.isPresent(now))
		if silent > fetcherExpiry || o.Left == 0 {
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
		moved = came // in a region without nodes, ignore progress from pieces that members exchange among themselves
	}
	if first == "" || now.Sub(moved) < wait {
		return ""
	}
	s.fetchers[at] = wanFetcher{first, !withNodes}
	return first
}
