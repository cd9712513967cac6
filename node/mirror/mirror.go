package mirror

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/containers/registry"
	"redflag/internal/net/meter"
	"redflag/internal/net/ratelimits"
	"redflag/node/missing"
	"redflag/node/nodes"
	"redflag/node/payloads"
	"redflag/node/replica"
	"redflag/node/web"
	"redflag/p2p"
	"redflag/p2p/contentstore"
)

// Mirror keeps contents for the agents of its region. It is safe for concurrent use.
type Mirror struct {
	replica     *replica.Replica
	nodes       *nodes.Nodes
	payloads    *payloads.Store
	search      *missing.Search
	reach       *reach
	origins     *http.Client
	registries  *registry.Client
	rateLimited *http.Client // fetches content from other nodes, within the caps of this node
	rateLimits  ratelimits.RateLimits
	meter       *meter.Meter
	pins        pins
	isBase      func(sha256 string) bool
	published   func(api.ImageObject) (PublishedPart, bool)
	log         hclog.Logger

	store   *contentstore.Store
	changes backoff.Signal
	opened  atomic.Pointer[contentstore.Store] // store, for the swarm, which runs before Open
	fetches *contentstore.Fetches
	slots   chan struct{} // limits the concurrent transfers from other regions and origins

	ctx      context.Context //nolint:containedctx // of the operators' fetches and checks, which outlive their requests
	stop     context.CancelFunc
	work     sync.WaitGroup
	mu       sync.Mutex
	warming  map[string]*warming // by URL
	check    api.MirrorCheck
	callers  web.Sources // by number of requests
	volumes  web.Sources // by bytes fetched for them
	counters counters
}

// Config configures a Mirror. Every field is required.
type Config struct {
	Replica  *replica.Replica
	Nodes    *nodes.Nodes
	Payloads *payloads.Store
	Search   *missing.Search
	// Dial connects to the mesh port of another node, for HTTP.
	Dial       func(ctx context.Context, addr string) (net.Conn, error)
	RateLimits ratelimits.RateLimits
	Meter      *meter.Meter
	Logger     hclog.Logger
}

// maxTransfers is the number of contents that a node receives from origins and other
// regions at the same time.
const maxTransfers = 8

// New returns a Mirror. It has no contents until Open is called.
func New(cfg Config) *Mirror {
	m := &Mirror{
		replica: cfg.Replica, nodes: cfg.Nodes, payloads: cfg.Payloads, search: cfg.Search, rateLimits: cfg.RateLimits, meter: cfg.Meter, log: cfg.Logger.Named("mirror"),
		slots: make(chan struct{}, maxTransfers), warming: map[string]*warming{},
	}
	m.ctx, m.stop = context.WithCancel(context.Background())
	m.reach = newReach(m.ctx, &m.work)
	m.origins = newOriginClient(m.allowed, newOutward(cfg.Meter.Network(meter.Packages), m.allowed, m.reach, cfg.RateLimits, connsPerHost))
	m.registries = registry.New(registryTransport{newOutward(cfg.Meter.Network(meter.Images), m.allowed, m.reach, cfg.RateLimits, maxTransfers+connsPerHost), m.allowed}, func(host string) bool { return m.allowed().AllowsPlain(host) })
	m.rateLimited = newNodeClient(cfg.Dial, cfg.RateLimits, cfg.Meter)
	return m
}

// OnDemand reports whether this node must fetch nothing ahead of its machines.
func (m *Mirror) OnDemand() bool { return m.payloads.OnDemand() }

// PurposeOf returns what the swarm with an info hash carries.
func (m *Mirror) PurposeOf(infoHash string) meter.Purpose {
	if store := m.opened.Load(); store != nil {
		if item, ok := store.Shared(infoHash); ok {
			return meter.OfContent(item.Restricted)
		}
	}
	return meter.Payloads
}

// Open opens the contents on the disk. The swarm must be open. The caller must call Close
// before it closes the swarm.
func (m *Mirror) Open() error {
	m.pins.opened = time.Now()
	store, err := contentstore.Open(contentstore.Config{
		Changes: &m.changes,
		Dir:     m.replica.Path("mirror"), Swarm: swarm{m.payloads}, Logger: m.log,
		Quota: func() int64 { return m.replica.Settings().Bytes(api.SettingNodeMirror) },
		Free:  m.replica.FreeDisk, Spare: m.spareDisk, Pinned: m.pins.has, IsBase: m.isBase, PinBases: true,
	})
	if err != nil {
		return err
	}
	early := func() bool { return !m.payloads.BehindThinLink() } // or else machines would give up between two pieces
	m.fetches = contentstore.NewFetches(contentstore.FetchesConfig{Store: store, Fetch: m.fetch, Early: early, Logger: m.log})
	m.store = store
	m.opened.Store(store)
	m.work.Go(func() { store.Run(m.ctx) })
	return nil
}

// Close ends all fetches. Partial files stay, and the next fetch continues with them.
func (m *Mirror) Close() error {
	m.stop()
	m.fetches.Close()
	m.work.Wait()
	m.origins.CloseIdleConnections()
	m.rateLimited.CloseIdleConnections()
	return nil
}

// allowed returns the origins from which this node may fetch.
func (m *Mirror) allowed() api.Origins { return originsOf(m.replica.Settings()) }

func originsOf(s api.Settings) api.Origins {
	o, err := api.ParseOrigins(s.Get(api.SettingMirrorOrigins))
	if err != nil { // a value of a newer version: allow nothing
		return api.Origins{}
	}
	return o
}

// KeepBases sets contentstore.Config.IsBase. Call it before Open.
func (m *Mirror) KeepBases(isBase func(sha256 string) bool) { m.isBase = isBase }

// ServePublished tells the mirror how to find the parts of images that nodes keep for published
// versions. It must be called before Open.
func (m *Mirror) ServePublished(find func(api.ImageObject) (PublishedPart, bool)) { m.published = find }

// Changes reports that files may have come or gone.
func (m *Mirror) Changes() *backoff.Signal { return &m.changes }

// swarm is the node's swarm as the store uses it.
type swarm struct{ payloads *payloads.Store }

// Has implements contentstore.Swarm.
func (s swarm) Has(infoHash string) bool { return s.payloads.Swarm.Has(infoHash) }

// Fetch implements contentstore.Swarm.
func (s swarm) Fetch(ctx context.Context, spec p2p.FetchSpec, progress func(api.Transfer)) (api.Transfer, error) {
	return s.payloads.Swarm.Fetch(ctx, spec, progress)
}

// Open implements contentstore.Swarm.
func (s swarm) Open(infoHash string) (io.ReadSeekCloser, error) {
	return s.payloads.Swarm.Open(infoHash)
}

// Remove implements contentstore.Swarm.
func (s swarm) Remove(infoHash string) error {
	if s.payloads.Knows(infoHash) { // the same bytes are published
		return nil
	}
	return s.payloads.Swarm.Remove(infoHash)
}

// Shared returns a payload of the swarm that belongs to the mirror, in the form of an
// artifact.
func (m *Mirror) Shared(infoHash string) (api.Artifact, bool) {
	if m.store == nil { // peers can connect before Open
		return api.Artifact{}, false
	}
	item, ok := m.store.Shared(infoHash)
	if !ok {
		return api.Artifact{}, false
	}
	m.store.Use(item.SHA256)
	return api.Artifact{
		Name: item.SHA256, Length: item.Size, SHA256: item.SHA256, InfoHash: item.InfoHash, PieceLength: item.PieceLength,
	}, true
}
