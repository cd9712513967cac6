package p2p

import (
	"context"
	"time"

	"github.com/anacrolix/torrent"

	"redflag/internal/backoff"
	"redflag/p2p/requests"
)

// watchStalls disconnects peers that accept requests and deliver nothing, and
// reports banned peers, until ctx ends.
func (s *Swarm) watchStalls(ctx context.Context) {
	for range backoff.Every(ctx, requests.StallInterval) {
		s.reportBans()
		for _, sh := range s.all() {
			if !sh.payload.IsComplete() {
				sh.disconnectStalled(requests.StallInterval)
			}
		}
	}
}

func (sh *share) disconnectStalled(passed time.Duration) {
	for _, addr := range sh.stalls.Tick(passed, time.Duration(sh.s.stallTimeout.Load())) {
		sh.stalls.Forget(addr)
		if peer, ok := sh.s.registry.Identity(addr); ok {
			sh.s.log.Warn("peer disconnected: it accepts requests and delivers nothing", keyInfoHash, sh.hex, keyPeer, peer.ID)
			sh.disconnect(peer.ID, requests.StallPenalty)
		}
	}
}

// The callbacks below run with the library's lock held.

func (s *Swarm) onSent(e torrent.PeerRequestEvent) {
	if sh := s.share(e.Peer.Torrent().InfoHash()); sh != nil {
		sh.requested[e.Index].Add(1)
		sh.stalls.Sent(e.Peer.RemoteAddr.String())
	}
}

func (s *Swarm) onDeleted(e torrent.PeerRequestEvent) {
	if sh := s.share(e.Peer.Torrent().InfoHash()); sh != nil {
		sh.requested[e.Index].Add(-1)
		sh.stalls.Removed(e.Peer.RemoteAddr.String())
	}
}
