package swarms

import (
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/net/meter"
	"redflag/internal/net/ratelimits"
	"redflag/node/access"
	"redflag/node/mirror"
	"redflag/node/missing"
	"redflag/node/nodes"
	"redflag/node/payloads"
	"redflag/node/replica"
	"redflag/node/sites"
	"redflag/node/web"
	"redflag/p2p/tracker"
	"redflag/ratelimit"
)

// Tracker tells agents that fetch the same payload about each other, and serves byte
// ranges of payloads over HTTPS. It is safe for concurrent use.
type Tracker struct {
	replica    *replica.Replica
	nodes      *nodes.Nodes
	payloads   *payloads.Store
	mirror     *mirror.Mirror
	search     *missing.Search
	members    *tracker.Tracker
	sites      *sites.Sites
	meter      *meter.Meter
	rateLimits ratelimits.RateLimits
	log        hclog.Logger

	reports                  *reports
	seeders                  seeders
	fetchers                 fetcherCache
	ranges                   ranges
	saturation               saturation
	siteDownload, siteUpload *ratelimit.Budget
	shared                   backoff.Signal // a machine has got a part of this node's share
}

// Config configures a Tracker. Every field is required.
type Config struct {
	Replica  *replica.Replica
	Nodes    *nodes.Nodes
	Payloads *payloads.Store
	// Mirror has the packages that agents share.
	Mirror *mirror.Mirror
	Search *missing.Search
	// Members lists the agents of each swarm.
	Members    *tracker.Tracker
	Sites      *sites.Sites
	Meter      *meter.Meter
	RateLimits ratelimits.RateLimits
	Logger     hclog.Logger
}

// New returns a Tracker.
func New(cfg Config) *Tracker {
	return &Tracker{
		replica: cfg.Replica, nodes: cfg.Nodes, payloads: cfg.Payloads, mirror: cfg.Mirror, search: cfg.Search, members: cfg.Members, rateLimits: cfg.RateLimits,
		sites: cfg.Sites, meter: cfg.Meter, log: cfg.Logger, reports: newReports(), seeders: seeders{by: map[string]*seeder{}}, siteDownload: ratelimit.NewBudget(), siteUpload: ratelimit.NewBudget(),
	}
}

// Sweep deletes what is known about agents and sites that have been silent for long.
func (t *Tracker) Sweep(now time.Time) {
	t.members.Sweep(now)
	t.siteDownload.Sweep(now)
	t.siteUpload.Sweep(now)
	t.reports.sweep(now)
	t.seeders.sweep(now)
}

// Announce answers an agent's announce with peers of its own region. The agent's ID and
// region are those of its certificate, and its host is the source of the request.
func (t *Tracker) Announce(r *http.Request) (any, error) {
	hash := r.PathValue("hash")
	if !web.ValidInfoHash(hash) {
		return nil, api.Errorf(api.CodeInvalid, "%q is not an info hash", hash).WithHint("an info hash has 40 lower-case hex digits")
	}
	if hash != api.SiteSwarm && !t.knows(hash) {
		return nil, api.Errorf(api.CodeNotFound, "no artifact has info hash %s", hash)
	}
	var req api.AnnounceRequest
	if err := web.Body(r, &req); err != nil {
		return nil, err
	}
	if req.Port < 1 || req.Port > 65535 || req.Left < 0 {
		return nil, api.Errorf(api.CodeInvalid, "port %d or left %d is out of range", req.Port, req.Left)
	}
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return nil, err
	}
	id, now := access.Identity(r.Context()), time.Now()
	site := t.siteOf(id, r.RemoteAddr, req.Local)
	t.reports.locate(id.ID, site)
	a := forwardedAnnounce{
		ID: id.ID, Region: id.Region, Site: site, Addr: net.JoinHostPort(host, strconv.Itoa(req.Port)), Left: req.Left,
		Local: localAddrs(req.Local, req.Port), Divides: len(req.Local) > 0, Neighbours: req.Neighbours, Crosses: req.Crosses,
	}
	if hash == api.SiteSwarm {
		return compressed(r, t.listSite(r.Context(), a, now))
	}
	if req.Left > 0 {
		t.payloads.RequestFor(id.Region, hash)
	}
	t.search.Announced(id.ID, hash, req.Left)
	if agent, ok := t.replica.State().Agent(id.ID); ok && a.Divides {
		s := t.replica.State().SettingsFor(agent.Target())
		a.Exchange, a.Lasting = t.exchanges(s, req.Metered, now), req.Left == 0 && t.seedsRarely(hash, s, now)
	}
	return compressed(r, t.announce(r.Context(), hash, a, now))
}

// seedsRarely reports whether an agent with the settings s needs to announce a complete payload only
// rarely. A machine keeps hundreds of packages for weeks, and each announce crosses its link. However,
// announces also renew the agent's share of the site's caps.
func (t *Tracker) seedsRarely(hash string, s api.Settings, now time.Time) bool {
	_, mirrored := t.mirror.Shared(hash)
	down, up := s.SiteCaps(now)
	return mirrored && down == api.Unlimited && up == api.Unlimited
}

// knows reports whether an info hash belongs to an artifact or to content of the mirror.
func (t *Tracker) knows(hash string) bool {
	_, mirrored := t.mirror.Shared(hash)
	return mirrored || t.payloads.Published(hash)
}
