package p2p

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/metainfo"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/p2p/infodict"
	"redflag/p2p/workaround"
)

// Source is an HTTPS server with payloads: a node. What it returns is verified
// like data from peers.
type Source interface {
	// Info returns the info dictionary of a payload, of at most limit bytes.
	Info(ctx context.Context, infoHash string, limit int64) ([]byte, error)
	// Range fills b with the bytes of the payload from offset at.
	Range(ctx context.Context, infoHash string, at int64, b []byte) error
}

// Fallback lets a Fetch download pieces over HTTPS from a Source while BitTorrent is too slow. The peers stay
// connected, and the Source is no longer used once they are fast enough.
type Fallback struct {
	Source Source
	// Limits returns the lowest acceptable BitTorrent rate, and how long the rate may stay below it. A patience of
	// zero turns the fallback off. Limits is called repeatedly, because settings change.
	Limits func() (patience time.Duration, least api.Rate)
}

const (
	// fallbackInterval is the time between two checks of the swarm's rate.
	fallbackInterval = 500 * time.Millisecond
	// rangeSize is the size of one request to a Source, in bytes.
	rangeSize = 1 << 20
	// After a failure the Source is called again after minSourceRetry, and the
	// delay doubles up to maxSourceRetry.
	minSourceRetry = time.Second
	maxSourceRetry = 30 * time.Second
	// verifyTimeout limits the hashing of a piece.
	verifyTimeout = 10 * time.Second
	storeInterval = 2 * time.Millisecond
)

// fallbackRun is the state of the HTTPS fallback during one call of Fetch.
type fallbackRun struct {
	sh         *share
	fallback   *Fallback
	throughput throughput
	active     bool // the source is in use
	failures   int
}

// run fetches pieces from the HTTPS source whenever BitTorrent is too slow, until the payload is complete or ctx
// ends.
func (g *fallbackRun) run(ctx context.Context) {
	for ctx.Err() == nil && !g.sh.payload.IsComplete() {
		patience, least := g.fallback.Limits()
		if g.sh.isNodeDelivering(patience) {
			g.throughput = throughput{}
		}
		slow := patience > 0 && g.throughput.isBelow(time.Now(), g.sh.receivedBytes(), patience, least)
		g.logChange(ctx, slow)
		if !slow {
			backoff.Sleep(ctx, fallbackInterval)
			continue
		}
		if err := g.fetchPiece(ctx); err != nil && ctx.Err() == nil {
			delay := min(minSourceRetry<<min(g.failures, 10), maxSourceRetry)
			g.failures++
			telemetry.For(ctx, g.sh.s.log).Warn("fetching a piece from a node failed", keyInfoHash, g.sh.hex, telemetry.KeyError, err)
			backoff.Sleep(ctx, jitter(delay))
			continue
		}
		g.failures = 0
	}
}

// isNodeDelivering reports whether this download has outstanding requests to a node that has answered a request
// within the time patience. In that case the link itself is slow, and an HTTPS connection to the node would only
// fetch pieces twice.
func (sh *share) isNodeDelivering(patience time.Duration) bool {
	return slices.ContainsFunc(sh.conns.all(), func(c *conn) bool { return c.peer.Node && sh.stalls.IsDelivering(c.key, patience) })
}

// logChange logs when the download starts to use the HTTPS source, and when BitTorrent is fast enough again.
func (g *fallbackRun) logChange(ctx context.Context, slow bool) {
	if slow == g.active {
		return
	}
	g.active = slow
	log := telemetry.For(ctx, g.sh.s.log).With(keyInfoHash, g.sh.hex, "done", g.sh.payload.Done())
	if slow {
		log.Info("swarm too slow, fetching from a node as well")
	} else {
		log.Info("swarm fast enough again")
	}
}

// fetchPiece fetches one missing piece from the HTTPS source. If the torrent has no info dictionary yet, it fetches
// the dictionary instead.
func (g *fallbackRun) fetchPiece(ctx context.Context) error {
	t := g.sh.torrent.Load()
	if !workaround.HasInfo(t) {
		return g.fetchInfo(ctx, t)
	}
	i := g.sh.pickMissing(t)
	if d := g.sh.conns.division; d != nil && d.Active() {
		i = d.Take(g)
		defer d.Remove(g)
		g.sh.s.wakeDivisionLoop()
	}
	if i < 0 {
		// No piece is free to fetch now, for example because the last pieces are being verified.
		backoff.Sleep(ctx, fallbackInterval)
		return nil
	}
	p := g.sh.payload
	b := make([]byte, p.PieceSize(i))
	for at := 0; at < len(b); at += rangeSize {
		part := b[at:min(at+rangeSize, len(b))]
		if err := g.fallback.Source.Range(ctx, g.sh.hex, int64(i)*p.PieceLength+int64(at), part); err != nil {
			return err
		}
	}
	l, err := infodict.Parse(p.Info())
	if err != nil {
		return err
	}
	if !l.Matches(i, b) {
		g.sh.ledger.addCorruptFallback(int64(len(b)))
		return fmt.Errorf("piece %d: %w", i, errBadPiece)
	}
	return g.sh.storePiece(ctx, i, b)
}

// fetchInfo fetches the info dictionary if no peer has sent it.
func (g *fallbackRun) fetchInfo(ctx context.Context, t *torrent.Torrent) error {
	b, err := g.fallback.Source.Info(ctx, g.sh.hex, int64(g.sh.infoSize))
	if err != nil {
		return err
	}
	if metainfo.HashBytes(b) != g.sh.hash {
		return infodict.ErrWrongHash
	}
	if _, err := infodict.Parse(b); err != nil { // the hash may come from an untrusted node, and the library's decoder has no size limits
		return err
	}
	g.sh.s.ops.Lock()
	defer g.sh.s.ops.Unlock()
	if g.sh.torrent.Load() != t || g.sh.s.share(g.sh.hash) != g.sh {
		return nil
	}
	return t.SetInfoBytes(b)
}

// pickMissing returns a random missing piece, or -1 if there is none to fetch. It prefers a piece of which no block
// has arrived. The choice is random so that agents can exchange pieces once they reach each other again.
func (sh *share) pickMissing(t *torrent.Torrent) int {
	begun := -1
	n := sh.payload.Pieces
	start := rand.IntN(n)
	for k := range n {
		i := (start + k) % n
		if sh.payload.Has(i) {
			continue
		}
		state := t.PieceState(i)
		if !state.Partial && !state.Checking && !state.QueuedForHash {
			return i
		}
		if state.Partial {
			begun = i
		}
	}
	return begun
}

// storePiece writes a piece and has the BitTorrent library verify it, so that the library announces the piece to
// peers. storePiece holds Swarm.ops, so that the torrent cannot be dropped meanwhile.
func (sh *share) storePiece(ctx context.Context, i int, b []byte) error {
	sh.s.ops.Lock()
	defer sh.s.ops.Unlock()
	if sh.s.ctx.Err() != nil || sh.s.share(sh.hash) != sh || sh.payload.Has(i) {
		return nil
	}
	if err := sh.payload.WritePiece(i, b); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	sh.ledger.receivedFallback(i, int64(len(b)))
	if err := workaround.VerifyPiece(ctx, sh.torrent.Load(), i); err != nil {
		return err
	}
	// Wait, because the library reports the result before it marks the piece as complete.
	for !sh.payload.Has(i) && sh.payload.Err() == nil && ctx.Err() == nil {
		backoff.Sleep(ctx, storeInterval)
	}
	return ctx.Err()
}

// receivedBytes returns how many payload bytes peers have sent, verified or not.
func (sh *share) receivedBytes() int64 {
	stats := sh.torrent.Load().Stats()
	return stats.BytesReadData.Int64()
}

// errBadPiece means that a Source sent a piece with a wrong hash.
var errBadPiece = errors.New("the node sent a piece with a wrong hash")

// throughput is the recent history of a download.
type throughput struct{ samples []sample }

type sample struct {
	at    time.Time
	bytes int64
}

// isBelow records the total number of bytes received so far, and reports whether the average rate during the last
// period of length patience was lower than least.
func (p *throughput) isBelow(now time.Time, bytes int64, patience time.Duration, least api.Rate) bool {
	if n := len(p.samples); n == 0 || now.Sub(p.samples[n-1].at) >= fallbackInterval/2 {
		p.samples = append(p.samples, sample{now, bytes})
	}
	for len(p.samples) > 1 && now.Sub(p.samples[1].at) >= patience {
		p.samples = p.samples[1:]
	}
	first := p.samples[0]
	elapsed := now.Sub(first.at)
	return elapsed >= patience && float64(bytes-first.bytes) < least.BytesPerSecond()*elapsed.Seconds()
}
