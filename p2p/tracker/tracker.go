package tracker

import (
	"math/rand/v2"
	"sync"
	"time"

	"redflag/api"
)

const (
	// seedInterval is the announce interval of a member with the complete
	// payload.
	seedInterval = 30 * time.Second
	// leechInterval is the announce interval of a member that still lacks pieces. It is short, so that members find
	// peers that join later. In a swarm with more than maxAnnounceRate members a second it grows up to
	// maxLeechInterval, which stays below fetcherExpiry.
	leechInterval    = 3 * time.Second
	maxLeechInterval = 12 * time.Second
	maxAnnounceRate  = 500
	// memberExpiry is how long a silent member is remembered.
	memberExpiry = 3 * seedInterval
	// lastingInterval is the announce interval of members that announce rarely (Member.Lasting).
	lastingInterval = 5 * time.Minute
	// fetcherExpiry is how long the member that downloads from another region may be silent before another member
	// takes over.
	fetcherExpiry = 5 * leechInterval
	// isolationTime is how long a member may have no connection to the other members of its site before the tracker
	// treats it as alone.
	isolationTime = 15 * time.Second
	// maxPeers is the number of peers in one answer.
	maxPeers = 40
	// minOtherSites is how many peers of an answer are from other sites, even if the caller's site could fill the
	// answer. Otherwise the site would be cut off from the rest of the swarm.
	minOtherSites = 5
	// fewNeighbours is how many members of its own site are listed for a member that is already connected to all of
	// them. A short answer saves traffic on the site's link.
	fewNeighbours = 4
	// maxCandidates limits the members that are considered for one answer.
	maxCandidates = 4 * maxPeers
)

// Member is a participant of a swarm, as described by its last announce.
type Member struct {
	ID     string
	Region string
	// Site is the local network of the member; empty if it is not known.
	Site string
	// Node is true if the member is a node.
	Node bool
	Addr string // host:port
	// Local holds the member's addresses within its site. Only members of the same site get them.
	Local []string
	Left  int64 // bytes still missing
	// Divides is true if the member divides the pieces with its neighbours. An agent that gets only its update may not.
	Divides bool
	// Neighbours is the number of members of the same site that this member is connected to.
	Neighbours int
	// Exchange is true if the member exchanges pieces with other sites, because the region's nodes cannot send a
	// copy to each site in time.
	Exchange bool
	// Lasting is true if the member announces rarely, and is remembered for longer.
	Lasting bool
	// Listing keeps the member in the swarm without announces. It is optional, and an announce without one keeps the
	// earlier one.
	Listing *Listing
	// Seeded is true if another node's tracker lists a machine with the complete payload in the member's region.
	Seeded bool

	lastSeen      time.Time
	lastProgress  time.Time // time of the last announce with fewer bytes missing
	joined        time.Time // time of the first announce since the member was last silent for fetcherExpiry
	lastNeighbour time.Time // time of the last announce with a neighbour, or of joining
	inSite        bool      // the last answer assumed that the member exchanges pieces within its site
	index         [2]int    // positions in the lists of the member's groups: inRegion, inSite
}

// Tracker lists the members of swarms. Its answers contain members of the
// caller's region only: payloads cross regions between nodes, never between
// agents. The cost of an answer does not depend on the number of members. Tracker
// is safe for concurrent use.
type Tracker struct {
	mu     sync.Mutex
	intN   func(n int) int
	swarms map[string]*swarm // by info hash
}

// New returns an empty tracker.
func New() *Tracker { return &Tracker{intN: rand.IntN, swarms: map[string]*swarm{}} }

// Simulate replaces the source of random numbers, so that a run can be repeated.
// It must be called before the first announce.
func (t *Tracker) Simulate(intN func(n int) int) { t.intN = intN }

func (t *Tracker) swarm(infoHash string) *swarm {
	s := t.swarms[infoHash]
	if s == nil {
		s = &swarm{byID: map[string]*Member{}, groups: map[location]*group{}, fetchers: map[location]wanFetcher{}}
		t.swarms[infoHash] = s
	}
	return s
}

// Announce records m and returns peers for it, and its rank among the members of
// its region that still miss pieces.
func (t *Tracker) Announce(infoHash string, m Member, now time.Time) api.AnnounceResponse {
	t.mu.Lock()
	defer t.mu.Unlock()
	self, region, site := t.swarm(infoHash).record(m, now)
	resp := api.AnnounceResponse{Interval: api.Duration(seedInterval), Size: 1, SiteOnly: self.inSite && !m.Exchange}
	if m.Left > 0 {
		resp.Interval = api.Duration(leechIntervalFor(len(region.leechers)))
		resp.Rank = self.index[inRegion]
		resp.Size = len(region.leechers)
	} else { // seeds need no other seeds
		region = &group{leechers: region.leechers}
		site = &group{leechers: site.leechers}
	}
	if m.Lasting {
		resp.Interval = api.Duration(lastingInterval)
	}
	there := func(o *Member) bool { return o != self && !o.expired(now) }
	near := t.pickRandom(site, there)
	if m.Neighbours >= len(near) {
		near = near[:min(len(near), fewNeighbours)]
	}
	var far []*Member
	if !resp.SiteOnly {
		far = t.pickRandom(region, func(o *Member) bool {
			return there(o) && (o.Site == "" || o.Site != m.Site) && (o.Exchange || !o.inSite)
		})
	}
	keep := min(len(near), maxPeers-min(len(far), minOtherSites))
	for _, o := range near[:keep] {
		resp.Peers = append(resp.Peers, o.asLocalPeer(m.Divides))
	}
	for _, o := range far[:min(len(far), maxPeers-keep)] {
		resp.Peers = append(resp.Peers, api.SwarmPeer{ID: o.ID, Node: o.Node, Addr: o.Addr})
	}
	return resp
}

// isPresent reports whether a member has announced recently, or has a valid listing that replaces announces.
func (m *Member) isPresent(now time.Time) bool {
	return now.Sub(m.lastSeen) <= memberExpiry || m.Listing.IsValid(now)
}

// expired reports whether a member has missed several announces.
func (m *Member) expired(now time.Time) bool {
	return !m.isPresent(now) && (!m.Lasting || now.Sub(m.lastSeen) > 3*lastingInterval)
}

// canRelyOnSite reports whether a member can get the payload from the node and from the other members of its site
// alone, without other sites. others is the number of those members. A leecher that has connected to none of them
// for isolationTime cannot: its network may isolate clients, or unrelated machines may share the site's address.
// Seeds are exempt, because they do not connect to each other.
func (m *Member) canRelyOnSite(others int, now time.Time) bool {
	if m.Left == 0 {
		return m.Divides && (m.inSite || others > 0)
	}
	return m.Divides && (m.Neighbours > 0 || (others > 0 && now.Sub(m.lastNeighbour) < isolationTime))
}

// asLocalPeer returns the entry that describes m to another member of the same site. If that member is of an old
// version (divides is false), it accepts only one address per peer, and gets the local one.
func (m *Member) asLocalPeer(divides bool) api.SwarmPeer {
	p := api.SwarmPeer{ID: m.ID, Node: m.Node, Addr: m.Addr, SameSite: true, Local: m.Local}
	if !divides && len(m.Local) > 0 {
		p.Addr = m.Local[0]
		p.Local = nil
	}
	return p
}

// leechIntervalFor returns the announce interval in a region with the given
// number of members that miss pieces.
func leechIntervalFor(missing int) time.Duration {
	return min(max(leechInterval, time.Duration(missing)*time.Second/maxAnnounceRate), maxLeechInterval)
}

// pickRandom picks up to maxPeers random members for which ok is true. It considers at
// most maxCandidates.
func (t *Tracker) pickRandom(c *group, ok func(*Member) bool) (picked []*Member) {
	n := c.size()
	moved := map[int]*Member{} // a Fisher-Yates shuffle that stores only the swapped positions
	at := func(i int) *Member {
		if m := moved[i]; m != nil {
			return m
		}
		return c.member(i)
	}
	for i := 0; i < min(n, maxCandidates) && len(picked) < maxPeers; i++ {
		j := i + t.intN(n-i)
		m := at(j)
		moved[j] = at(i)
		if ok(m) {
			picked = append(picked, m)
		}
	}
	return picked
}

// HasSite reports whether a swarm has members in a site.
func (t *Tracker) HasSite(infoHash, region, site string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.swarm(infoHash).groups[location{region, site}]
	return site != "" && c != nil && c.size() > 0
}

// Sweep forgets silent members and empty swarms.
func (t *Tracker) Sweep(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for hash, s := range t.swarms {
		s.sweep(now)
		if len(s.byID) == 0 {
			delete(t.swarms, hash)
		}
	}
}
