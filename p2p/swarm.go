package p2p

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/metainfo"
	"github.com/hashicorp/go-hclog"

	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/p2p/infodict"
	"redflag/p2p/peers"
	"redflag/p2p/piecestore"
	"redflag/p2p/plan"
	"redflag/p2p/requests"
	"redflag/p2p/uplink"
	"redflag/p2p/workaround"
	"redflag/ratelimit"
)

// Config configures a Swarm. Fields are required unless their comment says
// otherwise.
type Config struct {
	// Dir is the directory of the piece store. Only one swarm at a time may use it.
	Dir string
	// Self is this machine's identity, as in its certificate.
	Self peers.Peer
	// Listener returns *tls.Conn on top of *ratelimit.Conn. The TLS handshake may
	// be pending. The swarm closes the listener.
	Listener net.Listener
	// Dial connects to a host:port and returns the same type of connection.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Identify returns the identity of the peer after the TLS handshake. The
	// swarm closes a connection for which it returns an error.
	Identify func(net.Conn) (peers.Peer, error)
	// Serves reports whether a peer may fetch a payload from here. It is called
	// when the peer connects and every two seconds afterwards, and it may block.
	// Nil allows every peer.
	Serves func(ctx context.Context, peer peers.Peer, infoHash string) bool
	// Upload and Download limit the rate of all connections of the swarm together; nil is unlimited.
	Upload, Download *ratelimit.Bucket
	// Limit, if not nil, applies rate limits to a connection instead of Upload and Download. Download still
	// determines how many requests are outstanding.
	Limit func(*ratelimit.Conn)
	// SiteUpload and SiteDownload replace Upload and Download on connections between agents of one site. The tracker
	// says who is in the site; otherwise it is the same /24 or /64 network.
	SiteUpload, SiteDownload *ratelimit.Bucket
	// Connected, if not nil, is called when a peer has named the payload of a connection. It must not block.
	Connected func(c net.Conn, peer peers.Peer, infoHash string)
	// Corrupt, if not nil, is called when a piece failed its hash, with the peers
	// that had sent a part of it. It must not block.
	Corrupt func(infoHash string, piece int, senders []string)
	// Banned, if not nil, is called each time that a peer is banned for corrupt
	// data. It must not block.
	Banned func(peerID string)
	// Damaged, if not nil, is called when a complete payload has become corrupt on disk, and is no longer shared. It
	// must not block, and must not call the swarm.
	Damaged func(Damage)
	// Dropped, if not nil, is notified when a payload is no longer shared, for whatever reason.
	Dropped *backoff.Signal
	// Listed says that trackers list this machine as a seed even without announces. A complete payload is then
	// announced only when peers connect.
	Listed bool
	// Pace, if not nil, slows down announces. It is called after each announce of a download that is connected to a
	// node, and the next announce waits until the returned function reports false. Neither may block.
	Pace func() (tooSoon func() bool)
	// CloseIdle closes complete payloads while no peer downloads them. It is meant for nodes, which need not
	// announce their payloads: Seed, SeedAll, Give and Offered ignore closed payloads.
	CloseIdle bool
	// Unchecked turns off the check of outgoing blocks, so that a test can have a peer that sends corrupt data.
	Unchecked bool
	Logger    hclog.Logger
}

// Swarm fetches payloads from peers and shares them with peers. It is safe for
// concurrent use.
type Swarm struct {
	cfg      Config
	log      hclog.Logger
	registry *peers.Registry
	store    *piecestore.Store
	client   *torrent.Client

	uplink uplink.Queue // upload queue for peers of other sites
	toSite uplink.Queue // upload queue for peers of this site, which use another link

	streams requests.Streams // request limits for distant nodes; used only in callbacks of the library

	stallTimeout atomic.Int64            // requests.StallTimeout, or less in a test
	copies       atomic.Pointer[float64] // see LimitCopies

	ctx  context.Context // ends with Close
	stop context.CancelFunc
	work sync.WaitGroup // goroutines of this package

	// ops serializes opening and dropping of torrents. Calls to the BitTorrent library are made with ops held;
	// callbacks of the library must not take it.
	ops sync.Mutex

	seedAll Announcer // set by SeedAll; guarded by ops

	changed backoff.Signal // notified when a payload was added, has lost a piece or has got a peer
	arrived chan struct{}  // signalled when a piece or a neighbour has arrived
	badRead chan struct{}  // signalled when a block for a peer could not be read, or had become corrupt

	recheckedBytes atomic.Int64 // bytes

	mu       sync.Mutex // no other lock is taken while it is held
	shares   map[metainfo.Hash]*share
	dormant  map[metainfo.Hash]*dormant
	rechecks map[metainfo.Hash]*recheck // the verifications that are queued or running
}

// New opens the piece store and shares the complete payloads in it. Payloads whose files may have changed are hashed
// again in the background, and shared once they prove to be correct. Nothing is announced before Seed, SeedAll or
// Fetch.
func New(cfg Config) (*Swarm, error) {
	s := &Swarm{
		cfg:      cfg,
		log:      cfg.Logger.Named("p2p"),
		registry: peers.NewRegistry(),
		shares:   make(map[metainfo.Hash]*share),
		dormant:  make(map[metainfo.Hash]*dormant),
		rechecks: make(map[metainfo.Hash]*recheck),
		arrived:  make(chan struct{}, 1),
		badRead:  make(chan struct{}, 1),
	}
	var err error
	s.store, err = piecestore.Open(cfg.Dir, s.onBadInfo)
	if err != nil {
		return nil, err
	}
	s.client, err = torrent.NewClient(s.clientConfig())
	if err != nil {
		_ = s.store.Close()
		return nil, fmt.Errorf("open swarm: %w", err)
	}
	workaround.StopWebseedTimer(s.client)
	s.ctx, s.stop = context.WithCancel(context.Background())
	doubtful, err := s.store.LoadComplete(func(h metainfo.Hash, p *piecestore.Payload) { s.addComplete(h, p, nil) })
	if err != nil {
		s.stop()
		s.client.Close()
		return nil, err
	}
	var rechecks []*recheck
	for _, h := range doubtful {
		rechecks = append(rechecks, s.newRecheck(h, nil))
	}
	s.recheckLater(rechecks)
	s.LimitCopies(plan.NodeCopies)
	s.stallTimeout.Store(int64(requests.StallTimeout))
	l := &listener{s: s, ready: make(chan *conn)}
	s.client.AddDialer(dialer{s})
	s.client.AddListener(l)
	s.work.Go(func() { l.run(s.ctx) })
	s.work.Go(func() { s.watchStalls(s.ctx) })
	s.work.Go(func() { s.watchIdle(s.ctx) })
	s.work.Go(func() { s.watchChanges(s.ctx) })
	if cfg.Serves != nil {
		s.work.Go(func() { s.watchAccess(s.ctx) })
	}
	if cfg.Self.Node {
		s.work.Go(func() { s.tickOffers(s.ctx) })
	} else {
		s.work.Go(func() { s.runDivisions(s.ctx) })
	}
	return s, nil
}

// Close ends all transfers and connections. Fetched pieces stay on disk.
func (s *Swarm) Close() error {
	s.stop()
	err := s.cfg.Listener.Close()
	if errors.Is(err, net.ErrClosed) {
		err = nil
	}
	s.cancelRechecks()
	s.ops.Lock()
	defer s.ops.Unlock()
	for _, sh := range s.openShares() {
		sh.stopAnnouncing()
	}
	s.client.Close()
	_ = s.store.Close()
	s.work.Wait()
	if err != nil {
		return fmt.Errorf("close swarm: %w", err)
	}
	return nil
}

func (s *Swarm) share(h metainfo.Hash) *share {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shares[h]
}

func (s *Swarm) openShares() []*share {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.shares))
}

// Import moves a complete file into the store and shares it. It renames the file,
// which must be on the same file system as Dir. The caller guarantees that t was
// made from the file. If the payload is already stored, the file is removed.
func (s *Swarm) Import(t infodict.Torrent, path string) error {
	hash, err := t.Verify()
	if err != nil {
		return fmt.Errorf("import: %w", err)
	}
	st, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("import: %w", err)
	}
	if !st.Mode().IsRegular() || st.Size() != t.Length {
		return fmt.Errorf("import %s: %w: not a file of %d bytes", path, ErrInvalid, t.Length)
	}
	if err := s.waitForRecheck(s.ctx, hash, true); err != nil {
		return ErrClosed
	}
	s.ops.Lock()
	defer s.ops.Unlock()
	if s.ctx.Err() != nil {
		return ErrClosed
	}
	if s.Has(t.InfoHash) {
		return os.Remove(path)
	}
	if s.share(hash) != nil {
		return fmt.Errorf("import %s: %w", t.InfoHash, ErrBusy)
	}
	p, err := s.store.Import(hash, t, path)
	if err != nil {
		return err
	}
	s.addComplete(hash, p, nil)
	s.log.Info("payload imported", keyInfoHash, t.InfoHash, "bytes", t.Length)
	return nil
}

// Seed starts announcing a complete payload to the tracker through announce, which replaces any earlier announcer. It
// returns ErrNotComplete if the payload is not complete.
func (s *Swarm) Seed(infoHash string, announce Announcer) error {
	hash, err := infodict.ParseHash(infoHash)
	if err != nil {
		return fmt.Errorf("seed: %w", err)
	}
	s.ops.Lock()
	defer s.ops.Unlock()
	if s.ctx.Err() != nil {
		return ErrClosed
	}
	sh, d := s.find(hash)
	if d != nil {
		return nil
	}
	if sh == nil || !sh.payload.IsComplete() {
		return fmt.Errorf("seed %s: %w", infoHash, ErrNotComplete)
	}
	sh.stopAnnouncing()
	s.startAnnouncing(s.ctx, sh, announce)
	return nil
}

// SeedAll starts announcing every complete payload to the tracker. A payload that is still being verified is
// announced once it proves to be complete.
func (s *Swarm) SeedAll(announce Announcer) error {
	s.ops.Lock()
	defer s.ops.Unlock()
	if s.ctx.Err() != nil {
		return ErrClosed
	}
	s.seedAll = announce
	for _, sh := range s.openShares() {
		if sh.payload.IsComplete() {
			sh.stopAnnouncing()
			s.startAnnouncing(s.ctx, sh, announce)
		}
	}
	return nil
}

// Has reports whether a payload is complete in the store.
func (s *Swarm) Has(infoHash string) bool {
	hash, err := infodict.ParseHash(infoHash)
	if err != nil {
		return false
	}
	sh, d := s.find(hash)
	return d != nil || (sh != nil && sh.payload.IsComplete())
}

// Complete returns the info hashes of the complete payloads, in no order.
func (s *Swarm) Complete() []string {
	var found []string
	open, closed := s.openAndDormant()
	for h := range closed {
		found = append(found, h.HexString())
	}
	for _, sh := range open {
		if sh.payload.IsComplete() {
			found = append(found, sh.hex)
		}
	}
	return found
}

// CountComplete returns the number of complete payloads. Unlike Complete, it costs nothing for those that are dormant.
func (s *Swarm) CountComplete() int {
	s.mu.Lock()
	count := len(s.dormant)
	open := slices.Collect(maps.Values(s.shares))
	s.mu.Unlock()
	for _, sh := range open {
		if sh.payload.IsComplete() {
			count++
		}
	}
	return count
}

// Offered returns the info hashes of the complete payloads that everybody may fetch, in no order.
func (s *Swarm) Offered() []string {
	var found []string
	for _, sh := range s.openShares() {
		if sh.payload.IsComplete() && Audience(sh.audience.Load()) == Everybody {
			found = append(found, sh.hex)
		}
	}
	return found
}

// Unfinished returns the info hashes of stored payloads that are neither complete nor being fetched, and were last
// written before the given time.
func (s *Swarm) Unfinished(before time.Time) []string {
	return s.store.Unfinished(before, func(h metainfo.Hash) bool {
		sh, d := s.find(h)
		return sh != nil || d != nil
	})
}

// Stored returns how many bytes of a payload are verified and on disk.
func (s *Swarm) Stored(infoHash string) (bytes int64) {
	hash, err := infodict.ParseHash(infoHash)
	if err != nil {
		return 0
	}
	return s.store.Stored(hash)
}

// Kept returns how many bytes of a payload are already on disk, so that a Fetch
// needs no more space for them.
func (s *Swarm) Kept(spec FetchSpec) (bytes int64) {
	hash, err := infodict.ParseHash(spec.InfoHash)
	if err != nil || infodict.Check(spec.Length, spec.PieceLength) != nil {
		return 0
	}
	return s.store.StoredBytes(hash, spec.Length, spec.PieceLength)
}

// Open opens a complete payload for reading. If the payload is being verified, Open waits for the result. The caller
// must close the file. The caller must also verify the content, because the file may have changed on disk since the
// last verification.
func (s *Swarm) Open(infoHash string) (*os.File, error) {
	if hash, err := infodict.ParseHash(infoHash); err == nil {
		if err := s.waitForRecheck(s.ctx, hash, false); err != nil {
			return nil, ErrClosed
		}
	}
	if !s.Has(infoHash) {
		return nil, fmt.Errorf("open payload %s: %w", infoHash, ErrNotComplete)
	}
	return s.store.OpenData(infoHash)
}

// Use records when a complete payload was last used. The record survives a
// restart.
func (s *Swarm) Use(infoHash string, at time.Time) error {
	if !s.Has(infoHash) {
		return fmt.Errorf("use payload %s: %w", infoHash, ErrNotComplete)
	}
	return s.store.MarkUsed(infoHash, at)
}

// LastUse returns when a payload was last used, or when it was stored if it was never used. It returns the zero time
// if the payload is not complete.
func (s *Swarm) LastUse(infoHash string) time.Time {
	if !s.Has(infoHash) {
		return time.Time{}
	}
	return s.store.LastUse(infoHash)
}

// Remove stops sharing a payload and deletes it. A running Fetch returns
// ErrClosed. Removing a payload that does not exist is not an error.
func (s *Swarm) Remove(infoHash string) error {
	hash, err := infodict.ParseHash(infoHash)
	if err != nil {
		return fmt.Errorf("remove: %w", err)
	}
	if err := s.waitForRecheck(s.ctx, hash, true); err != nil {
		return ErrClosed
	}
	s.ops.Lock()
	defer s.ops.Unlock()
	if s.ctx.Err() != nil {
		return ErrClosed
	}
	switch sh, d := s.find(hash); {
	case sh != nil:
		s.stopSharing(sh)
	case d != nil:
		s.dropDormant(hash)
	}
	return s.store.Remove(hash)
}

// reportBans logs each newly banned peer once, and passes the peer to Config.Banned. The BitTorrent library bans a
// peer whose blocks differ from the verified ones.
func (s *Swarm) reportBans() {
	for _, ip := range s.client.BadPeerIPs() {
		addr := net.JoinHostPort(ip, strconv.Itoa(peers.Port))
		if id, lasts := s.registry.MarkBanned(addr); lasts > 0 {
			s.log.Warn(telemetry.MessagePeerBanned, keyPeer, id, "for", lasts.String())
			if s.cfg.Banned != nil {
				s.cfg.Banned(id)
			}
		}
	}
}
