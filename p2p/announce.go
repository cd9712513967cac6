package p2p

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"time"

	"github.com/anacrolix/torrent"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/p2p/peers"
	"redflag/p2p/plan"
	"redflag/p2p/workaround"
)

// Announcer announces this machine to the tracker of a swarm, and returns the tracker's list of peers. left is how
// many bytes of the payload this machine still lacks.
type Announcer func(ctx context.Context, infoHash string, left int64) (api.AnnounceResponse, error)

const (
	// After a failed announce the next one follows after minAnnounceRetry, and
	// the delay doubles up to maxAnnounceRetry.
	minAnnounceRetry = 500 * time.Millisecond
	maxAnnounceRetry = 15 * time.Second
	// maxAnnounced limits the peers that are taken from one answer.
	maxAnnounced = 200
	// neighbourWait is how long a download waits for its neighbours if one is in the swarm.
	// searchWait is how long it waits for a neighbour that only might have the payload.
	neighbourWait = 3 * time.Second
	searchWait    = 500 * time.Millisecond
)

// announceLoop announces one payload to the tracker at intervals. It adds the peers from each answer to the torrent,
// and sets the priorities of the pieces.
type announceLoop struct {
	sh       *share
	announce Announcer

	failures    int
	rank, size  int // from the tracker's last answer; the piece priorities are computed from them
	prioritized bool
	pause       announcePause
	uploads     lastUploads
}

// run announces until ctx ends.
func (a *announceLoop) run(ctx context.Context) {
	t := a.sh.torrent.Load()
	complete := a.sh.payload.Completed
	gotInfo := t.GotInfo()
	fetched := false // the last announce said that pieces were missing
	for ctx.Err() == nil {
		left := a.sh.payload.Length - a.sh.payload.Done()
		if left == 0 && !a.sh.s.cfg.Self.Node {
			a.uploads = a.sh.closeUnused(a.uploads)
		}
		if left == 0 && !fetched {
			a.waitWhileListed(ctx)
			if ctx.Err() != nil {
				return
			}
		}
		fetched = left > 0
		timer := time.NewTimer(a.announceOnce(ctx, left))
		if left == 0 {
			complete = nil // this announce has told the tracker that the payload is complete
		}
		select {
		case <-timer.C:
		case <-complete:
		case <-a.sh.conns.stranger:
			a.pause = announcePause{}
		case <-gotInfo:
			gotInfo = nil
			a.setPiecePriorities(t)
			select {
			case <-timer.C:
			case <-complete:
			case <-ctx.Done():
			}
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// waitWhileListed blocks while a complete payload needs no announces, because the tracker lists this machine anyway.
// It also returns when a peer connects. An announce is then needed to learn whether that peer is in the same site,
// and so shares the site's rate limits.
func (a *announceLoop) waitWhileListed(ctx context.Context) {
	sh := a.sh
	s := a.sh.s
	for range backoff.Rounds(ctx, 0, &s.changed) {
		hasPeers := sh.conns.visited.Load() || len(sh.conns.all()) > 0
		if !s.cfg.Listed || hasPeers || !sh.payload.IsComplete() {
			return
		}
	}
}

// announceOnce announces the payload to the tracker, unless announces are paused, and returns the time until the next
// announce.
func (a *announceLoop) announceOnce(ctx context.Context, left int64) time.Duration {
	asked := time.Now()
	conns := a.sh.conns.all()
	if left > 0 && a.pause.isActive(conns, asked) {
		return time.Second
	}
	a.pause = announcePause{}
	a.sh.conns.visited.Store(false) // this announce covers the peers that have connected so far
	resp, err := a.announce(ctx, a.sh.hex, left)
	if err != nil {
		if ctx.Err() == nil {
			telemetry.For(ctx, a.sh.s.log).Warn("announce failed", keyInfoHash, a.sh.hex, telemetry.KeyError, err)
		}
		delay := min(minAnnounceRetry<<min(a.failures, 10), maxAnnounceRetry)
		a.failures++
		return jitter(delay)
	}
	a.failures = 0
	a.pause = a.sh.pauseAfter(resp, conns, asked)
	t := a.sh.torrent.Load()
	found := a.recordPeers(resp)
	a.sh.setSiteOnly(resp.SiteOnly, asked)
	if left > 0 {
		t.AddPeers(found)
		if a.rank != resp.Rank || a.size != resp.Size {
			a.prioritized = false
		}
		a.rank = resp.Rank
		a.size = resp.Size
		a.setPiecePriorities(t)
	}
	return jitter(plan.NextAnnounce(time.Duration(resp.Interval), left > 0, t.Stats().ActivePeers))
}

// recordPeers stores the peers of a tracker's answer in the registry, and returns them in the form that the
// BitTorrent library needs.
func (a *announceLoop) recordPeers(resp api.AnnounceResponse) []torrent.PeerInfo {
	listed := resp.Peers
	wait := searchWait
	if resp.SiteOnly {
		wait = neighbourWait
	}
	found := make([]torrent.PeerInfo, 0, min(len(listed), maxAnnounced))
	var nodes []torrent.PeerInfo
	var near []string
	for _, p := range listed[:min(len(listed), maxAnnounced)] {
		if p.ID == "" || p.Addr == "" || p.ID == a.sh.s.cfg.Self.ID {
			continue
		}
		a.sh.s.registry.AddListed(p)
		if p.SameSite && a.sh.s.registry.Banned(p.ID) {
			a.sh.ledger.addBanned(p.ID)
		}
		if a.sh.conns.division != nil && p.SameSite {
			near = append(near, p.ID)
			a.sh.closeMisclassifiedConns(p.ID)
		}
		found = append(found, torrent.PeerInfo{
			Id:     peers.ClientID(p.ID),
			Addr:   a.sh.s.registry.Address(p.ID),
			Source: torrent.PeerSourceTracker,
		})
		if p.Node {
			nodes = append(nodes, found[len(found)-1])
		}
	}
	if len(near) > 0 {
		a.sh.conns.division.Expect(wait, near...)
	}
	if len(nodes) > 0 {
		a.sh.redial.setNodes(nodes, time.Now())
	}
	return found
}

// setPiecePriorities marks all pieces as wanted, and gives a high priority to a subset that depends on this agent's
// rank in the swarm. Otherwise all agents would fetch the same pieces first, and have nothing to exchange.
func (a *announceLoop) setPiecePriorities(t *torrent.Torrent) {
	if !workaround.HasInfo(t) || a.prioritized {
		return
	}
	for i := range t.NumPieces() {
		priority := torrent.PiecePriorityNormal
		if plan.InSlice(i, a.rank, a.size) {
			priority = torrent.PiecePriorityHigh
		}
		t.Piece(i).SetPriority(priority)
	}
	a.prioritized = true
}

// jitter changes d randomly by up to a tenth, so that machines that started together do not keep acting at the same
// moment.
func jitter(d time.Duration) time.Duration {
	var b [2]byte
	_, _ = rand.Read(b[:]) // rand.Read never returns an error
	return d*9/10 + d/5*time.Duration(binary.BigEndian.Uint16(b[:]))/(1<<16)
}
