package swarms

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/node/payloads"
	"redflag/node/web"
	"redflag/p2p"
	"redflag/p2p/tracker"
	"redflag/regions/gossip"
)

// Normally only nodes fetch files from other regions, and agents fetch them from the nodes of their region. An agent
// that fetches from another region for others is a WAN fetcher. While a region has no living node, each of its sites has
// one, which fetches from the stand-in. If the nodes of a region live but do not deliver a payload, the region has one.
//
// One node must elect them all. Therefore all agents of a region announce a file at the same node, its home node: a node
// of the region, or else the stand-in. Every node forwards announces to the home node.

const (
	// fetcherWait is how long the agents of a region wait for a node of their region
	// before the home node elects a WAN fetcher.
	fetcherWait = 20 * time.Second
	// homeTimeout bounds a request to a home node.
	homeTimeout = 2 * time.Second
	// fetcherTTL is how long a node caches which agent is the WAN fetcher. An election
	// is expensive: the tracker looks at every agent of the region.
	fetcherTTL = 2 * time.Second
	// maxCachedFetchers bounds the number of cached elections.
	maxCachedFetchers = 1000
)

// forwardedAnnounce is an agent's announce as nodes forward it to the home node.
type forwardedAnnounce struct {
	ID     string `json:"id"`
	Region string `json:"region"`
	Site   string `json:"site"`
	Addr   string `json:"addr"`
	Left   int64  `json:"left"`
	// Local has the agent's addresses within its site, with the port.
	Local      []string `json:"local,omitempty"`
	Divides    bool     `json:"divides,omitempty"`
	Neighbours int      `json:"neighbours,omitempty"`
	Exchange   bool     `json:"exchange,omitempty"`
	Lasting    bool     `json:"lasting,omitempty"`
	Crosses    bool     `json:"crosses,omitempty"`
	Seeded     bool     `json:"seeded,omitempty"`
	// ForSite asks for the members of the site only. The sender knows the payload, which may
	// be content of a mirror, and completes the answer.
	ForSite bool `json:"for_site,omitempty"`
}

// fetcherAnswer names the WAN fetcher of a region.
type fetcherAnswer struct {
	Agent string `json:"agent"` // empty for none
}

// fetcherCache caches the WAN fetchers of regions, for fetcherTTL.
type fetcherCache struct {
	mu    sync.Mutex
	known map[fetcherKey]cachedFetcher
}

// fetcherKey names an election.
type fetcherKey struct{ hash, region string }

type cachedFetcher struct {
	agent string // empty if the region has none
	at    time.Time
}

func (c *fetcherCache) get(key fetcherKey, now time.Time) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f, ok := c.known[key]
	return f.agent, ok && now.Sub(f.at) < fetcherTTL
}

func (c *fetcherCache) put(key fetcherKey, agent string, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil || len(c.known) > maxCachedFetchers {
		c.known = map[fetcherKey]cachedFetcher{}
	}
	c.known[key] = cachedFetcher{agent, now}
}

// homeNode returns the node at which the agents of a region announce a payload: the
// first living node of the region or, while there is none, the remoteSource.
func (t *Tracker) homeNode(hash, region string) gossip.Member {
	members := t.nodes.AliveByID()
	if i := slices.IndexFunc(members, func(m gossip.Member) bool { return m.Region == region }); i >= 0 {
		return members[i]
	}
	return t.remoteSource(hash, region)
}

// remoteSource returns the node of another region from which the WAN fetcher fetches:
// the region's stand-in, or else the node that received the upload or, if that is not alive, the first by ID.
func (t *Tracker) remoteSource(hash, region string) (first gossip.Member) {
	standIn, origin := t.nodes.StandIn(region), t.payloads.Artifact(hash).OriginNode
	for _, m := range t.nodes.AliveByID() {
		if m.ID == standIn {
			return m
		}
		if m.Region != region && (first.ID == "" && !t.nodes.OnDemand(m.ID) || m.ID == origin) {
			first = m
		}
	}
	return first
}

// announce forwards an agent's announce to the home node. If the home node does not
// answer, this node's tracker does.
func (t *Tracker) announce(ctx context.Context, hash string, a forwardedAnnounce, now time.Time) api.AnnounceResponse {
	if a.Region == t.replica.Region {
		return t.complete(hash, a, t.announceSite(ctx, hash, a, now), now)
	}
	if home := t.homeNode(hash, a.Region); home.ID != t.replica.ID {
		a.Seeded = t.members.HasListedSeed(hash, a.Region, now)
		if resp, ok := t.forward(ctx, home, hash, a); ok {
			if a.Seeded { // only this node knows the seeders that poll it
				resp.Peers = withPeers(resp.Peers, t.members.Announce(hash, a.member(), now).Peers)
			}
			return resp
		}
	}
	return t.announceForeign(hash, a, now)
}

// announceForeign announces an agent of another region.
func (t *Tracker) announceForeign(hash string, a forwardedAnnounce, now time.Time) api.AnnounceResponse {
	return t.complete(hash, a, t.members.Announce(hash, a.member(), now), now)
}

// announceSite announces an agent of this region. The machines of a site may use different
// nodes of the region but have to find each other, so one node lists all that announce. Those that only seed
// are listed at the node that they poll, so a newcomer without a neighbour is announced to all nodes.
func (t *Tracker) announceSite(ctx context.Context, hash string, a forwardedAnnounce, now time.Time) api.AnnounceResponse {
	// Always record the announcement here too: this node may have to elect the WAN fetcher.
	own := t.members.Announce(hash, a.member(), now)
	if a.Site == "" {
		return own
	}
	a.ForSite = true
	resp, more, home := own, []api.AnnounceResponse{own}, t.siteHome(a.Site)
	if home.ID != "" {
		if all, ok := t.forward(ctx, home, hash, a); ok {
			resp = all
		}
	}
	if a.Neighbours == 0 && t.members.IsNewMember(hash, a.ID, now) {
		more = append(more, t.forwardToEach(ctx, slices.DeleteFunc(t.otherNodes(), func(m gossip.Member) bool { return m.ID == home.ID }), hash, a)...)
	}
	for _, other := range more {
		resp.Peers, resp.SiteOnly = withPeers(resp.Peers, neighbours(other.Peers)), resp.SiteOnly || other.SiteOnly
	}
	if resp.SiteOnly {
		resp.Peers = neighbours(resp.Peers)
	}
	return resp
}

// forwardToEach passes an announce to several nodes at once. The answer of a silent one is empty.
func (t *Tracker) forwardToEach(ctx context.Context, to []gossip.Member, hash string, a forwardedAnnounce) []api.AnnounceResponse {
	answers := make([]api.AnnounceResponse, len(to))
	var wg sync.WaitGroup
	for i, n := range to {
		wg.Go(func() { answers[i], _ = t.forward(ctx, n, hash, a) })
	}
	wg.Wait()
	return answers
}

// siteHome returns the node of this region that lists the machines of a site. It returns the zero value if this
// node lists them.
func (t *Tracker) siteHome(site string) gossip.Member {
	nodes, ids := map[string]gossip.Member{}, []string{t.replica.ID}
	for _, m := range t.otherNodes() {
		nodes[m.ID], ids = m, append(ids, m.ID)
	}
	return nodes[payloads.Keeper(site, ids)]
}

// otherNodes returns the other living nodes that work for this region with this one.
func (t *Tracker) otherNodes() []gossip.Member {
	return slices.DeleteFunc(t.nodes.Fellows(), func(m gossip.Member) bool { return m.ID == t.replica.ID })
}

// forward passes an announce to another node. ok is false if that node does not answer.
func (t *Tracker) forward(ctx context.Context, to gossip.Member, hash string, a forwardedAnnounce) (resp api.AnnounceResponse, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, homeTimeout)
	defer cancel()
	err := t.nodes.Client(to.MeshAddr).Do(ctx, http.MethodPost, "/v1/mesh/swarms/"+hash+"/announce", a, &resp)
	if err != nil {
		telemetry.For(ctx, t.log).Debug("announce not forwarded to home node", "home", to.ID, telemetry.KeyError, err)
	}
	return resp, err == nil
}

// member returns the tracker's entry for an agent.
func (a *forwardedAnnounce) member() tracker.Member {
	return tracker.Member{
		ID: a.ID, Region: a.Region, Site: a.Site, Addr: a.Addr, Left: a.Left,
		Local: a.Local, Divides: a.Divides, Neighbours: a.Neighbours, Exchange: a.Exchange, Lasting: a.Lasting, Seeded: a.Seeded,
	}
}

// complete adds to the tracker's answer what this node knows: the agent's share of its site's
// caps, and the nodes from which it may fetch.
func (t *Tracker) complete(hash string, a forwardedAnnounce, resp api.AnnounceResponse, now time.Time) api.AnnounceResponse {
	resp.Lease = t.lease(&a, time.Duration(resp.Interval))
	if a.Left == 0 {
		return resp
	}
	if a.Region == t.replica.Region {
		resp.Peers = append(resp.Peers, api.SwarmPeer{ID: t.replica.ID, Node: true, Addr: t.replica.MeshAddr})
	}
	if _, mirrored := t.mirror.Shared(hash); mirrored && a.Region == t.replica.Region { // this node fetches it
		return resp
	}
	if t.electFetcher(hash, a.Region, a.ID, now) == a.ID {
		if from := t.remoteSource(hash, a.Region); from.ID != "" {
			resp.Peers = append(resp.Peers, api.SwarmPeer{ID: from.ID, Node: true, Addr: from.MeshAddr})
		}
	}
	return resp
}

// MeshAnnounce answers an announce that another node has forwarded to this one, the
// home node of the agent's region or site.
func (t *Tracker) MeshAnnounce(r *http.Request) (any, error) {
	hash := r.PathValue("hash")
	if !web.ValidInfoHash(hash) {
		return nil, api.Errorf(api.CodeInvalid, "%.40q is not an info hash", hash)
	}
	var a forwardedAnnounce
	if err := web.Body(r, &a); err != nil {
		return nil, err
	}
	now := time.Now()
	if a.ForSite {
		return t.members.Announce(hash, a.member(), now), nil
	}
	if !t.knows(hash) {
		return nil, api.Errorf(api.CodeNotFound, "no artifact has info hash %.40q", hash)
	}
	if a.Left > 0 {
		t.payloads.RequestFor(a.Region, hash)
	}
	if a.Region == t.replica.Region {
		return t.complete(hash, a, t.announceSite(r.Context(), hash, a, now), now), nil
	}
	return t.announceForeign(hash, a, now), nil
}

// electFetcher returns the ID of the WAN fetcher that works for an agent of a region, empty for none. Only the
// home node may elect it: on every other node the result is empty.
func (t *Tracker) electFetcher(hash, region, agent string, now time.Time) string {
	if t.homeNode(hash, region).ID != t.replica.ID {
		return ""
	}
	if region != t.replica.Region {
		return t.members.WANFetcher(hash, region, agent, false, t.restartWait(region, now), now)
	}
	if _, fetching := t.payloads.Swarm.Stats(hash); fetching && !t.payloads.Swarm.Has(hash) && t.nodes.OnDemand(t.replica.ID) {
		return "" // its link is thin, and a fetcher would bring a second copy over it
	}
	key := fetcherKey{hash: hash, region: region}
	fetcher, ok := t.fetchers.get(key, now)
	if !ok {
		fetcher = t.members.WANFetcher(hash, region, agent, true, fetcherWait, now)
		t.fetchers.put(key, fetcher, now)
	}
	return fetcher
}

// restartWait returns how much longer the agents of a region without a living node wait for one to come back.
func (t *Tracker) restartWait(region string, now time.Time) (wait time.Duration) {
	for _, m := range t.nodes.Members() {
		if m.Region == region && !m.Alive {
			wait = max(wait, fetcherWait-now.Sub(m.Gone))
		}
	}
	return wait
}

// MeshFetcher tells another node which agent is the WAN fetcher of a region.
func (t *Tracker) MeshFetcher(r *http.Request) (any, error) {
	return fetcherAnswer{t.electFetcher(r.PathValue("hash"), r.URL.Query().Get("region"), "", time.Now())}, nil
}

// ServesPeer reports whether a peer may fetch a file from this node: nodes, agents of
// this region, and the WAN fetchers of other regions may.
func (t *Tracker) ServesPeer(ctx context.Context, peer p2p.Peer, hash string) bool {
	if peer.Node || peer.Region == t.replica.Region {
		return true
	}
	now := time.Now()
	home := t.homeNode(hash, peer.Region)
	if home.ID == t.replica.ID {
		return t.electFetcher(hash, peer.Region, peer.ID, now) == peer.ID
	}
	if home.Region != peer.Region { // its machines have no reason to come to another node than the stand-in
		return false
	}
	key := fetcherKey{hash: hash, region: peer.Region}
	agent, ok := t.fetchers.get(key, now)
	if !ok {
		ctx, cancel := context.WithTimeout(ctx, homeTimeout)
		defer cancel()
		var answer fetcherAnswer
		err := t.nodes.Client(home.MeshAddr).Do(ctx, http.MethodGet, "/v1/mesh/swarms/"+hash+"/wan-fetcher?region="+url.QueryEscape(peer.Region), nil, &answer)
		if err != nil {
			t.log.Debug("WAN fetcher not known: home node not answering", "home", home.ID, telemetry.KeyError, err)
		}
		agent = answer.Agent // empty if the home node does not answer
		t.fetchers.put(key, agent, now)
	}
	return agent == peer.ID
}
