package fetch

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/cluster/nodes"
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

// Fetcher gets payloads, packages and images, and keeps them for the peers of this machine. It takes each file through its
// sources, and serves the package managers. All that changes meanwhile belongs to one of its parts, so it has no lock of its own.
// It is safe for concurrent use.
type Fetcher struct {
	cfg         Config
	log         hclog.Logger
	origins     *http.Client // for upstream repositories
	forCommands net.Listener // the socket for the commands' package managers; nil if it could not be opened

	// A part uses only parts that are listed above it. Only deltas calls back, in order to download a delta.
	jobs       *jobs
	usage      *usage
	downloads  *downloads
	rebuilds   *rebuilds
	cache      *cache
	payloads   *payloadStore
	reach      *reachability
	neighbours *neighbours
	elections  *elections
	sticks     *sticks
	deltas     *deltas
}

// Open opens the cache on the disk, and shares the cache's large files in the swarm. The caller must close the Fetcher before
// closing the swarm.
func Open(ctx context.Context, cfg Config) (_ *Fetcher, err error) {
	log := cfg.Logger.Named("mirror")
	origins := cfg.Swarm.OriginTransport()
	origins.ResponseHeaderTimeout = originPatience
	f := &Fetcher{cfg: cfg, log: log, origins: &http.Client{Transport: origins}}
	f.jobs = &jobs{versions: cfg.Versions, journal: cfg.Journal, requestPoll: cfg.RequestPoll}
	f.usage = &usage{jobs: f.jobs, meter: cfg.Meter, log: log}
	f.downloads = newDownloads(cfg.Limits.Speed)
	f.rebuilds = openRebuilds(cfg, f.jobs, log)
	if f.cache, err = openCache(cfg, log); err != nil {
		return nil, err
	}
	f.payloads = &payloadStore{versions: cfg.Versions, swarm: cfg.Payloads, journal: cfg.Journal, log: log}
	f.reach = newReachability(ctx, cfg, f.jobs, f.cache.bytesInSwarm, log)
	f.neighbours = &neighbours{addrs: cfg.Swarm.Neighbours, http: cfg.Swarm.NeighbourClient()}
	f.elections = &elections{id: cfg.ID, neighbours: f.neighbours, reach: f.reach, jobs: f.jobs}
	f.sticks = openSticks(cfg, f.neighbours, f.cache, f.jobs, log)
	f.deltas = &deltas{
		cache: f.cache, rebuilds: f.rebuilds, reach: f.reach, neighbours: f.neighbours, sticks: f.sticks, usage: f.usage,
		startOrJoin: f.startOrJoin, log: log,
	}
	var kept []string
	for _, item := range f.cache.store.Items() {
		kept = append(kept, item.SHA256)
	}
	cfg.Swarm.Spare(f.purposeOf)
	cfg.Swarm.ServeContent(f.newNeighbourServer().handler())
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
	f.reach.stopProbes()
	f.cache.fetches.Close()
	f.reach.http.CloseIdleConnections()
	f.reach.directHTTP.CloseIdleConnections()
	f.neighbours.http.CloseIdleConnections()
	f.origins.CloseIdleConnections()
}

// Store returns the cache of packages and images, for reading.
func (f *Fetcher) Store() *contentstore.Store { return f.cache.store }

// Quota returns how many bytes the cache of packages and images may use on the disk.
func (f *Fetcher) Quota() int64 { return f.cache.quota() }

// Has reports whether the cache has a file.
func (f *Fetcher) Has(c api.Content) bool { return f.cache.has(c) }

// Add stores content from a source outside the mesh. It returns an error if the bytes do not match c.
func (f *Fetcher) Add(ctx context.Context, c api.Content, from io.Reader) error {
	return f.cache.add(ctx, c, from)
}

// WaitsForLink reports whether any running command needs files for purpose (packages or images) and would wait for a lost link.
func (f *Fetcher) WaitsForLink(purpose meter.Purpose) bool { return f.jobs.waitsForLink(purpose) }

// RecordPoll records whether the cluster has answered the agent's last poll. Downloads use that to recognise a lost link.
func (f *Fetcher) RecordPoll(answered bool) { f.jobs.recordPoll(answered) }

// HasPayload reports whether the downloaded payload of a version is still on the disk.
func (f *Fetcher) HasPayload(r *versions.Record) bool { return f.payloads.has(r) }

// CopyPayload writes the downloaded payload of a version to w. It returns an error unless the bytes are the signed ones.
func (f *Fetcher) CopyPayload(w io.Writer, r *versions.Record) error { return f.payloads.copyTo(w, r) }

// LinkPayload makes path a verified hard link to the downloaded payload of a version. It reports false if the caller has to
// copy the payload instead.
func (f *Fetcher) LinkPayload(path string, r *versions.Record) (linked bool, err error) {
	return f.payloads.link(path, r)
}

// RemovePayload deletes the downloaded payload of a version, so that peers no longer get it from this machine.
func (f *Fetcher) RemovePayload(r *versions.Record) error { return f.payloads.remove(r) }

// PrunePayloads removes the payloads that are not installed, that no command needs, and that are not kept for a retry.
func (f *Fetcher) PrunePayloads() { f.payloads.prune() }

// ShareInstalled deletes the downloaded payloads that are second copies of installed files, and shares those files instead.
func (f *Fetcher) ShareInstalled(ctx context.Context) { f.payloads.removeSecondCopies(ctx) }

// HasRebuilt reports whether this machine has a payload that it has rebuilt or copied, and that is therefore in no swarm.
func (f *Fetcher) HasRebuilt(sha256 string) bool { return f.payloads.hasRebuilt(sha256) }

// OpenRebuilt verifies and opens such a payload. The caller closes it.
func (f *Fetcher) OpenRebuilt(sha256 string) (io.ReadCloser, error) {
	return f.payloads.openRebuilt(sha256)
}

// purposeOf returns whether the swarm with an info hash carries a payload, a package or a part of an image.
func (f *Fetcher) purposeOf(infoHash string) meter.Purpose {
	item, ok := f.cache.store.Shared(infoHash)
	if !ok {
		return meter.Payloads
	}
	fetched, _ := f.downloads.fromNodes.Load(item.SHA256)
	return meter.OfContent(item.Restricted || fetched == meter.Images)
}

// usage counts the files and bytes that reach the cache, for the jobs and for the reports to a node. It is safe for concurrent use.
type usage struct {
	jobs  *jobs
	meter *meter.Meter // may be nil
	log   hclog.Logger

	received atomic.Int64   // the bytes of all packages and layers since the start
	changed  backoff.Signal // reports a change of counts

	mu     sync.Mutex      // guards counts
	counts api.MirrorUsage // since the last report
}

// record adds the counts of a download to the next usage report, and to the job that the download was for.
func (us *usage) record(purpose meter.Purpose, u api.MirrorUsage) {
	bytes := u.FromPeers + u.FromNodes
	us.received.Add(bytes)
	us.jobs.addTransfer(purpose, api.Transfer{FromPeers: u.FromPeers, FromNodes: u.FromNodes, Total: bytes, Done: bytes, Saved: u.Saved, NoDelta: u.NoDelta})
	us.mu.Lock()
	defer us.mu.Unlock()
	us.counts.Add(u)
	us.changed.Notify()
}

// countUpstream adds bytes that have come from an upstream repository or a registry to the job that they were for.
func (us *usage) countUpstream(purpose meter.Purpose, bytes int64) {
	us.received.Add(bytes)
	us.jobs.addTransfer(purpose, api.Transfer{Total: bytes, Done: bytes})
}

// report passes the cache's new counts of files and bytes to send, until ctx ends. If send fails, the counts are sent
// together with the next new counts, so that an idle agent sends nothing.
func (us *usage) report(ctx context.Context, send func(context.Context, api.MirrorUsage) error) {
	var unsent api.MirrorUsage
	for range backoff.Rounds(ctx, reportInterval, &us.changed) {
		us.mu.Lock()
		u := us.counts
		us.counts = api.MirrorUsage{}
		us.mu.Unlock()
		if u == (api.MirrorUsage{}) {
			continue
		}
		u.Add(unsent)
		unsent = api.MirrorUsage{}
		if err := send(ctx, u); err != nil {
			us.log.Debug("counts not reported", telemetry.KeyError, err)
			if api.CodeOf(err) != api.CodeIndeterminate {
				unsent = u
			}
		}
	}
}

// sendUsage reports the cache's counts to the best node of the region. It tries no second node: if only the first node's answer
// was lost, the counts would be added twice.
func (f *Fetcher) sendUsage(ctx context.Context, u api.MirrorUsage) error {
	done, err := f.reach.requestLimiter(meter.Packages, shortRequest)(ctx)
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, max(nodes.CallTimeout, f.cfg.Swarm.Patience()))
	defer cancel()
	if nodes := f.cfg.Nodes.Sources(); len(nodes) > 0 {
		return f.reach.nodeClient(nodes[0].Addr).Do(ctx, http.MethodPost, "/v1/mirror/usage", u, nil)
	}
	return api.Errorf(api.CodeUnavailable, "no node of region %s is known", f.cfg.Region)
}

// isSkipped reports whether the neighbour at addr is being skipped for a while because it was too slow.
func (n *neighbours) isSkipped(addr string) bool { return n.slow.has(addr) }

// storeSwarm adapts the agent's swarm to the interface that the cache needs.
type storeSwarm struct{ *swarm.Swarm }

// Fetch implements contentstore.Swarm.
func (s storeSwarm) Fetch(ctx context.Context, spec p2p.FetchSpec, progress func(api.Transfer)) (api.Transfer, error) {
	return s.FetchShared(ctx, spec, progress)
}

// Open implements contentstore.Swarm.
func (s storeSwarm) Open(infoHash string) (io.ReadSeekCloser, error) { return s.Swarm.Open(infoHash) }

// StopUnwanted ends the downloads of packages and images that no program is waiting for.
func (f *Fetcher) StopUnwanted() { f.cache.fetches.StopUnwanted() }
