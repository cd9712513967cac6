package mirror

import (
	"context"
	"io"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/imported"
	"redflag/agent/link"
	"redflag/agent/nodes"
	"redflag/agent/swarm"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/meter"
	"redflag/internal/registry"
	"redflag/internal/sockets"
	"redflag/internal/telemetry"
	"redflag/p2p"
	"redflag/p2p/contentstore"
	"redflag/p2p/infodict"
)

const (
	// maxConns is the number of connections to one node: package managers request several
	// packages at the same time, and a request waits while the node fetches the package.
	maxConns = 12
	// patience is how long a node or the swarm may make no progress, and pieceTimes how
	// many times the shortest duration of one piece under the agent's cap is added.
	patience   = 10 * time.Second
	pieceTimes = 16
	// roundTrips is the number of round trips before the first piece is requested.
	roundTrips = 10
	// silence is how long a node may take to answer a request.
	silence = 8 * time.Second
	// originPatience is how long an origin may take to answer: it may be a cache that fetches the file first.
	originPatience = 2 * time.Minute
	// nodePause is how long a node that does not respond is not used.
	nodePause = 30 * time.Second
	// reportInterval is the least time between two reports of new counts to a node.
	reportInterval = 10 * time.Second
)

// Config configures a Mirror. Every field is required.
type Config struct {
	DataDir string
	ID      string // of this agent
	Region  string
	Swarm   *swarm.Swarm
	Limits  *swarm.Limits
	Nodes   *nodes.List
	// Free returns how many bytes the mirror may still write to the disk.
	Free func() int64
	// Memory returns the free memory in bytes, and false if it is not known.
	Memory func() (int64, bool)
	// Metered reports whether traffic on the machine's link costs money.
	Metered func() bool
	// Payloads has the payloads that this machine has rebuilt from deltas.
	Payloads Payloads
	Logger   hclog.Logger
	Sockets  sockets.Network // optional
	Meter    *meter.Meter    // optional
	Link     *link.Link      // optional
}

// Mirror gets contents and keeps them for the peers of this machine. It is safe for
// concurrent use.
type Mirror struct {
	cfg  Config
	log  hclog.Logger
	http *http.Client

	origins    *http.Client
	neighbours *http.Client
	fromNodes  sync.Map // the meter.Purpose of each file that is being fetched from a node, by SHA-256
	unfinished sync.Map // the api.Transfer of each interrupted download, which counts once the file is here, by SHA-256
	roles      sync.Map // the role of this machine for each file that it may rebuild, by SHA-256

	rebuilding chan struct{} // held while a file is rebuilt
	commands   atomic.Pointer[Commands]
	isBase     atomic.Pointer[func(sha256 string) bool]

	imported  imported.Store
	importers importers

	store   *contentstore.Store
	fetches *contentstore.Fetches
	queue   queue
	counted backoff.Signal // reports a change of usage

	fromRepositories atomic.Int64 // bytes since the start

	mu     sync.Mutex
	silent map[string]time.Time // when each skipped node or neighbour may be used again, by address; for an imported file also by its SHA-256
	usage  api.MirrorUsage      // since the last report
	total  api.MirrorUsage      // since the start
}

// Open opens the contents on the disk, and seeds the large ones. The caller must call Close
// before it closes the swarm.
func Open(ctx context.Context, cfg Config) (*Mirror, error) {
	m := &Mirror{cfg: cfg, log: cfg.Logger.Named("mirror"), silent: map[string]time.Time{}, rebuilding: make(chan struct{}, 1)}
	m.imported, m.importers.ids = imported.In(cfg.DataDir), map[string]bool{}
	m.queue.speed = cfg.Limits.Speed
	m.neighbours = cfg.Swarm.NeighbourClient()
	origins := cfg.Swarm.OriginTransport()
	origins.ResponseHeaderTimeout = originPatience
	m.origins = &http.Client{Transport: origins}
	m.http = cfg.Swarm.HTTPClient(maxConns)
	m.http.Transport = watched{m.http.Transport, m.pause}
	var err error
	m.store, err = contentstore.Open(contentstore.Config{
		Dir: filepath.Join(cfg.DataDir, "mirror"), Swarm: shared{cfg.Swarm}, Quota: m.room, Pinned: m.pinned,
		Free: cfg.Free, Logger: m.log,
		IsBase: func(sha256 string) bool { is := m.isBase.Load(); return is != nil && (*is)(sha256) },
	})
	if err != nil {
		return nil, err
	}
	_ = os.Remove(m.scratch())     // left by a crash, if at all
	_ = m.imported.RemovePartial() // or else it expires
	var kept []string
	for _, item := range m.store.Items() {
		kept = append(kept, item.SHA256)
	}
	cfg.Swarm.Spare(m.purposeOf)
	m.fetches = contentstore.NewFetches(contentstore.FetchesConfig{Store: m.store, Fetch: m.fetch, Logger: m.log})
	cfg.Swarm.ServeContent((&lending{Mirror: m, describe: m.Image}).handler())
	if err := cfg.Swarm.Resume(ctx, kept); err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

// Close ends all fetches.
func (m *Mirror) Close() {
	m.fetches.Close()
	m.http.CloseIdleConnections()
	m.neighbours.CloseIdleConnections()
	m.origins.CloseIdleConnections()
}

// fetch gets content: from a neighbour, as a delta, or whole with the help of a node.
func (m *Mirror) fetch(ctx context.Context, c api.Content, p *contentstore.Progress) (from string, err error) {
	h, _ := ctx.Value(hintKey{}).(hint)
	release, err := m.reserve(c, h.base)
	if err != nil {
		return "", err
	}
	defer release()
	defer m.roles.CompareAndDelete(c.SHA256, roleAsks)
	ctx = m.cfg.Meter.WithPurpose(ctx, h.purpose(c))
	if h.list != nil {
		return m.fetchList(ctx, c, h.list, p)
	}
	if !h.secret {
		from, err = m.inSite(ctx, c, h.base, p)
	}
	if from == "" && err == nil {
		err = m.paid(ctx, c, h, func(ctx context.Context) (err error) {
			m.fromNodes.Store(c.SHA256, h.purpose(c))
			defer m.fromNodes.Delete(c.SHA256)
			from, err = m.fromNode(ctx, c, h, p)
			return err
		})
	}
	if err == nil && !h.delta {
		m.cfg.Meter.Got(c.Size)
	}
	return from, err
}

// purposeOf returns what the swarm with an info hash carries.
func (m *Mirror) purposeOf(infoHash string) meter.Purpose {
	item, ok := m.store.Shared(infoHash)
	if !ok {
		return meter.Payloads
	}
	fetched, _ := m.fromNodes.Load(item.SHA256)
	return meter.OfContent(item.Restricted || fetched == meter.Images)
}

// fromNode gets content from a node of the region, or with its help from the swarm.
func (m *Mirror) fromNode(ctx context.Context, c api.Content, h hint, p *contentstore.Progress) (from string, err error) {
	turn := func(ctx context.Context) (func(), error) {
		rank := func() link.Priority { p, _ := m.rank(h.purpose(c)); return p }
		return m.queue.wait(ctx, c.Size, rank, func() bool { return !h.secret && m.seededInSite(ctx, c) })
	}
	err = m.errNoNode()
	for id, addr := range m.usableNodes() {
		var got api.Transfer
		got, err = m.store.Pull(ctx, contentstore.Source{
			Client: api.MemberClient(m.http, "https://"+addr), Patience: m.patience(), InRegion: h.secret,
			Awaits: m.cfg.Swarm.Awaits, Turn: turn,
		}, c, p)
		if earlier, ok := m.unfinished.LoadAndDelete(c.SHA256); ok {
			got.Add(earlier.(api.Transfer)) //nolint:forcetypeassert // it has no other
		}
		if err != nil && ctx.Err() != nil && c.Size > api.SmallContent {
			m.unfinished.Store(c.SHA256, got)
		}
		if err == nil {
			m.count(api.MirrorUsage{Contents: 1, FromPeers: got.FromPeers, FromNodes: got.FromNodes + got.FromFallback})
			return id, nil
		}
		// Another node may keep an image that its registry has deleted.
		if code := api.CodeOf(err); ctx.Err() != nil || code == api.CodeDenied || code == api.CodeNotFound && !c.Restricted() || code == api.CodeTooLarge {
			break // another node cannot help
		}
	}
	return "", err
}

func (m *Mirror) errNoNode() error {
	return api.Errorf(api.CodeUnavailable, "no node of region %s responds", m.cfg.Region)
}

// patience returns how long a source may make no progress. A single piece is slow under a low cap,
// and a new connection is slow over a satellite link.
func (m *Mirror) patience() time.Duration {
	wait := patience + roundTrips*m.cfg.Swarm.RoundTrip()
	if rate := m.cfg.Limits.Download(); rate != api.Unlimited && rate > 0 {
		wait += time.Duration(pieceTimes * float64(infodict.MinPieceLength) / rate.BytesPerSecond() * float64(time.Second))
	}
	return min(wait, 2*time.Minute)
}

func (m *Mirror) count(u api.MirrorUsage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.usage.Add(u)
	m.total.Add(u)
	m.counted.Notify()
}

// Transfer returns what the mirror has fetched since the start, what deltas have saved, and why they have not saved more.
func (m *Mirror) Transfer() api.Transfer {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := m.total.FromPeers + m.total.FromNodes + m.fromRepositories.Load()
	return api.Transfer{FromPeers: m.total.FromPeers, FromNodes: m.total.FromNodes, Total: all, Done: all, Saved: m.total.Saved, NoDelta: m.total.NoDelta}
}

// report calls send with new counts until ctx ends. Counts that could not be sent wait for the next new ones,
// so that an idle agent sends nothing.
func (m *Mirror) report(ctx context.Context, send func(context.Context, api.MirrorUsage) error) {
	var unsent api.MirrorUsage
	for range backoff.Rounds(ctx, reportInterval, &m.counted) {
		m.mu.Lock()
		u := m.usage
		m.usage = api.MirrorUsage{}
		m.mu.Unlock()
		if u == (api.MirrorUsage{}) {
			continue
		}
		u.Add(unsent)
		unsent = api.MirrorUsage{}
		if err := send(ctx, u); err != nil {
			m.log.Debug("counts not reported", telemetry.KeyError, err)
			if api.CodeOf(err) != api.CodeIndeterminate {
				unsent = u
			}
		}
	}
}

// sendUsage tries only the best node of the region: after a lost answer, another node would count the usage again.
func (m *Mirror) sendUsage(ctx context.Context, u api.MirrorUsage) error {
	ctx, cancel := context.WithTimeout(ctx, nodes.CallTimeout)
	defer cancel()
	if nodes := m.cfg.Nodes.Sources(); len(nodes) > 0 {
		return api.MemberClient(m.http, "https://"+nodes[0].Addr).Do(ctx, http.MethodPost, "/v1/mirror/usage", u, nil)
	}
	return api.Errorf(api.CodeUnavailable, "no node of region %s is known", m.cfg.Region)
}

// pause stops the use of a node for nodePause.
func (m *Mirror) pause(addr string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Now().After(m.silent[addr]) {
		m.log.Warn("node does not respond: packages come from their origins for a while", "addr", addr)
	}
	m.silent[addr] = time.Now().Add(nodePause)
}

// usableNodes returns the IDs and addresses of the nodes of the region that are not paused, the best first.
func (m *Mirror) usableNodes() iter.Seq2[string, string] {
	return func(yield func(id, addr string) bool) {
		for _, n := range m.cfg.Nodes.Sources() {
			if !m.paused(n.Addr) && !yield(n.ID, n.Addr) {
				return
			}
		}
	}
}

func (m *Mirror) paused(addr string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Now().Before(m.silent[addr])
}

// watched reports the hosts that do not respond.
type watched struct {
	http.RoundTripper
	failed func(addr string)
}

// RoundTrip implements http.RoundTripper.
func (w watched) RoundTrip(r *http.Request) (*http.Response, error) {
	began := time.Now()
	resp, err := w.RoundTripper.RoundTrip(registry.Authorize(r))
	// A node answers within a few seconds, even if it has no content yet.
	if err != nil && (r.Context().Err() == nil || time.Since(began) > silence) {
		w.failed(r.URL.Host)
	}
	return resp, err
}

// CloseIdleConnections is what http.Client.CloseIdleConnections looks for.
func (w watched) CloseIdleConnections() {
	(&http.Client{Transport: w.RoundTripper}).CloseIdleConnections()
}

// shared is the agent's swarm as the store uses it.
type shared struct{ *swarm.Swarm }

// Fetch implements contentstore.Swarm.
func (s shared) Fetch(ctx context.Context, spec p2p.FetchSpec, progress func(api.Transfer)) (api.Transfer, error) {
	return s.FetchShared(ctx, spec, progress)
}

// Open implements contentstore.Swarm.
func (s shared) Open(infoHash string) (io.ReadSeekCloser, error) { return s.Swarm.Open(infoHash) }

// StopUnwanted ends the fetches that nobody waits for.
func (m *Mirror) StopUnwanted() { m.fetches.StopUnwanted() }
