package p2p

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/anacrolix/torrent"

	"redflag/internal/base/backoff"
	"redflag/p2p/peers"
	"redflag/p2p/requests"
)

// whileFetching returns a sequence of ticks that runs only while a payload is incomplete. It ticks after each period
// and whenever a value arrives on the channel early, until ctx ends.
func (s *Swarm) whileFetching(ctx context.Context, period time.Duration, early <-chan struct{}) iter.Seq[time.Time] {
	return s.tickWhile(ctx, func(sh *share) bool { return !sh.payload.IsComplete() }, period, early)
}

// whileActive returns a sequence of ticks that runs only while a payload is incomplete or has a connected peer. It
// ticks after each period, until ctx ends.
func (s *Swarm) whileActive(ctx context.Context, period time.Duration) iter.Seq[time.Time] {
	return s.tickWhile(ctx, func(sh *share) bool { return !sh.payload.IsComplete() || len(sh.conns.all()) > 0 }, period, nil)
}

// tickWhile returns a sequence of ticks that runs only while busy is true for some payload, so that an idle process
// does not wake up. Any change that can make a payload busy must notify Swarm.changed.
func (s *Swarm) tickWhile(ctx context.Context, busy func(*share) bool, period time.Duration, early <-chan struct{}) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		ticker := time.NewTicker(period)
		defer ticker.Stop()
		for range backoff.Rounds(ctx, 0, &s.changed) {
			for ticker.Reset(period); slices.ContainsFunc(s.openShares(), busy); {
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
		for _, sh := range s.openShares() {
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
		if sh.isOnlySource(peer) {
			if sh.stalls.IsDelivering(addr, readTimeout) {
				continue
			}
			penalty = 0 // let the node reconnect at once, because the site has no other source
		}
		sh.stalls.Forget(addr)
		if known {
			sh.s.log.Warn("peer disconnected: it accepts requests and delivers nothing", keyInfoHash, sh.hex, keyPeer, peer.ID)
			sh.disconnect(peer.ID, penalty)
		}
	}
}

// isOnlySource reports whether the peer is a node, and the site's only source of the payload. Such a node must not be
// treated as stalled merely because the peers in the site deliver faster.
func (sh *share) isOnlySource(peer peers.Peer) bool { return peer.Node && sh.siteOnly.Load() }

// The callbacks below run with the BitTorrent library's lock held.

func (s *Swarm) onRequestSent(e torrent.PeerRequestEvent) {
	if sh := s.share(e.Peer.Torrent().InfoHash()); sh != nil {
		sh.requested[e.Index].Add(1)
		sh.stalls.Sent(e.Peer.RemoteAddr.String())
	}
}

func (s *Swarm) onRequestDeleted(e torrent.PeerRequestEvent) {
	if sh := s.share(e.Peer.Torrent().InfoHash()); sh != nil {
		sh.requested[e.Index].Add(-1)
		sh.stalls.Removed(e.Peer.RemoteAddr.String())
	}
}
