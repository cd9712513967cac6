package p2p

import (
	"maps"
	"slices"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/metainfo"

	"redflag/internal/base/telemetry"
	"redflag/p2p/piecestore"
)

// A node stores every published version, but only a few of them are still downloaded. With Config.CloseIdle the
// others are closed ("dormant"): they have no torrent, goroutine or open file. A payload moves between Swarm.shares
// and Swarm.dormant under one lock, so it is always in one of them.

// dormant is what a swarm remembers of a complete payload that is closed. It never changes.
type dormant struct {
	stamp piecestore.Stamp
	stats Stats
}

// find looks up a payload by its info hash. It returns the share if the payload is open, the dormant record if it is
// closed, and two nils if it is unknown.
func (s *Swarm) find(h metainfo.Hash) (*share, *dormant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shares[h], s.dormant[h]
}

// openAndDormant returns all open payloads, and all payloads that were closed for being idle (dormant).
func (s *Swarm) openAndDormant() ([]*share, map[metainfo.Hash]*dormant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.shares)), maps.Clone(s.dormant)
}

// addComplete makes a complete payload available to peers, and announces the payload to the tracker unless announce
// is nil. With Config.CloseIdle the payload is not announced, and stays closed until a peer asks for it. The caller
// must hold Swarm.ops.
func (s *Swarm) addComplete(h metainfo.Hash, p *piecestore.Payload, announce Announcer) {
	if !s.cfg.CloseIdle {
		sh := s.open(h, p)
		if announce != nil {
			s.startAnnouncing(s.ctx, sh, announce)
		}
		return
	}
	d := &dormant{stamp: p.Stamp()}
	d.stats.Total = p.Length
	d.stats.Done = p.Length
	s.store.Release(h)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dormant[h] = d
}

// openIfDormant reopens a payload that was closed for being idle, and keeps it open for at least changeInterval.
// Callbacks of the BitTorrent library must not call this function.
func (s *Swarm) openIfDormant(h metainfo.Hash) {
	if !s.cfg.CloseIdle {
		return
	}
	s.markUsed(h)
	sh, d := s.find(h)
	opening := sh != nil && sh.torrent.Load() == nil
	if d == nil && !opening {
		return
	}
	s.ops.Lock()
	defer s.ops.Unlock()
	if _, d := s.find(h); d == nil || s.ctx.Err() != nil {
		return
	}
	p, err := s.store.Load(h)
	if err != nil {
		s.log.Warn("payload cannot be opened, and is verified again", keyInfoHash, h.HexString(), telemetry.KeyError, err)
		s.dropDormant(h)
		s.recheckLater([]*recheck{s.newRecheck(h, nil)})
		return
	}
	s.open(h, p)
}

func (s *Swarm) markUsed(h metainfo.Hash) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sh := s.shares[h]; sh != nil {
		sh.used = true
	}
}

// dropDormant forgets a payload that was closed for being idle (dormant). The payload's data stays on disk. The
// caller must hold Swarm.ops.
func (s *Swarm) dropDormant(h metainfo.Hash) {
	s.mu.Lock()
	delete(s.dormant, h)
	s.mu.Unlock()
	s.cfg.Dropped.Notify()
}

// closeIdle closes the complete payloads that no peer has used since the last call.
func (s *Swarm) closeIdle() {
	if !s.cfg.CloseIdle {
		return
	}
	if !s.ops.TryLock() { // Swarm.Close holds ops while it waits for this goroutine, so blocking would deadlock
		return
	}
	defer s.ops.Unlock()
	for _, sh := range s.openShares() {
		if !sh.isBusy() {
			s.closeUnlessUsed(sh)
		}
	}
}

// isBusy reports whether this machine or a connected peer is still downloading the payload, or the payload has
// failed and must be verified. The caller must hold Swarm.ops.
func (sh *share) isBusy() bool {
	if sh.waiters > 0 || !sh.payload.IsComplete() || sh.payload.Err() != nil {
		return true
	}
	return slices.ContainsFunc(sh.torrent.Load().PeerConns(), func(c *torrent.PeerConn) bool {
		return c.Stats().RemotePieceCount < sh.payload.Pieces
	})
}

// closeUnlessUsed closes a payload if it was not used since the last call. Otherwise it only resets the used flag.
// The caller must hold Swarm.ops.
func (s *Swarm) closeUnlessUsed(sh *share) {
	d := &dormant{stamp: sh.payload.Stamp(), stats: sh.stats()}
	d.stats.Peers = 0
	s.mu.Lock()
	if sh.used {
		sh.used = false
		s.mu.Unlock()
		return
	}
	delete(s.shares, sh.hash)
	s.dormant[sh.hash] = d
	s.mu.Unlock()
	s.closeShare(sh)
}
