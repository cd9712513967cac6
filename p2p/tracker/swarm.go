package tracker

import "time"

// swarm is the state of one swarm.
type swarm struct {
	byID   map[string]*Member
	groups map[location]*group
	// fetchers holds, for each region or site, the member that is elected to download from another region.
	fetchers map[location]wanFetcher
}

// location is a region, or a site of it.
type location struct{ region, site string }

// Each member is in two groups: that of its region, and that of its site if it
// has one.
const (
	inRegion = iota
	inSite
)

// group holds the members of one location. A member's index in its list is its
// rank, which stays the same until a member before it leaves.
type group struct{ leechers, seeds []*Member }

func (c *group) size() int { return len(c.leechers) + len(c.seeds) }

func (c *group) member(i int) *Member {
	if i < len(c.leechers) {
		return c.leechers[i]
	}
	return c.seeds[i-len(c.leechers)]
}

// list returns the group's list of leechers or of seeds, whichever m belongs in.
func (c *group) list(m *Member) *[]*Member {
	if m.Left > 0 {
		return &c.leechers
	}
	return &c.seeds
}

func (c *group) add(m *Member, in int) {
	l := c.list(m)
	m.index[in] = len(*l)
	*l = append(*l, m)
}

// remove removes m from the group, by moving the last member of its list into its place.
func (c *group) remove(m *Member, in int) {
	l := c.list(m)
	last := len(*l) - 1
	moved := (*l)[last]
	(*l)[m.index[in]] = moved
	(*l)[last] = nil
	moved.index[in] = m.index[in]
	*l = (*l)[:last]
}

func (s *swarm) group(p location) *group {
	c := s.groups[p]
	if c == nil {
		c = &group{}
		s.groups[p] = c
	}
	return c
}

// record stores an announce, and returns the stored member with the groups of its region and of its site.
func (s *swarm) record(m Member, now time.Time) (self *Member, region, site *group) {
	self = s.update(m, now)
	region = s.group(location{region: m.Region})
	site = &group{}
	if m.Site != "" {
		site = s.group(location{m.Region, m.Site})
	}
	self.inSite = self.canRelyOnSite(site.size()-1, now)
	return self, region, site
}

// update stores an announce and returns the stored member.
func (s *swarm) update(m Member, now time.Time) *Member {
	m.lastSeen = now
	m.joined = now
	m.lastProgress = now
	m.lastNeighbour = now
	o := s.byID[m.ID]
	if o != nil && m.Listing == nil {
		m.Listing = o.Listing
	}
	if o != nil && now.Sub(o.lastSeen) <= fetcherExpiry {
		m.joined = o.joined
		m.inSite = o.inSite
		if m.Left >= o.Left {
			m.lastProgress = o.lastProgress
		}
		if m.Neighbours == 0 {
			m.lastNeighbour = o.lastNeighbour
		}
	}
	sameLocation := o != nil && o.Region == m.Region && o.Site == m.Site
	if sameLocation && (o.Left > 0) == (m.Left > 0) {
		m.index = o.index
		*o = m
		return o
	}
	if o != nil {
		s.remove(o)
	}
	s.byID[m.ID] = &m
	s.group(location{region: m.Region}).add(&m, inRegion)
	if m.Site != "" {
		s.group(location{m.Region, m.Site}).add(&m, inSite)
	}
	return &m
}

func (s *swarm) remove(m *Member) {
	delete(s.byID, m.ID)
	s.group(location{region: m.Region}).remove(m, inRegion)
	if m.Site != "" {
		s.group(location{m.Region, m.Site}).remove(m, inSite)
	}
}

func (s *swarm) sweep(now time.Time) {
	for _, m := range s.byID {
		if m.expired(now) {
			s.remove(m)
		}
	}
	for p, c := range s.groups {
		if c.size() == 0 {
			delete(s.groups, p)
		}
	}
}
