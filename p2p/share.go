package p2p

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/metainfo"

	"redflag/internal/base/telemetry"
	"redflag/p2p/infodict"
	"redflag/p2p/peers"
	"redflag/p2p/piecestore"
	"redflag/p2p/plan"
	"redflag/p2p/requests"
	"redflag/p2p/workaround"
)

// share is one payload that this machine fetches or seeds.
type share struct {
	s         *Swarm
	hash      metainfo.Hash
	hex       string
	payload   *piecestore.Payload
	ledger    *ledger
	infoSize  int           // size of the info dictionary, in bytes
	infoFrom  atomic.Value  // string: synthetic address of the peer that last sent a part of the info dictionary
	dropped   chan struct{} // closed when the share is dropped
	falseInfo chan struct{} // receives when a peer has sent a false info dictionary

	torrent atomic.Pointer[torrent.Torrent] // set soon after the share is visible

	conns    connSet
	redial   redial
	siteOnly atomic.Bool // exchange no pieces with agents of other sites

	sent     atomic.Int64  // bytes of blocks, to all peers
	sentNear atomic.Int64  // the part of sent that went to machines of the same site
	sentShow atomic.Int64  // on a node: the part of sent that went to agents to which all pieces were announced
	audience atomic.Int32  // an Audience
	started  []atomic.Bool // by piece: a block has arrived
	// requested counts, for each piece, the blocks that were requested and have not arrived yet.
	requested []atomic.Int32
	rejected  atomic.Bool // a peer has rejected a request, see wakeIdle
	window    requests.Window
	stalls    requests.Stalls
	guard     *workaround.Guard
	offersMu  sync.Mutex   // no other lock is taken while it is held
	offers    *plan.Offers // nil until an agent connects to a node

	earlier *Stats // statistics from before the payload was closed as idle; nil if it never was
	used    bool   // a peer has asked for the payload since the last closeIdle; guarded by Swarm.mu

	// The fields below are guarded by Swarm.ops.
	waiters          int           // number of running calls of Fetch
	announce         Announcer     // nil if the payload was never announced
	resumeAnnouncing func()        // announces again as before
	cancelAnnouncing func()        // nil if nothing is announced
	announcingDone   chan struct{} // closed when the announcing has ended
}

var _ piecestore.Watcher = (*share)(nil)

// open adds a payload to the BitTorrent library. The caller must hold Swarm.ops.
func (s *Swarm) open(h metainfo.Hash, p *piecestore.Payload) *share {
	sh := &share{
		s:         s,
		hash:      h,
		hex:       h.HexString(),
		payload:   p,
		ledger:    newLedger(s.cfg.Self),
		started:   make([]atomic.Bool, p.Pieces),
		requested: make([]atomic.Int32, p.Pieces),
		infoSize:  infodict.Size(p.Length, p.PieceLength),
		dropped:   make(chan struct{}),
		falseInfo: make(chan struct{}, 1),
		used:      true,
		conns:     connSet{stranger: make(chan struct{}, 1)},
	}
	if !s.cfg.Self.Node {
		sh.conns.division = plan.NewDivision(s.cfg.Self.ID, p.Pieces, p.Has)
	}
	sh.guard = workaround.NewGuard(p.Length, p.PieceLength, sh.infoSize)
	p.Watcher = sh
	if _, d := s.find(h); d != nil && p.IsComplete() {
		sh.earlier = &d.stats
	}
	s.mu.Lock()
	delete(s.dormant, h)
	s.shares[h] = sh // register the share before adding the torrent, because the library's callbacks look the share up
	s.mu.Unlock()
	s.changed.Notify()

	sh.addTorrent()
	return sh
}

// addTorrent adds the torrent to the BitTorrent library.
func (sh *share) addTorrent() {
	t, _ := sh.s.client.AddTorrentOpt(torrent.AddTorrentOpts{
		InfoHash:                 sh.hash,
		InfoBytes:                sh.payload.Info(),
		DisableInitialPieceCheck: true,
	})
	workaround.IgnoreWriteErrors(t)
	sh.torrent.Store(t)
}

// reopen removes the torrent from the BitTorrent library and adds it again. That is needed after a peer has sent a
// false info dictionary, because the library then accepts no other dictionary.
func (s *Swarm) reopen(sh *share) {
	s.ops.Lock()
	defer s.ops.Unlock()
	if s.ctx.Err() != nil || s.share(sh.hash) != sh {
		return
	}
	sh.stopAnnouncing()
	sh.torrent.Load().Drop()
	sh.addTorrent()
	sh.resumeAnnouncing()
}

// stopSharing stops sharing a payload and leaves it on disk. The caller must hold Swarm.ops.
func (s *Swarm) stopSharing(sh *share) {
	s.closeShare(sh)
	s.cfg.Dropped.Notify()
}

// closeShare removes a payload from the BitTorrent library and closes its file. The caller must hold Swarm.ops.
func (s *Swarm) closeShare(sh *share) {
	sh.stopAnnouncing()
	sh.torrent.Load().Drop()
	s.mu.Lock()
	delete(s.shares, sh.hash)
	s.mu.Unlock()
	s.store.Release(sh.hash)
	close(sh.dropped)
}

// Audience is the set of peers that may fetch a complete payload from this machine.
type Audience int32

// The audiences. A payload is announced only if its audience is everybody.
const (
	Everybody Audience = iota
	Neighbours
	Nobody
)

// String returns the name of the audience in logs.
func (a Audience) String() string { return [...]string{"everybody", "neighbours", "nobody"}[a] }

// mayUploadTo reports whether a peer is allowed to download the payload from this machine.
func (sh *share) mayUploadTo(to peers.Peer) bool {
	a := Audience(sh.audience.Load())
	return a == Everybody || (a == Neighbours && to.Near)
}

// Give sets which peers may download a complete payload from this machine, and reports whether this audience has
// changed. It disconnects the peers that are not in the audience. The payload stays on disk.
func (s *Swarm) Give(infoHash string, to Audience) (changed bool, err error) {
	hash, err := infodict.ParseHash(infoHash)
	if err != nil {
		return false, fmt.Errorf("give: %w", err)
	}
	s.ops.Lock()
	defer s.ops.Unlock()
	if s.ctx.Err() != nil {
		return false, ErrClosed
	}
	sh := s.share(hash)
	if sh == nil || !sh.payload.IsComplete() {
		return false, fmt.Errorf("give %s: %w", infoHash, ErrNotComplete)
	}
	changed = Audience(sh.audience.Swap(int32(to))) != to
	if to != Everybody {
		sh.stopAnnouncing() // stop even if the audience is unchanged, because a Fetch may have restarted the announces
	} else if changed && sh.resumeAnnouncing != nil && sh.cancelAnnouncing == nil {
		sh.resumeAnnouncing()
	}
	for _, c := range sh.conns.all() {
		if !sh.mayUploadTo(c.peer) {
			_ = c.Close()
		}
	}
	return changed, nil
}

// stopAnnouncing stops the payload's announces to the tracker, and waits until the announcing goroutine has ended.
// The caller must hold Swarm.ops.
func (sh *share) stopAnnouncing() {
	if sh.cancelAnnouncing != nil {
		sh.cancelAnnouncing()
		<-sh.announcingDone
		sh.cancelAnnouncing = nil
	}
}

// startAnnouncing starts a goroutine that announces the payload to the tracker. The goroutine uses the values of
// ctx, but runs until stopAnnouncing. The caller must hold Swarm.ops.
func (s *Swarm) startAnnouncing(ctx context.Context, sh *share, call Announcer) {
	sh.announce = call
	sh.resumeAnnouncing = func() { s.startAnnouncing(ctx, sh, call) }
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	sh.cancelAnnouncing = cancel
	finished := make(chan struct{})
	sh.announcingDone = finished
	s.work.Go(func() {
		defer close(finished)
		(&announceLoop{sh: sh, announce: call}).run(running)
	})
}

// PieceStarted implements piecestore.Watcher. With a single peer, it makes the BitTorrent library finish started
// pieces first, because partial pieces are lost in a crash. With more peers it does nothing, because a higher
// priority would make the library request the same blocks from several peers. It is called without the library's
// lock.
func (sh *share) PieceStarted(index int) {
	t := sh.torrent.Load()
	if t == nil || sh.started[index].Swap(true) || t.Stats().ActivePeers > 1 {
		return
	}
	t.Piece(index).SetPriority(torrent.PiecePriorityNext)
}

// PieceVerified implements piecestore.Watcher.
func (sh *share) PieceVerified(index int) {
	sh.ledger.pieceVerified(index)
	if d := sh.conns.division; d != nil {
		d.Has(index)
		sh.s.wakeDivisionLoop()
	}
}

// PieceCorrupt implements piecestore.Watcher. The BitTorrent library's lock is not held.
func (sh *share) PieceCorrupt(index int) {
	sh.s.changed.Notify() // wake the background loops, which sleep while all payloads are complete
	senders, suspect := sh.ledger.pieceCorrupt(index)
	if len(senders) == 0 {
		return
	}
	sh.s.log.Warn(telemetry.MessagePieceCorrupt, keyInfoHash, sh.hex, keyPiece, index, keyPeers, senders)
	if sh.s.cfg.Corrupt != nil {
		sh.s.cfg.Corrupt(sh.hex, index, senders)
	}
	if suspect != "" {
		sh.suspendPeer(suspect)
	}
}

// accessInterval is the time between two checks whether connected peers may still
// fetch.
const accessInterval = 2 * time.Second

func (s *Swarm) mayServe(peer peers.Peer, h metainfo.Hash) bool {
	return s.cfg.Serves == nil || s.cfg.Serves(s.ctx, peer, h.HexString())
}

// watchAccess closes the connections of peers that may no longer fetch from here,
// until ctx ends.
func (s *Swarm) watchAccess(ctx context.Context) {
	for range s.whileActive(ctx, accessInterval) {
		for _, sh := range s.openShares() {
			t := sh.torrent.Load()
			if t == nil {
				continue // the payload is still being opened
			}
			for _, c := range t.PeerConns() {
				if peer, ok := s.registry.Identity(c.RemoteAddr.String()); ok && !s.mayServe(peer, sh.hash) {
					_ = c.Close()
				}
			}
		}
	}
}

// suspendPeer disconnects a peer that is suspected of sending corrupt data, and refuses the peer for suspicionTime.
func (sh *share) suspendPeer(id string) {
	sh.s.log.Info("peer suspected of corrupt data, disconnected for a while", keyInfoHash, sh.hex, keyPeer, id)
	sh.disconnect(id, suspicionTime)
}

// disconnect closes the connections to a peer and refuses new connections with that peer for the duration d.
func (sh *share) disconnect(id string, d time.Duration) {
	sh.s.registry.Refuse(id, d)
	addr := sh.s.registry.Address(id).String()
	for _, c := range sh.torrent.Load().PeerConns() {
		if c.RemoteAddr.String() == addr {
			_ = c.Close()
		}
	}
}
