package fetch

import (
	"context"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/cluster/nodes"
	"redflag/agent/fetch/link"
	"redflag/agent/fetch/swarm"
	"redflag/agent/host/versions"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/net/meter"
	"redflag/internal/net/sockets"
	"redflag/p2p/contentstore"
)

// originPatience is how long an origin may take to answer: it may be a cache that fetches the file first.
const originPatience = 2 * time.Minute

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

// KeepBases tells the cache which files are likely bases of future deltas, so that it evicts them last.
func (f *Fetcher) KeepBases(isBase func(sha256 string) bool) { f.cache.isBase.Store(&isBase) }

// StopUnwanted ends the downloads of packages and images that no program is waiting for.
func (f *Fetcher) StopUnwanted() { f.cache.fetches.StopUnwanted() }

// WaitsForLink reports whether any running command needs files for purpose (packages or images) and would wait for a lost link.
func (f *Fetcher) WaitsForLink(purpose meter.Purpose) bool { return f.jobs.waitsForLink(purpose) }

// RecordPoll records whether the cluster has answered the agent's last poll. Downloads use that to recognise a lost link.
func (f *Fetcher) RecordPoll(answered bool) { f.jobs.recordPoll(answered) }

// HandlePoll measures the free memory again if the answer to a poll brings commands.
func (f *Fetcher) HandlePoll(resp *api.PollResponse) {
	if len(resp.Commands) > 0 { // reporting on the commands needs a full-size poll anyway
		f.rebuilds.memoryWhenIdle()
	}
}

// WantedForm returns the delta format that the agent reports to the nodes as its preference. It uses the last reading of the free
// memory instead of measuring again, because each change of the preference makes the agent send a full-size poll.
func (f *Fetcher) WantedForm() deltaproto.Form {
	return f.rebuilds.formChoice(f.rebuilds.lastMemory()).Form()
}

// NewImports returns a channel that receives a value after a machine of the site has imported a USB stick. It is for one reader.
func (f *Fetcher) NewImports() <-chan struct{} { return f.sticks.newImports }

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
