package p2p

import (
	"context"
	"fmt"
	"time"

	"github.com/anacrolix/torrent/metainfo"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/p2p/infodict"
)

// progressInterval is the time between two calls of a Fetch's progress function.
const progressInterval = 500 * time.Millisecond

// FetchSpec describes a payload to fetch. The lengths come from signed metadata, and the info dictionary that peers
// send must agree with them.
type FetchSpec struct {
	InfoHash    string // lower-case hex
	Length      int64  // bytes
	PieceLength int64  // bytes
	Announce    Announcer
	// Fallback serves the payload while the swarm is too slow; nil for none.
	Fallback *Fallback
}

// Fetch blocks until every piece is verified and on disk, and returns how many bytes came from each kind of sender.
// Afterwards the payload is seeded and announced until Remove or Close is called. progress, if not nil, is called
// twice a second and at the end, on the calling goroutine.
//
// When ctx ends, the download stops, and the next call continues from the pieces on disk. Concurrent calls for the
// same payload share one download, which uses the announcer of the first call. Errors are ErrDisk, ErrInfoMismatch,
// ErrInvalid, ErrClosed and those of ctx. Without peers or a tracker Fetch waits.
func (s *Swarm) Fetch(ctx context.Context, spec FetchSpec, progress func(api.Transfer)) (api.Transfer, error) {
	sh, err := s.beginFetch(ctx, spec)
	if err != nil {
		return api.Transfer{}, fmt.Errorf("fetch %s: %w", spec.InfoHash, err)
	}
	defer s.endFetch(sh)
	if progress == nil {
		progress = func(api.Transfer) {}
	}
	stop := sh.startFallback(ctx, spec.Fallback)
	err = sh.wait(ctx, progress)
	stop()
	got := sh.stats().Transfer
	progress(got)
	if err != nil {
		return got, fmt.Errorf("fetch %s: %w", spec.InfoHash, err)
	}
	telemetry.For(ctx, s.log).Info("payload fetched", keyInfoHash, sh.hex, "bytes", got.Total,
		"from_peers", got.FromPeers, "from_nodes", got.FromNodes, "from_fallback", got.FromFallback)
	return got, nil
}

// startFallback starts the HTTPS fallback f in a goroutine, unless f is nil. The payload must stay open until stop
// has returned.
func (sh *share) startFallback(ctx context.Context, f *Fallback) (stop func()) {
	if f == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		(&fallbackRun{sh: sh, fallback: f}).run(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

func (sh *share) wait(ctx context.Context, progress func(api.Transfer)) error {
	ticker := time.NewTicker(progressInterval)
	defer ticker.Stop()
	for {
		select {
		case <-sh.payload.Completed:
			return nil
		case <-sh.payload.Failed:
			return sh.payload.Err()
		case <-sh.falseInfo:
			sh.s.reopen(sh)
		case <-sh.dropped:
			return ErrClosed
		case <-sh.s.ctx.Done():
			return ErrClosed
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
			progress(sh.stats().Transfer)
		}
	}
}

// beginFetch opens a payload if necessary, and starts announcing the payload to the tracker. It counts the caller as
// a waiter for the download, until the caller calls endFetch.
func (s *Swarm) beginFetch(ctx context.Context, spec FetchSpec) (*share, error) {
	hash, err := infodict.ParseHash(spec.InfoHash)
	if err != nil {
		return nil, err
	}
	if err := infodict.Check(spec.Length, spec.PieceLength); err != nil {
		return nil, err
	}
	s.openIfDormant(hash)
	if err := s.recheckIfLinked(ctx, hash); err != nil {
		return nil, err
	}
	if err := s.waitForRecheck(ctx, hash, false); err != nil {
		return nil, err
	}
	s.ops.Lock()
	defer s.ops.Unlock()
	if s.ctx.Err() != nil {
		return nil, ErrClosed
	}
	sh, err := s.findOrOpenShare(hash, spec)
	if err != nil {
		return nil, err
	}
	sh.waiters++
	if sh.cancelAnnouncing == nil {
		s.startAnnouncing(ctx, sh, spec.Announce)
	}
	return sh, nil
}

func (s *Swarm) findOrOpenShare(hash metainfo.Hash, spec FetchSpec) (*share, error) {
	if sh := s.share(hash); sh != nil {
		if sh.payload.Length != spec.Length || sh.payload.PieceLength != spec.PieceLength {
			return nil, ErrInfoMismatch
		}
		return sh, nil
	}
	p, err := s.store.Prepare(hash, spec.Length, spec.PieceLength)
	if err != nil {
		return nil, err
	}
	return s.open(hash, p), nil
}

// endFetch stops counting the caller as a waiter for a download. When the last waiter leaves, an unfinished download
// is stopped.
func (s *Swarm) endFetch(sh *share) {
	s.ops.Lock()
	defer s.ops.Unlock()
	sh.waiters--
	if sh.waiters > 0 || s.ctx.Err() != nil || s.share(sh.hash) != sh {
		return
	}
	if !sh.payload.IsComplete() || sh.payload.Err() != nil {
		s.stopSharing(sh)
	}
}
