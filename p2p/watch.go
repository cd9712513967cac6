package p2p

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/anacrolix/torrent"

	"redflag/internal/backoff"
	"redflag/p2p/peers"
	"redflag/p2p/requests"
)

// whileFetching yields after each period, and for each value of early, while a payload is not complete, until ctx ends.
func (s *Swarm) whileFetching(ctx context.Context, period time.Duration, early <-chan struct{}) iter.Seq[time.Time] {
	return s.while(ctx, func(sh *share) bool { return !sh.payload.IsComplete() }, period, early)
}

// whileActive yields after each period while a payload is not complete or has a peer, until ctx ends.
func (s *Swarm) whileActive(ctx context.Context, period time.Duration) iter.Seq[time.Time] {
	return s.while(ctx, func(sh *share) bool { return !sh.payload.IsComplete() || len(sh.entrance.all()) > 0 }, period, nil)
}

// while runs a ticker only while a share is busy. Swarm.stirred must report whatever makes one busy.
func (s *Swarm) while(ctx context.Context, busy func(*share) bool, period time.Duration, early <-chan struct{}) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		ticker := time.NewTicker(period)
		defer ticker.Stop()
		for range backoff.Rounds(ctx, 0, &s.stirred) {
			for ticker.Reset(period); slices.ContainsFunc(s.all(), busy); {
				select {
				case <-ctx.Done():
					return
				case <-ticker.C:
				case <-early:
				}
				if !yield(time.Now()) {
					return
				}
			}
			ticker.Stop()
		}
	}
}

// watchStalls disconnects peers that accept requests and deliver nothing, dials lost nodes, and
// reports banned peers, until ctx ends.
func (s *Swarm) watchStalls(ctx context.Context) {
	for now := range s.whileActive(ctx, requests.StallInterval) {
		s.reportBans()
		for _, sh := range s.all() {
			if !sh.payload.IsComplete() {
				sh.disconnectStalled(requests.StallInterval)
				sh.reconnect(now)
			}
		}
	}
}

func (sh *share) disconnectStalled(passed time.Duration) {
	for _, addr := range sh.stalls.Tick(passed, time.Duration(sh.s.stallTimeout.Load())) {
		peer, known := sh.s.registry.Identity(addr)
		penalty := requests.StallPenalty
		if sh.behindLink(peer) {
			if sh.stalls.Delivers(addr, readTimeout) {
				continue
			}
			penalty = 0 // the site has no other source
		}
		sh.stalls.Forget(addr)
		if known {
			sh.s.log.Warn("peer disconnected: it accepts requests and delivers nothing", keyInfoHash, sh.hex, keyPeer, peer.ID)
			sh.disconnect(peer.ID, penalty)
		}
	}
}

// behindLink reports whether a peer is the node of a site. That neighbours are faster says nothing about it.
func (sh *share) behindLink(peer peers.Peer) bool { return peer.Node && sh.siteOnly.Load() }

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
