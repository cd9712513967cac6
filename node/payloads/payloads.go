package payloads

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/ratelimits"
	"redflag/node/access"
	"redflag/node/metadata"
	"redflag/node/missing"
	"redflag/node/nodes"
	"redflag/node/replica"
	"redflag/p2p"
	"redflag/p2p/infodict"
	"redflag/regions/gossip"
)

const (
	// seedInterval is how often a node with the complete payload looks for peers,
	// and fetchInterval how often a node that still fetches it does.
	seedInterval  = 30 * time.Second
	fetchInterval = 3 * time.Second
	// maxFetches is the number of payloads that a node fetches at the same time.
	maxFetches = 2
	// FetchPatience is how long a fetch may make no progress before the next
	// payload gets its turn: the only seed may be offline.
	FetchPatience = 30 * time.Second
	// fetchPause is the time between two looks whether a payload fits on the disk.
	fetchPause = 5 * time.Second
)

// errStalled ends a fetch that makes no progress.
var errStalled = fmt.Errorf("no data received for %s", FetchPatience)

// Store keeps every published payload on this node. Nodes fetch payloads through the
// swarm: the coordinator of each region fetches from other regions, and the other
// nodes of the region fetch from the coordinator. Store is safe for concurrent use.
type Store struct {
	replica    *replica.Replica
	nodes      *nodes.Nodes
	metadata   *metadata.Metadata
	audit      *access.Audit
	search     *missing.Search
	rateLimits ratelimits.RateLimits
	plain      *plainMode
	log        hclog.Logger

	// Swarm stores the payloads and uploads them to peers.
	Swarm Swarm

	retries nodes.Retries
	dropped backoff.Signal
	// publishing is held for reading during a publication, whose payload may be that of a withdrawn version.
	publishing sync.RWMutex
	scoped     scopedUploads

	mu     sync.Mutex
	known  map[string]api.Artifact // by info hash
	active map[string]struct{}     // payloads that are being fetched
	needed map[string]bool         // payloads that this node must have; nil for all
	cache  cache
}

// Swarm is what a node needs of p2p.Swarm. Packages that refer to a Store would otherwise
// compile the generic types of the BitTorrent library again, each for several seconds.
type Swarm interface {
	Import(t infodict.Torrent, path string) error
	Fetch(ctx context.Context, spec p2p.FetchSpec, progress func(api.Transfer)) (api.Transfer, error)
	Kept(spec p2p.FetchSpec) (bytes int64)
	Seed(infoHash string, announce p2p.Announcer) error
	SeedAll(announce p2p.Announcer) error
	LimitCopies(copies float64)
	Has(infoHash string) bool
	Complete() []string
	CountComplete() int
	Info(infoHash string) ([]byte, error)
	Open(infoHash string) (*os.File, error)
	Read(infoHash string, at int64, b []byte) error
	Use(infoHash string, at time.Time) error
	LastUse(infoHash string) time.Time
	Remove(infoHash string) error
	Shares() []string
	Stats(infoHash string) (p2p.Stats, bool)
	RecheckedBytes() int64
	Close() error
}

// Config configures a Store. Every field except PlainListen is required.
type Config struct {
	Replica    *replica.Replica
	Nodes      *nodes.Nodes
	Metadata   *metadata.Metadata
	Audit      *access.Audit
	Search     *missing.Search
	RateLimits ratelimits.RateLimits
	// PlainListen is the host:port for standard BitTorrent clients. If it is empty,
	// they are not served.
	PlainListen string
	// Reachable returns the address at which other hosts can dial a listener.
	Reachable func(net.Addr) string
	Logger    hclog.Logger
}

// New returns a Store. It has no payloads until Open is called.
func New(cfg Config) *Store {
	p := &Store{
		replica: cfg.Replica, nodes: cfg.Nodes, metadata: cfg.Metadata, audit: cfg.Audit, search: cfg.Search,
		rateLimits: cfg.RateLimits, log: cfg.Logger.Named("payloads"),
		known: map[string]api.Artifact{}, active: map[string]struct{}{},
		cache: cache{requested: map[string]time.Time{}, uploaded: map[string]int64{}},
	}
	p.plain = newPlainMode(p, cfg)
	return p
}

// Open joins the swarm with all payloads that are on disk. Before Open, only the
// swarm's callbacks may use the Store. The caller must call Close.
func (p *Store) Open(cfg p2p.Config) error {
	if err := os.MkdirAll(p.uploadsDir(), 0o700); err != nil {
		return fmt.Errorf("create upload directory: %w", err)
	}
	if err := p.removePartialUploads(); err != nil {
		return err
	}
	cfg.Dir, cfg.Upload, cfg.Download = p.replica.Path("swarm"), p.rateLimits.Upload, p.rateLimits.Download
	cfg.Limit = p.rateLimits.Limit
	cfg.Listed = true // a node is the tracker, and needs no peers for a complete payload
	cfg.CloseIdle = true
	cfg.Dropped = &p.dropped
	var err error
	if p.Swarm, err = p2p.New(cfg); err != nil {
		return fmt.Errorf("start swarm: %w", err)
	}
	if err := p.Swarm.SeedAll(p.announce); err != nil {
		return errors.Join(fmt.Errorf("seed: %w", err), p.Swarm.Close())
	}
	return nil
}

// OnDemand reports whether this node fetches only what its machines ask for.
func (p *Store) OnDemand() bool { return p.nodes.OnDemand(p.replica.ID) }

// BehindThinLink reports whether this node's downloads must share the link of a site.
func (p *Store) BehindThinLink() bool {
	return p.OnDemand() || p.rateLimits.LinkDownload.Rate() != api.Unlimited
}

// LinkBusy returns a function that reports whether such downloads have moved since its last call.
func (p *Store) LinkBusy() func() bool {
	busy := p.rateLimits.Busy()
	return func() bool { return busy() && p.BehindThinLink() }
}

// Close leaves the swarm.
func (p *Store) Close() error { return p.Swarm.Close() }

// Published reports whether a published artifact has this info hash.
func (p *Store) Published(infoHash string) bool {
	if p.Knows(infoHash) {
		return true
	}
	p.refresh()
	return p.Knows(infoHash)
}

// Knows reports the same as Published, but does not read the replicated state: a
// recently published artifact may be missing.
func (p *Store) Knows(infoHash string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.known[infoHash]
	return ok
}

// Artifact returns the published artifact with this info hash.
func (p *Store) Artifact(infoHash string) api.Artifact {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known[infoHash]
}

// refresh reads the published artifacts and their deltas from the replicated state.
func (p *Store) refresh() {
	artifacts := p.replica.State().Artifacts()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range artifacts {
		p.known[a.InfoHash] = a
		for _, d := range a.DeltaFiles() {
			p.known[d.InfoHash] = a.OfDelta(d)
		}
	}
}

// Run fetches missing payloads and keeps the quota until ctx ends.
func (p *Store) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	usual, perhapsLost := make(chan struct{}, maxFetches), make(chan struct{}, maxFetches)
	refreshed, swept := uint64(0), map[string]int64(nil)
	var progress map[string]lastProgress
	for round := range p.nodes.Rounds(ctx, 500*time.Millisecond, &p.dropped) {
		if applied := p.replica.State().Applied(); applied != refreshed {
			refreshed = applied
			p.refresh()
		}
		if versions := p.replica.State().TrustVersions(); !maps.Equal(versions, swept) {
			if p.dropWithdrawn() {
				swept = versions
			} else {
				round.Again()
			}
		}
		p.recordUploads(time.Now())
		quota, needed := p.replica.Settings().Bytes(api.SettingNodeCacheQuota), map[string]bool(nil)
		if quota > 0 {
			needed = p.neededNow(time.Now())
		}
		p.keepQuota(ctx, quota, needed, time.Now())
		if p.OnDemand() {
			quota, needed = 1, p.requested(time.Now()) // no room for any other
		}
		p.retries.Review(p.nodes)
		for _, a := range p.toFetch(quota, needed) {
			wg.Go(func() {
				p.fetchInTurn(ctx, a, usual, perhapsLost)
				p.mu.Lock()
				delete(p.active, a.InfoHash)
				p.mu.Unlock()
			})
		}
		progress = p.reportStalled(progress, time.Now())
		if !p.settled() {
			round.Again()
		} else if quota > 0 {
			round.Within(useInterval)
		}
	}
	return nil
}

// settled reports whether this node has all payloads, and is within its quota.
func (p *Store) settled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for hash := range p.known {
		if !p.Swarm.Has(hash) {
			return false
		}
	}
	return len(p.active) == 0 && p.cache.over == 0
}

// toFetch returns the payloads to fetch and marks them as active: all that are
// needed, and as many others as fit into the quota, the newest first.
func (p *Store) toFetch(quota int64, needed map[string]bool) []api.Artifact {
	room := quota - p.BytesHere()
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []api.Artifact
	take := func(hash string, a api.Artifact) {
		p.active[hash] = struct{}{}
		room -= a.Length
		out = append(out, a)
	}
	var later []string
	p.needed = needed
	for hash, a := range p.known {
		if _, busy := p.active[hash]; busy || p.Swarm.Has(hash) || !p.retries.Due(p.attempt(a)) {
			continue
		}
		if quota == 0 || needed[hash] {
			take(hash, a)
		} else {
			later = append(later, hash)
		}
	}
	slices.SortFunc(later, func(a, b string) int { return p.known[b].PublishedAt.Compare(p.known[a].PublishedAt) })
	for _, hash := range later {
		if a := p.known[hash]; a.Length <= room {
			take(hash, a)
		}
	}
	return out
}

// fetchInTurn fetches a payload once one of the usual slots is free. After a restore, many payloads may be nowhere. They have
// slots of their own, so that they hold up no other, and they do not queue: one of them may reach another node at any time.
func (p *Store) fetchInTurn(ctx context.Context, a api.Artifact, usual, perhapsLost chan struct{}) {
	restored := p.replica.State().LastRestore().At
	beforeRestore := !restored.IsZero() && (a.OriginNode == "" || a.PublishedAt.Before(restored))
	if where := p.search.Where(a.InfoHash); where == missing.Nowhere || (where == missing.Unknown && beforeRestore) {
		select {
		case perhapsLost <- struct{}{}:
			p.fetch(ctx, a)
			<-perhapsLost
		default:
		}
		return
	}
	select {
	case usual <- struct{}{}:
		p.fetch(ctx, a)
		<-usual
	case <-ctx.Done():
	}
}

func (p *Store) fetch(ctx context.Context, a api.Artifact) {
	log := p.log.With("artifact", a.Name, "version", a.Version, "info_hash", a.InfoHash)
	log.Info("payload fetch started", "length", a.Length)
	start := time.Now()
	spec := p2p.FetchSpec{InfoHash: a.InfoHash, Length: a.Length, PieceLength: a.PieceLength, Announce: p.announce}
	kept := p.Swarm.Kept(spec)
	err := p.checkDisk(ctx, a.Length-kept)
	fits := err == nil
	var transfer api.Transfer
	if fits {
		work, cancel := context.WithCancelCause(ctx)
		transfer, err = p.Swarm.Fetch(work, spec, watchProgress(cancel, p.LinkBusy()))
		cancel(nil)
	}
	if err == nil || transfer.Done > kept {
		p.retries.Forget(p.attempt(a))
	}
	switch {
	case err == nil:
		log.Info("payload complete", "ms", time.Since(start).Milliseconds(), "from_nodes", transfer.FromNodes, "from_fallback", transfer.FromFallback)
	case ctx.Err() != nil, errors.Is(err, p2p.ErrClosed): // an upload has replaced it, or the version was withdrawn
	default: // Run tries again
		log.Warn("payload fetch interrupted", telemetry.KeyError, err, "done", transfer.Done)
		if fits {
			p.retries.Failed(p.attempt(a))
		} else {
			backoff.Sleep(ctx, p.replica.Pause(fetchPause))
		}
	}
}

// attempt names an attempt to fetch a payload. It is another one once the payload is published again, or turns
// up at another node.
func (p *Store) attempt(a api.Artifact) string {
	return fmt.Sprint(a.InfoHash, a.OriginNode, a.PublishedAt.Unix(), p.search.Where(a.InfoHash) == missing.Nowhere)
}

// checkDisk returns an error if another download of the given number of bytes, with
// the rest of the active downloads, would leave less than MinDiskFree for the Raft
// log and the state.
func (p *Store) checkDisk(ctx context.Context, size int64) error {
	reserved := int64(0)
	for _, hash := range p.Swarm.Shares() {
		if s, ok := p.Swarm.Stats(hash); ok {
			reserved += s.Total - s.Done
		}
	}
	if free := p.replica.MakeRoom(ctx, reserved+size); free < reserved+size {
		return fmt.Errorf("not enough disk: %s free, %s reserved for active downloads, %s needed for this one, and %s must stay free",
			api.Bytes(free+replica.MinDiskFree), api.Bytes(reserved), api.Bytes(size), api.Bytes(replica.MinDiskFree))
	}
	return nil
}

// watchProgress returns a progress callback for a fetch. The callback cancels the
// fetch when the number of verified bytes has not grown for FetchPatience, and the link was not busy.
func watchProgress(giveUp context.CancelCauseFunc, busy func() bool) func(api.Transfer) {
	best, since := int64(-1), time.Now()
	return func(t api.Transfer) {
		switch {
		case busy(), t.Done > best:
			best, since = t.Done, time.Now()
		case time.Since(since) > FetchPatience:
			giveUp(errStalled)
		}
	}
}

// announce returns the nodes from which this node may fetch a payload. Nodes need no
// tracker, because gossip lists the other nodes. Only the region's fetching node gets
// nodes of other regions.
func (p *Store) announce(_ context.Context, infoHash string, left int64) (api.AnnounceResponse, error) {
	resp := api.AnnounceResponse{Interval: api.Duration(seedInterval), Size: 1}
	if left == 0 {
		return resp, nil
	}
	resp.Interval = api.Duration(fetchInterval)
	p.mu.Lock()
	origin := p.known[infoHash].OriginNode
	p.mu.Unlock()
	// A node that fetches on demand is a source only for its fellows, and of what may be nowhere else.
	behind := p.nodes.Behind(p.replica.ID)
	members := slices.DeleteFunc(slices.Clone(p.nodes.Members()), func(m gossip.Member) bool {
		other := p.nodes.Behind(m.ID)
		return other != "" && other != behind && origin != "" && m.ID != origin
	})
	local, fetching := RegionView(members, p.replica.Region, origin)
	anyRegion := p.OnDemand() || p.fetchesFromOtherRegions(p.nodes.ActingCoordinator(p.replica.Region, members), local)
	for _, m := range members {
		if !m.Alive || m.ID == p.replica.ID || (m.Region != p.replica.Region && !anyRegion) {
			continue
		}
		resp.Peers = append(resp.Peers, api.SwarmPeer{ID: m.ID, Node: true, Addr: m.MeshAddr})
	}
	if i := slices.Index(fetching, p.replica.Region); i >= 0 {
		resp.Rank, resp.Size = i, len(fetching)
	}
	return resp, nil
}

// fetchesFromOtherRegions reports whether this node fetches payloads for its region
// from other regions. That is the coordinator's task. If the coordinator is pinned to
// a node of another region, the first of the local nodes does it instead, because a
// coordinator fetches for its own region only.
func (p *Store) fetchesFromOtherRegions(coordinator string, local []string) bool {
	if !slices.Contains(local, coordinator) && len(local) > 0 {
		coordinator = local[0]
	}
	return coordinator == p.replica.ID
}

// RegionView returns the IDs of the living nodes of region, and the regions that have
// to fetch a payload: all with a living node except the region of the node origin.
func RegionView(members []gossip.Member, region, origin string) (local, fetching []string) {
	home := ""
	for _, m := range members {
		if m.ID == origin {
			home = m.Region
		}
	}
	for _, m := range members {
		if !m.Alive {
			continue
		}
		if m.Region == region {
			local = append(local, m.ID)
		}
		if m.Region != home && !slices.Contains(fetching, m.Region) {
			fetching = append(fetching, m.Region)
		}
	}
	slices.Sort(local)
	slices.Sort(fetching)
	return local, fetching
}

// Incomplete returns the number of published payloads that this node should have but
// has not completed.
func (p *Store) Incomplete() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	lacking := 0
	for hash := range p.known {
		if p.lacks(hash) {
			lacking++
		}
	}
	return lacking
}

// lacks reports whether this node should have a payload, and has not completed it. The caller holds mu.
func (p *Store) lacks(infoHash string) bool {
	_, active := p.active[infoHash]
	return (p.needed == nil || p.needed[infoHash] || active) && !p.Swarm.Has(infoHash)
}

// WanBytes returns the number of bytes that this node has received from other
// regions, by info hash.
func (p *Store) WanBytes() map[string]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := map[string]int64{}
	for hash := range p.known {
		if s, ok := p.Swarm.Stats(hash); ok {
			out[hash] = s.FromOtherRegions
		}
	}
	return out
}
