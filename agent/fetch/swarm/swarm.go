// Package swarm is the agent's side of the BitTorrent swarm: it downloads and seeds
// payloads within the bandwidth limits. It must never decide what may be installed.
package swarm

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/cluster/nodes"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/meter"
	"redflag/internal/net/outbound"
	"redflag/internal/net/sockets"
	"redflag/p2p"
	"redflag/trust"
	"redflag/trust/pki"
)

// Dir is the directory of downloaded payloads, below the agent's data directory.
const Dir = "swarm"

// Config holds what the swarm needs.
type Config struct {
	DataDir string
	// Addr is the address for peers; ":0" means any free port, and "" the default port if that is free.
	Addr        string
	Credentials *pki.Credentials
	Limits      *Limits
	Nodes       *nodes.Client
	Logger      hclog.Logger
	// DiskFree returns the free bytes of the disk with DataDir, and false if the system does
	// not say.
	DiskFree func() (int64, bool)
	// Installed returns the info hashes of the payloads that the quota is for: those of installed versions,
	// and those that are kept for a retry.
	Installed func() ([]string, error)
	// Metadata returns a file of signed metadata for a neighbour.
	Metadata func(name string) ([]byte, error)
	// Metered reports whether traffic on the machine's link costs money. It is optional.
	Metered func() bool
	// OnIncident is called with an incident when a piece has the wrong hash, and when a
	// peer is banned for this.
	OnIncident func(api.Incident)
	// OnListen is called when the machine begins to listen for peers, which Seeding then says. It is optional.
	OnListen func()
	// DataCap returns that of the site. It is optional.
	DataCap func() api.Allowance
	Sockets sockets.Network // optional
	Meter   *meter.Meter    // optional
}

// Swarm joins the swarm when it is first needed: a machine that has installed nothing
// does not listen for peers.
type Swarm struct {
	cfg    Config
	source *source // used when the swarm is too slow

	// mirrored is set by Spare.
	mirrored atomic.Pointer[func(infoHash string) meter.Purpose]

	addresses addresses
	site      site
	damages   damages

	sample      fileSample
	unreachable unreachable

	content atomic.Pointer[http.Handler] // for neighbours; nil for none

	// changed reports that the swarm has opened, a poll was answered or the machine has moved.
	changed backoff.Signal

	mu      sync.Mutex
	lan     *discovery // nil if no peer can connect from the local network
	opened  *peers
	listens net.TCPAddr
}

// peers is what an agent needs of p2p.Swarm. Packages that refer to a Swarm would otherwise
// compile the generic types of the BitTorrent library again, each for several seconds.
type peers struct {
	transfers
	seeder
	storage
}

// transfers runs the downloads and uploads of payloads.
type transfers interface {
	Fetch(ctx context.Context, spec p2p.FetchSpec, progress func(api.Transfer)) (api.Transfer, error)
	Awaits(infoHash string) bool
	Shares() []string
	Neighbours() (most int, downloading bool)
	Stats(infoHash string) (p2p.Stats, bool)
	Close() error
}

// seeder decides which peers may download the stored payloads, and from which file.
type seeder interface {
	SeedAll(announce p2p.Announcer) error
	Give(infoHash string, to p2p.Audience) (changed bool, err error)
	Offered() []string
	ShareFrom(infoHash, path string) error
	IsInstalled(infoHash string) bool
}

// storage keeps the payloads on the disk.
type storage interface {
	Has(infoHash string) bool
	Complete() []string
	Unfinished(before time.Time) []string
	Stored(infoHash string) int64
	Open(infoHash string) (*os.File, error)
	Use(infoHash string, at time.Time) error
	LastUse(infoHash string) time.Time
	Remove(infoHash string) error
}

// New returns the agent's side of the swarm. It does not listen yet.
func New(cfg Config) *Swarm {
	if cfg.OnListen == nil {
		cfg.OnListen = func() {}
	}
	if cfg.DataCap == nil {
		cfg.DataCap = func() api.Allowance { return api.Allowance{} }
	}
	if cfg.Metered == nil {
		cfg.Metered = func() bool { return false }
	}
	s := &Swarm{
		cfg:    cfg,
		source: newSource(cfg.Nodes.Nodes, rateLimitedClient(&cfg, 1), cfg.Limits),
	}
	if err := s.unreachable.load(filepath.Join(cfg.DataDir, UnreachableFile)); err != nil {
		cfg.Logger.Warn("unreachable neighbours are not known until the next download", telemetry.KeyError, err)
	}
	return s
}

func (s *Swarm) join(ctx context.Context) (*peers, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.opened != nil {
		return s.opened, nil
	}
	ln, err := s.listen(ctx)
	if err != nil {
		return nil, fmt.Errorf("listen for swarm peers: %w", err)
	}
	id, dial := s.cfg.Credentials.Identity(), dialPeers(s.cfg.network(meter.Payloads), s.cfg.Credentials, s.cfg.Nodes.Nodes.Has)
	accepted := openPortal(swarmListener{ln, s.cfg.Credentials.PeerServerTLS(pki.ALPNSwarm, pki.ALPNHTTP)}) //nolint:contextcheck // it outlives the call
	opened, err := p2p.New(p2p.Config{
		Dir:        filepath.Join(s.cfg.DataDir, Dir),
		Self:       p2p.Peer{ID: id.ID, Region: id.Region},
		Listener:   accepted,
		Dial:       dial,
		Identify:   Identify,
		Upload:     s.cfg.Limits.upload,
		Download:   s.cfg.Limits.download,
		Limit:      s.cfg.Limits.limit,
		SiteUpload: s.cfg.Limits.siteUpload, SiteDownload: s.cfg.Limits.siteDownload,
		Connected: s.connected, Corrupt: s.reportCorrupt, Banned: s.reportBanned, Damaged: s.damages.found, Logger: s.cfg.Logger,
		Pace:   s.cfg.Limits.Pace,
		Listed: true, // each poll tells the node what this machine seeds
	})
	if err != nil {
		_ = ln.Close()
		return nil, fmt.Errorf("open swarm: %w", err)
	}
	s.opened = &peers{transfers: opened, seeder: opened, storage: opened}
	s.listens = *ln.Addr().(*net.TCPAddr)
	go s.serveContent(accepted)
	s.findNeighbours(dial) //nolint:contextcheck // it outlives the call
	s.cfg.Logger.Info("swarm opened", "port", s.listens.Port)
	s.cfg.OnListen()
	s.changed.Notify()
	return s.opened, nil
}

// reportCorrupt reports the senders of a piece with the wrong hash.
func (s *Swarm) reportCorrupt(infoHash string, piece int, senders []string) {
	s.cfg.OnIncident(api.Incident{
		Class: "piece", Node: strings.Join(senders, " "),
		Detail: fmt.Sprintf("piece %d of %s has the wrong hash", piece, infoHash),
	})
}

// reportBanned reports a banned peer.
func (s *Swarm) reportBanned(peerID string) {
	s.cfg.OnIncident(api.Incident{Class: "peer", Detail: "banned for corrupt data", Node: peerID})
}

// Spare makes Retain and the quota for installed payloads leave the payloads alone for
// which f returns another purpose than meter.Payloads. The mirror removes those itself.
func (s *Swarm) Spare(f func(infoHash string) meter.Purpose) { s.mirrored.Store(&f) }

func (s *Swarm) purposeOf(infoHash string) meter.Purpose {
	if f := s.mirrored.Load(); f != nil {
		return (*f)(infoHash)
	}
	return meter.Payloads
}

func (s *Swarm) spared(infoHash string) bool { return s.purposeOf(infoHash) != meter.Payloads }

// Resume seeds the payloads that earlier processes have completed, and serves neighbours. It does
// nothing if kept, the hashes of what the caller has on disk, is empty.
func (s *Swarm) Resume(ctx context.Context, kept []string) error {
	if len(kept) == 0 {
		return nil
	}
	sw, err := s.join(ctx)
	if err != nil {
		return err
	}
	return sw.SeedAll(s.announce)
}

// inLAN returns the agents that were found in the local network. If search is true, it looks for more.
func (s *Swarm) inLAN(search bool) []api.SwarmPeer {
	lan := s.discovery()
	if lan == nil {
		return nil
	}
	if search {
		lan.search(time.Now())
	}
	return lan.neighbours(s.cfg.Credentials.Identity().ID)
}

func (s *Swarm) discovery() *discovery {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lan
}

// findNeighbours starts the search in the local network, if peers can connect from there. The caller holds
// mu.
func (s *Swarm) findNeighbours(dial func(context.Context, string) (net.Conn, error)) {
	if s.listens.IP.IsLoopback() {
		return
	}
	ctx, self := context.Background(), s.cfg.Credentials.Identity()
	identify := func(ctx context.Context, addr string) (peer p2p.Peer, err error) {
		conn, err := dial(ctx, addr)
		if err != nil {
			return peer, err
		}
		defer conn.Close()
		if err := conn.(*tls.Conn).HandshakeContext(ctx); err != nil { //nolint:forcetypeassert // Dial returns no other
			return peer, err
		}
		if peer, err = Identify(conn); err == nil && peer.Region != self.Region {
			err = fmt.Errorf("%s is in region %s", peer.ID, peer.Region)
		}
		return peer, err
	}
	lan, err := newDiscovery(ctx, s.listens.Port, identify, s.cfg.Logger)
	if err != nil {
		s.cfg.Logger.Warn("agents of the local network are found by nodes only", telemetry.KeyError, err)
		return
	}
	// A node that has restarted does not list this machine before its next poll, which may be a day away.
	lan.asked = func() { s.search(ctx, siteInterval, forever) }
	s.lan = lan
	go lan.run(ctx)
}

// Awaits reports whether a piece of a payload is on its way into this machine's site.
func (s *Swarm) Awaits(infoHash string) bool {
	s.mu.Lock()
	sw := s.opened
	s.mu.Unlock()
	return sw != nil && sw.Awaits(infoHash)
}

// Has reports whether a payload is complete.
func (s *Swarm) Has(infoHash string) bool {
	s.mu.Lock()
	sw := s.opened
	s.mu.Unlock()
	return sw != nil && sw.Has(infoHash)
}

// Complete returns the info hashes of the complete payloads.
func (s *Swarm) Complete() []string {
	s.mu.Lock()
	sw := s.opened
	s.mu.Unlock()
	if sw == nil {
		return nil
	}
	return sw.Complete()
}

// FetchShared downloads a payload that no target names. It uses the agent's announcer, and
// the nodes while the swarm is too slow. The caller verifies the payload.
func (s *Swarm) FetchShared(ctx context.Context, spec p2p.FetchSpec, progress func(api.Transfer)) (api.Transfer, error) {
	sw, err := s.join(ctx)
	if err != nil {
		return api.Transfer{}, err
	}
	spec.Announce, spec.Fallback = (&announcer{swarm: s}).announce, s.source.fallback()
	return s.fetchAndNote(ctx, sw, spec, progress)
}

// HTTPClient returns a client for nodes whose connections are within the agent's limits.
// It opens at most conns connections to one node.
func (s *Swarm) HTTPClient(conns int) *http.Client {
	return rateLimitedClient(&s.cfg, conns)
}

// UploadClient is HTTPClient for requests that take long to send. The caller must limit their time.
func (s *Swarm) UploadClient() *http.Client {
	return &http.Client{Transport: rateLimitedTransport(&s.cfg, 1)}
}

// OriginTransport returns a transport for hosts outside the cluster whose connections are
// within the agent's limits.
func (s *Swarm) OriginTransport() *http.Transport {
	dialer := &outbound.Dialer{Proxy: outbound.Direct, Sockets: s.cfg.network(meter.Images)} // the transport uses the proxy itself
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: nodes.CallTimeout, ResponseHeaderTimeout: nodes.CallTimeout,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			raw, err := dialer.DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return rateLimited(raw, s.cfg.Limits), nil
		},
		IdleConnTimeout: time.Minute, DisableCompression: true,
	}
}

// Fetch downloads the payload of t and returns when it is complete. It calls progress
// regularly.
func (s *Swarm) Fetch(ctx context.Context, t trust.Target, progress func(api.Transfer)) (api.Transfer, error) {
	sw, err := s.join(ctx)
	if err != nil {
		return api.Transfer{}, err
	}
	if sw.Has(t.Custom.InfoHash) { // an earlier install has left it, and this one needs it again
		if err := sw.Use(t.Custom.InfoHash, time.Now()); err != nil {
			return api.Transfer{}, err
		}
	}
	spec := p2p.FetchSpec{
		InfoHash: t.Custom.InfoHash, Length: t.Length, PieceLength: t.Custom.PieceLength,
		Announce: (&announcer{swarm: s}).announce, Fallback: s.source.fallback(),
	}
	return s.fetchAndNote(s.cfg.Meter.WithPurpose(ctx, meter.Payloads), sw, spec, progress)
}

// Open opens a complete payload. The caller closes it.
func (s *Swarm) Open(infoHash string) (io.ReadSeekCloser, error) {
	sw, err := s.join(context.Background())
	if err != nil {
		return nil, err
	}
	return sw.Open(infoHash)
}

// ShareFrom seeds a complete payload from the installed file at path, and deletes the downloaded copy.
func (s *Swarm) ShareFrom(infoHash, path string) error {
	sw, err := s.join(context.Background())
	if err != nil {
		return err
	}
	return sw.ShareFrom(infoHash, path)
}

// Remove deletes a payload and stops seeding it.
func (s *Swarm) Remove(infoHash string) error {
	sw, err := s.join(context.Background())
	if err != nil {
		return err
	}
	return sw.Remove(infoHash)
}

// keepUnfinished is how long a partial payload is kept without progress: the command may
// be repeated.
const keepUnfinished = 24 * time.Hour

// Retain removes complete payloads that keep does not list, and partial ones without
// recent progress.
func (s *Swarm) Retain(keep []string) error {
	s.mu.Lock()
	sw := s.opened
	s.mu.Unlock()
	if sw == nil {
		return nil
	}
	var errs []error
	for _, hash := range append(sw.Complete(), sw.Unfinished(time.Now().Add(-keepUnfinished))...) {
		if !slices.Contains(keep, hash) && !s.spared(hash) {
			errs = append(errs, sw.Remove(hash))
		}
	}
	return errors.Join(errs...)
}

// roomMargin is the free disk space in bytes that seeded payloads leave to the machine, and
// MakeRoom in addition to what an update needs.
const roomMargin = 32 << 20

// MakeRoom removes payloads other than keep until the disk has this many bytes free, the rests of
// earlier downloads first: they and copies for peers must not keep this machine from its own
// update.
func (s *Swarm) MakeRoom(free int64, keep ...string) error {
	sw, err := s.join(context.Background())
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(append(sw.Unfinished(time.Now()), sw.Complete()...), func(hash string) bool { return slices.Contains(keep, hash) })
	s.evict(sw, others, "an update needs its disk space", func() bool { return !s.diskHas(free + roomMargin) })
	return nil
}

// Seeded returns how many bytes of payloads are on disk, except for those that are being
// downloaded or are installed files. MakeRoom can free that space for an update.
func (s *Swarm) Seeded() int64 {
	s.mu.Lock()
	sw := s.opened
	s.mu.Unlock()
	if sw == nil {
		return 0
	}
	sum := s.size(sw, sw.Complete())
	for _, hash := range slices.DeleteFunc(sw.Unfinished(time.Now()), sw.IsInstalled) {
		sum += sw.Stored(hash)
	}
	return sum
}

// Close leaves the swarm.
func (s *Swarm) Close() error {
	defer s.source.close()
	s.mu.Lock()
	sw, lan := s.opened, s.lan
	s.mu.Unlock()
	if lan != nil {
		_ = lan.conn.Close()
	}
	if sw == nil {
		return nil
	}
	return sw.Close() // without the lock, because a last announce needs it
}
