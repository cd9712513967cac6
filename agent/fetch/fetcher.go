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

	"redflag/agent/cluster/nodes"
	"redflag/agent/fetch/imported"
	"redflag/agent/fetch/link"
	"redflag/agent/fetch/swarm"
	"redflag/agent/host/versions"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/meter"
	"redflag/internal/net/sockets"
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

// Config configures a Fetcher. Every field is required.
type Config struct {
	DataDir string
	ID      string // of this agent
	Region  string
	Swarm   *swarm.Swarm
	Limits  *swarm.Limits
	Nodes   *nodes.List
	// Free returns how many bytes the cache may still write to the disk.
	Free func() int64
	// Memory returns the free memory in bytes, and false if it is not known.
	Memory func() (int64, bool)
	// Metered reports whether traffic on the machine's link costs money.
	Metered func() bool
	// Payloads stores the payloads that come from the swarm, and Versions the installed ones.
	Payloads Payloads
	Versions *versions.Store
	Targets  Targets
	// Journal records which payloads and cached files the unfinished commands need.
	Journal *journal.Journal
	Retry   *RetryLimits
	// RequestPoll makes the agent poll a node at once.
	RequestPoll func()
	Logger      hclog.Logger
	Sockets     sockets.Network // optional
	Meter       *meter.Meter    // optional
	Link        *link.Link      // optional
}

// Fetcher gets payloads, packages and images, and keeps them for the peers of this machine. It is safe for concurrent use.
type Fetcher struct {
	cfg  Config
	log  hclog.Logger
	http *http.Client

	forCommands net.Listener // nil if it could not be opened

	directHTTP *http.Client // for the large files that bypass the swarm
	origins    *http.Client
	neighbours *http.Client
	fromNodes  sync.Map // the meter.Purpose of each file that is being fetched from a node, by SHA-256
	unfinished sync.Map // the api.Transfer of each interrupted download, which counts once the file is here, by SHA-256
	roles      sync.Map // the role of this machine for each file that it may rebuild, by SHA-256

	rebuilding  chan struct{} // held while a file is rebuilt
	beside      chan struct{} // held while a small package is rebuilt beside that file
	forms       formFacts
	begun       begunDeltas
	interrupted interruptedRebuilds
	isBase      atomic.Pointer[func(sha256 string) bool]
	zstdTrials  zstdTrials
	linkTrials  atomic.Int64 // how many packages have asked to measure the link

	reach     reach
	stop      context.CancelFunc // ends the probes of silent nodes
	checking  singleflight.Group
	outage    outage
	downloads sync.Map // the runningDownload of each file, by SHA-256
	pauses    sync.Map // has a *pause as key for each download that waits
	public    sync.Map // the SHA-256 of each part of an image that a registry has sent without credentials

	jobs jobs
	pins *pins

	payloads           payloadStore
	rebuildingPayloads sync.Map   // has the SHA-256 of each payload that this machine is getting as a delta
	keeping            sync.Mutex // held while payloads are recorded in the journal or removed
	edited             editedFiles
	keptCopies         sync.Map // the reason that was last logged for each second copy that stays, by info hash

	newImports chan struct{}
	imported   imported.Store
	importers  importers

	store        *contentstore.Store
	fetches      *contentstore.Fetches
	queue        queue          // of large files
	requests     queue          // of requests to nodes, with the small files that they bring
	direct       queue          // of large files that bypass the swarm
	usageChanged backoff.Signal // reports a change of usage

	received atomic.Int64 // the bytes of all packages and layers since the start

	mu     sync.Mutex
	silent map[string]time.Time // when each skipped neighbour may be used again, by address; for an imported file also by its SHA-256
	usage  api.MirrorUsage      // since the last report
}

// Open opens the cache on the disk, and shares the cache's large files in the swarm. The caller must close the Fetcher before
// closing the swarm.
func Open(ctx context.Context, cfg Config) (*Fetcher, error) {
	f := &Fetcher{cfg: cfg, log: cfg.Logger.Named("mirror"), silent: map[string]time.Time{}, rebuilding: make(chan struct{}, 1)}
	f.imported = imported.In(cfg.DataDir)
	f.importers.ids = map[string]bool{}
	f.newImports = make(chan struct{}, 1)
	f.pins = loadPins(cfg.Journal)
	f.payloads = payloadStore{versions: cfg.Versions, swarm: cfg.Payloads}
	f.begun.dir = filepath.Join(cfg.DataDir, "mirror", "begun")
	f.interrupted.dir = filepath.Join(cfg.DataDir, "mirror", "interrupted")
	f.interrupted.tidy()
	f.direct = queue{speed: func() api.Rate { return 0 }, extra: directTurns - 1}
	f.beside = make(chan struct{}, 1)
	f.queue.speed = cfg.Limits.Speed
	f.requests = queue{speed: cfg.Limits.Speed, extra: 1}
	lifetime, stop := context.WithCancel(context.WithoutCancel(ctx))
	f.reach = reach{ctx: lifetime, connect: f.connect, greet: f.pingNode, log: f.log, silent: map[string]*silentNode{}}
	f.stop = stop
	f.neighbours = cfg.Swarm.NeighbourClient()
	origins := cfg.Swarm.OriginTransport()
	origins.ResponseHeaderTimeout = originPatience
	f.origins = &http.Client{Transport: origins}
	f.http = cfg.Swarm.HTTPClient(maxConns)
	f.http.Transport = watchingTransport{f.http.Transport, &f.reach}
	f.directHTTP = &http.Client{Transport: watchingTransport{cfg.Swarm.HTTPClient(maxConns).Transport, &f.reach}}
	var err error
	f.store, err = contentstore.Open(contentstore.Config{
		Dir: filepath.Join(cfg.DataDir, "mirror"), Swarm: storeSwarm{cfg.Swarm}, Quota: f.capacity, Pinned: f.pins.has,
		Free: cfg.Free, Logger: f.log,
		IsBase: func(sha256 string) bool { is := f.isBase.Load(); return is != nil && (*is)(sha256) },
	})
	if err != nil {
		return nil, err
	}
	_ = os.Remove(f.scratchPath()) // left by a crash, if at all
	_ = os.Remove(f.baseScratch()) // likewise
	_ = f.imported.RemovePartial() // after an error, the partial files expire later
	f.removeBesideScratch()
	var kept []string
	for _, item := range f.store.Items() {
		kept = append(kept, item.SHA256)
	}
	cfg.Swarm.Spare(f.purposeOf)
	f.fetches = contentstore.NewFetches(contentstore.FetchesConfig{Store: f.store, Logger: f.log})
	cfg.Swarm.ServeContent((&neighbourServer{Fetcher: f, describe: f.describePublicImage}).handler())
	if err := cfg.Swarm.Resume(ctx, kept); err != nil {
		f.Close()
		return nil, err
	}
	f.forCommands = f.listen(ctx, CommandSocket(cfg.DataDir)) // a command that resumes may call before Run does
	return f, nil
}

// Close ends all fetches.
func (f *Fetcher) Close() {
	if f.forCommands != nil {
		_ = f.forCommands.Close() // Run may have closed it
	}
	f.stop()
	f.fetches.Close()
	f.http.CloseIdleConnections()
	f.directHTTP.CloseIdleConnections()
	f.neighbours.CloseIdleConnections()
	f.origins.CloseIdleConnections()
}

// Store returns the cache of packages and images, for reading.
func (f *Fetcher) Store() *contentstore.Store { return f.store }

// purposeOf returns whether the swarm with an info hash carries a payload, a package or a part of an image.
func (f *Fetcher) purposeOf(infoHash string) meter.Purpose {
	item, ok := f.store.Shared(infoHash)
	if !ok {
		return meter.Payloads
	}
	fetched, _ := f.fromNodes.Load(item.SHA256)
	return meter.OfContent(item.Restricted || fetched == meter.Images)
}

// recordUsage adds the counts of a download to the next usage report, and to the job that the download was for.
func (f *Fetcher) recordUsage(purpose meter.Purpose, u api.MirrorUsage) {
	bytes := u.FromPeers + u.FromNodes
	f.received.Add(bytes)
	f.addToJob(purpose, api.Transfer{FromPeers: u.FromPeers, FromNodes: u.FromNodes, Total: bytes, Done: bytes, Saved: u.Saved, NoDelta: u.NoDelta})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.usage.Add(u)
	f.usageChanged.Notify()
}

// countUpstream adds bytes that have come from an upstream repository or a registry to the job that they were for.
func (f *Fetcher) countUpstream(purpose meter.Purpose, bytes int64) {
	f.received.Add(bytes)
	f.addToJob(purpose, api.Transfer{Total: bytes, Done: bytes})
}

// reportUsage passes the cache's new counts of files and bytes to send, until ctx ends. If send fails, the counts are sent
// together with the next new counts, so that an idle agent sends nothing.
func (f *Fetcher) reportUsage(ctx context.Context, send func(context.Context, api.MirrorUsage) error) {
	var unsent api.MirrorUsage
	for range backoff.Rounds(ctx, reportInterval, &f.usageChanged) {
		f.mu.Lock()
		u := f.usage
		f.usage = api.MirrorUsage{}
		f.mu.Unlock()
		if u == (api.MirrorUsage{}) {
			continue
		}
		u.Add(unsent)
		unsent = api.MirrorUsage{}
		if err := send(ctx, u); err != nil {
			f.log.Debug("counts not reported", telemetry.KeyError, err)
			if api.CodeOf(err) != api.CodeIndeterminate {
				unsent = u
			}
		}
	}
}

// sendUsage reports the cache's counts to the best node of the region. It tries no second node: if only the first node's answer
// was lost, the counts would be added twice.
func (f *Fetcher) sendUsage(ctx context.Context, u api.MirrorUsage) error {
	done, err := f.requestLimiter(meter.Packages, shortRequest)(ctx)
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, max(nodes.CallTimeout, f.cfg.Swarm.Patience()))
	defer cancel()
	if nodes := f.cfg.Nodes.Sources(); len(nodes) > 0 {
		return f.nodeClient(nodes[0].Addr).Do(ctx, http.MethodPost, "/v1/mirror/usage", u, nil)
	}
	return api.Errorf(api.CodeUnavailable, "no node of region %s is known", f.cfg.Region)
}

// isSkipped reports whether the neighbour at addr is being skipped for a while because it was too slow. addr may also end with
// the SHA-256 of an imported file. The result then says whether copying that file has recently failed.
func (f *Fetcher) isSkipped(addr string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Now().Before(f.silent[addr])
}

// storeSwarm adapts the agent's swarm to the interface that the cache needs.
type storeSwarm struct{ *swarm.Swarm }

// Fetch implements contentstore.Swarm.
func (s storeSwarm) Fetch(ctx context.Context, spec p2p.FetchSpec, progress func(api.Transfer)) (api.Transfer, error) {
	return s.FetchShared(ctx, spec, progress)
}

// Open implements contentstore.Swarm.
func (s storeSwarm) Open(infoHash string) (io.ReadSeekCloser, error) { return s.Swarm.Open(infoHash) }

// StopUnwanted ends the downloads of packages and images that no program is waiting for.
func (f *Fetcher) StopUnwanted() { f.fetches.StopUnwanted() }
