package p2p

import (
	"context"
	"slices"
	"time"

	"github.com/anacrolix/torrent"

	"redflag/internal/backoff"
	"redflag/p2p/requests"
)

// whileFetching yields after each period, and for each value of early, until ctx ends. While all payloads are
// complete it sleeps, and looks only every restInterval whether one has lost a piece.
func (s *Swarm) whileFetching(ctx context.Context, period time.Duration, early <-chan struct{}) func(yield func() bool) {
	return func(yield func() bool) {
		ticker := time.NewTicker(period)
		defer ticker.Stop()
		for {
			s.mu.Lock()
			opened := s.opened
			s.mu.Unlock()
			next := ticker.C
			if !slices.ContainsFunc(s.all(), func(sh *share) bool { return !sh.payload.IsComplete() }) {
				next = time.After(restInterval)
			}
			select {
			case <-ctx.Done():
				return
			case <-opened:
				continue
			case <-next:
			case <-early:
			}
			if !yield() {
				return
			}
		}
	}
}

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
