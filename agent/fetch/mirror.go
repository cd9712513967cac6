package fetch

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/singleflight"

	"redflag/agent/imported"
	"redflag/agent/link"
	"redflag/agent/nodes"
	"redflag/agent/swarm"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/meter"
	"redflag/internal/sockets"
	"redflag/internal/telemetry"
	"redflag/p2p"
	"redflag/p2p/contentstore"
)

const (
	// maxConns is the number of connections to one node on a fast link. On a thin one, requests take turns on two.
	maxConns = 12
	// originPatience is how long an origin may take to answer: it may be a cache that fetches the file first.
	originPatience = 2 * time.Minute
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

	forCommands net.Listener // nil if it could not be opened

	origins    *http.Client
	neighbours *http.Client
	fromNodes  sync.Map // the meter.Purpose of each file that is being fetched from a node, by SHA-256
	unfinished sync.Map // the api.Transfer of each interrupted download, which counts once the file is here, by SHA-256
	roles      sync.Map // the role of this machine for each file that it may rebuild, by SHA-256

	rebuilding chan struct{} // held while a file is rebuilt
	forms      formFacts
	begun      begunDeltas
	starved    atomic.Int32 // the number of deltas that wait for memory
	commands   atomic.Pointer[Commands]
	isBase     atomic.Pointer[func(sha256 string) bool]

	reach    reach
	stop     context.CancelFunc // ends the calls of reach
	checking singleflight.Group
	outage   outage
	errands  sync.Map // the *errand of each running fetch, by SHA-256
	waiting  sync.Map // the meter.Purpose of each step that waits for the link
	public   sync.Map // the SHA-256 of each part of an image that a registry has sent without credentials

	imported  imported.Store
	importers importers

	store    *contentstore.Store
	fetches  *contentstore.Fetches
	queue    queue          // of large files
	requests queue          // of requests to nodes, with the small files that they bring
	counted  backoff.Signal // reports a change of usage

	fromRepositories atomic.Int64 // bytes since the start

	mu     sync.Mutex
	silent map[string]time.Time // when each skipped neighbour may be used again, by address; for an imported file also by its SHA-256
	usage  api.MirrorUsage      // since the last report
	total  api.MirrorUsage      // since the start
}

// Open opens the contents on the disk, and seeds the large ones. The caller must call Close
// before it closes the swarm.
func Open(ctx context.Context, cfg Config) (*Mirror, error) {
	m := &Mirror{cfg: cfg, log: cfg.Logger.Named("mirror"), silent: map[string]time.Time{}, rebuilding: make(chan struct{}, 1)}
	m.imported, m.importers.ids = imported.In(cfg.DataDir), map[string]bool{}
	m.begun.dir = filepath.Join(cfg.DataDir, "mirror", "begun")
	m.queue.speed = cfg.Limits.Speed
	m.requests = queue{speed: cfg.Limits.Speed, extra: 1}
	lifetime, stop := context.WithCancel(context.WithoutCancel(ctx))
	m.reach = reach{ctx: lifetime, connect: m.connect, greet: m.greet, log: m.log, silent: map[string]*silentNode{}}
	m.stop = stop
	m.neighbours = cfg.Swarm.NeighbourClient()
	origins := cfg.Swarm.OriginTransport()
	origins.ResponseHeaderTimeout = originPatience
	m.origins = &http.Client{Transport: origins}
	m.http = cfg.Swarm.HTTPClient(maxConns)
	m.http.Transport = watched{m.http.Transport, &m.reach}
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
	_ = os.Remove(m.baseScratch()) // likewise
	_ = m.imported.RemovePartial() // or else it expires
	var kept []string
	for _, item := range m.store.Items() {
		kept = append(kept, item.SHA256)
	}
	cfg.Swarm.Spare(m.purposeOf)
	m.fetches = contentstore.NewFetches(contentstore.FetchesConfig{Store: m.store, Fetch: m.fetch, Logger: m.log})
	cfg.Swarm.ServeContent((&lending{Mirror: m, describe: m.describeImage}).handler())
	if err := cfg.Swarm.Resume(ctx, kept); err != nil {
		m.Close()
		return nil, err
	}
	m.forCommands = m.listen(ctx, CommandSocket(cfg.DataDir)) // a command that resumes may call before Run does
	return m, nil
}

// Close ends all fetches.
func (m *Mirror) Close() {
	if m.forCommands != nil {
		_ = m.forCommands.Close() // Run may have closed it
	}
	m.stop()
	m.fetches.Close()
	m.http.CloseIdleConnections()
	m.neighbours.CloseIdleConnections()
	m.origins.CloseIdleConnections()
}

// Store returns the contents of this machine, for reading.
func (m *Mirror) Store() *contentstore.Store { return m.store }

// purposeOf returns what the swarm with an info hash carries.
func (m *Mirror) purposeOf(infoHash string) meter.Purpose {
	item, ok := m.store.Shared(infoHash)
	if !ok {
		return meter.Payloads
	}
	fetched, _ := m.fromNodes.Load(item.SHA256)
	return meter.OfContent(item.Restricted || fetched == meter.Images)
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
	done, err := m.requestTurn(meter.Packages, shortRequest)(ctx)
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, max(nodes.CallTimeout, m.cfg.Swarm.Patience()))
	defer cancel()
	if nodes := m.cfg.Nodes.Sources(); len(nodes) > 0 {
		return m.node(nodes[0].Addr).Do(ctx, http.MethodPost, "/v1/mirror/usage", u, nil)
	}
	return api.Errorf(api.CodeUnavailable, "no node of region %s is known", m.cfg.Region)
}

// paused reports whether a neighbour, or its copy of an imported file, is skipped.
func (m *Mirror) paused(addr string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Now().Before(m.silent[addr])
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
