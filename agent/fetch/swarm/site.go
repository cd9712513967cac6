package swarm

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
)

// An agent knows its neighbours from its node, which lists the machines of each site, and from the
// local network (discovery.go).

const (
	// siteRefresh is the minimum time between two searches for neighbours.
	siteRefresh = 5 * time.Second
	// strangerPause is the same time for searches that an unknown caller causes.
	strangerPause = time.Second
	// siteInterval is the minimum time between two searches that a known neighbour causes.
	siteInterval = 5 * time.Minute
	// siteStale is the age at which a search is stale, so that callers wait for the next search.
	siteStale = time.Minute
	// replyTime is how long agents of the local network take to reply and to show their certificate.
	replyTime = 200 * time.Millisecond
	// neighbourTTL is how long a neighbour is remembered after a node last listed it.
	neighbourTTL = 3 * siteInterval
	// manyListed is the number of neighbours from which their searches add up on a slow link.
	manyListed = 4
	// forever is the age of a search that never gets stale.
	forever time.Duration = math.MaxInt64
)

// site is what nodes have said about this machine's site. It is safe for concurrent use.
type site struct {
	mu    sync.Mutex
	peers map[string]neighbour // by ID
	// labelled says that the "site" label defines the neighbours, and that a node is reachable.
	labelled bool
	running  chan struct{} // closed when the current search ends; nil if none is running
	began    time.Time     // start of the current or last search
	ended    time.Time     // end of the last search
	tooSoon  func() bool   // see Limits.Pace; set when a search ends
}

type neighbour struct {
	api.SwarmPeer
	seen time.Time
}

// see records the agents of this site in a node's answer.
func (n *site) see(peers []api.SwarmPeer, now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.peers == nil {
		n.peers = map[string]neighbour{}
	}
	for _, p := range peers {
		if p.SameSite && !p.Node {
			n.peers[p.ID] = neighbour{p, now}
		} else {
			delete(n.peers, p.ID)
		}
	}
	maps.DeleteFunc(n.peers, func(_ string, p neighbour) bool { return now.Sub(p.seen) > neighbourTTL })
}

// forget makes the next caller search again.
func (n *site) forget() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.peers, n.ended = nil, time.Time{}
	n.tooSoon = nil
}

// outdate lets the next caller that needs the neighbours search for them, also during a slow download.
func (n *site) outdate() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tooSoon = nil
}

// searchedLately reports whether another search would only take from a slow download.
func (n *site) searchedLately() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.tooSoon != nil && n.tooSoon()
}

// mayHaveMissed reports whether the last search began before an unknown agent called, and how soon the next may begin.
func (n *site) mayHaveMissed(called time.Time) (wait time.Duration, missed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Until(n.ended.Add(strangerPause)), n.began.Before(called)
}

// with returns the neighbours that nodes have listed, and the neighbours among lan, the agents of the local
// network. One network can span several sites, which only their labels tell apart.
func (n *site) with(lan []api.SwarmPeer) (list []api.SwarmPeer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.peers {
		list = append(list, p.SwarmPeer)
	}
	if list = markLAN(list, lan, n.labelled); n.labelled {
		return list
	}
	return addNeighbours(list, lan)
}

// markLAN gives listed peers the addresses at which they were found in the local network. Unless the
// site is labelled, these peers are neighbours even if the node puts them in another site: one agent may
// reach the node over IPv4 and another over IPv6.
func markLAN(listed, lan []api.SwarmPeer, labelled bool) []api.SwarmPeer {
	for _, n := range lan {
		i := slices.IndexFunc(listed, func(p api.SwarmPeer) bool { return p.ID == n.ID })
		if i >= 0 && (listed[i].SameSite || !labelled) {
			listed[i].SameSite, listed[i].Local = true, slices.Compact(append([]string{n.Addr}, listed[i].Local...))
		}
	}
	return listed
}

// withLAN calls markLAN with the agents that this machine has found.
func (s *Swarm) withLAN(listed []api.SwarmPeer) []api.SwarmPeer {
	lan := s.inLAN(false)
	s.site.mu.Lock()
	defer s.site.mu.Unlock()
	return markLAN(listed, lan, s.site.labelled)
}

// neighbours returns the agents of this site. It waits for a search only if the last search is stale.
func (s *Swarm) neighbours(ctx context.Context) []api.SwarmPeer {
	if !s.site.searchedLately() {
		s.search(ctx, siteRefresh, siteStale)
	}
	return s.site.with(s.inLAN(false))
}

// crowded reports whether many machines share a slow link.
func (s *Swarm) crowded() bool {
	return len(s.site.with(nil)) >= manyListed && s.cfg.Nodes.Nodes.SlowLink()
}

// known returns the agents of this site without asking a node, whose answers may be what a slow link is busy with.
func (s *Swarm) known() []api.SwarmPeer { return s.site.with(s.inLAN(true)) }

// search looks for neighbours, unless the last search is more recent than refresh. If the last search is
// older than stale, it waits for the result, but not for a slow node.
func (s *Swarm) search(ctx context.Context, refresh, stale time.Duration) {
	n := &s.site
	n.mu.Lock()
	age := time.Since(n.ended)
	if n.running == nil && age >= refresh {
		n.running, n.began = make(chan struct{}), time.Now()
		go s.searchOnce(context.WithoutCancel(ctx)) // other callers wait for the same search
	}
	running, patience := n.running, nodePatience-time.Since(n.began)
	n.mu.Unlock()
	if running == nil || age < stale || stale == forever {
		return
	}
	select {
	case <-running:
	case <-time.After(patience):
	case <-ctx.Done():
	}
}

// searchOnce asks the local network and a node for neighbours.
func (s *Swarm) searchOnce(ctx context.Context) {
	began, n := time.Now(), &s.site
	n.mu.Lock()
	first := n.ended.IsZero()
	n.mu.Unlock()
	s.inLAN(true)
	resp, err := s.announce(ctx, api.SiteSwarm, 1)
	took := time.Since(began)
	if first || s.discovery() != nil {
		backoff.Sleep(ctx, replyTime-took)
	}
	// New machines often begin together, and the node has listed only those that came earlier. Over a slow link
	// a long list is not worth fetching twice.
	if first && err == nil && !s.crowded() {
		_, _ = s.announce(ctx, api.SiteSwarm, 1) // without an answer, the first list counts
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.running)
	n.tooSoon = s.cfg.Limits.Pace()
	n.labelled, n.running, n.ended = resp.Labelled, nil, time.Now()
}

// isNeighbour reports whether an agent is in this site. An unknown agent may be new, so it triggers a search.
func (s *Swarm) isNeighbour(ctx context.Context, id string) bool {
	asked := time.Now()
	known := func() bool {
		return slices.ContainsFunc(s.site.with(s.inLAN(false)), func(p api.SwarmPeer) bool { return p.ID == id })
	}
	if known() {
		s.search(ctx, siteInterval, forever) // it may have left the site since
		return true
	}
	if !slices.ContainsFunc(s.inLAN(false), func(p api.SwarmPeer) bool { return p.ID == id }) {
		s.search(ctx, strangerPause, 0)
		if wait, missed := s.site.mayHaveMissed(asked); missed && !known() && backoff.Sleep(ctx, wait) {
			s.search(ctx, strangerPause, 0)
		}
		return known()
	}
	if s.crowded() {
		s.site.outdate()
	} else {
		s.search(ctx, strangerPause, siteStale)
	}
	return true // the agent counts this machine as its neighbour, and is in the same network
}

// Neighbours returns the addresses of the agents of this site by their ID.
func (s *Swarm) Neighbours(ctx context.Context) map[string]string {
	if _, err := s.join(ctx); err != nil {
		return nil
	}
	list := map[string]string{}
	for _, p := range s.neighbours(ctx) {
		list[p.ID] = addrInSite(p)
	}
	return list
}

// addrInSite returns the address at which its neighbours reach an agent.
func addrInSite(p api.SwarmPeer) string {
	if len(p.Local) > 0 {
		return p.Local[0]
	}
	return p.Addr
}
