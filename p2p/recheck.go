package p2p

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/anacrolix/torrent/metainfo"

	"redflag/internal/backoff"
	"redflag/p2p/piecestore"
)

// changeInterval is the time between two looks whether payloads have changed on disk.
const changeInterval = time.Minute

// watchChanges looks for payloads that have changed on disk until ctx ends.
func (s *Swarm) watchChanges(ctx context.Context) {
	for range backoff.Every(ctx, changeInterval) {
		s.recheckChanged()
	}
}

// recheckChanged stops sharing complete payloads whose data has changed on disk, and verifies
// them again. Peers would ban this machine for the corrupt pieces, and nobody would repair them.
func (s *Swarm) recheckChanged() {
	if !s.ops.TryLock() { // Close holds it while it waits for the caller
		return
	}
	defer s.ops.Unlock()
	if s.ctx.Err() != nil {
		return
	}
	var changed []*recheck
	for _, sh := range s.all() {
		if sh.waiters == 0 && sh.payload.Changed() {
			s.log.Warn("payload has changed on disk", keyInfoHash, sh.hex)
			s.drop(sh)
			changed = append(changed, s.newRecheck(sh.hash, sh.announce))
		}
	}
	s.recheckLater(changed)
}

// recheck is the verification of one payload after a start, or after a change on disk.
type recheck struct {
	hash     metainfo.Hash
	announce Announcer       // nil for that of SeedAll
	ctx      context.Context //nolint:containedctx // of the check, which others may end
	cancel   context.CancelFunc
	done     chan struct{}
}

func (s *Swarm) newRecheck(h metainfo.Hash, announce Announcer) *recheck {
	ctx, cancel := context.WithCancel(s.ctx)
	return &recheck{hash: h, announce: announce, ctx: ctx, cancel: cancel, done: make(chan struct{})}
}

// recheckLater verifies payloads one after the other. It needs ops, except in New.
func (s *Swarm) recheckLater(queue []*recheck) {
	if len(queue) == 0 {
		return
	}
	s.mu.Lock()
	for _, c := range queue {
		s.rechecks[c.hash] = c
	}
	s.mu.Unlock()
	s.work.Go(func() {
		for _, c := range queue {
			s.recheck(c)
		}
	})
}

// recheck shares a doubtful payload if it proves to be complete, and announces it
// if SeedAll was called meanwhile.
func (s *Swarm) recheck(c *recheck) {
	defer close(c.done)
	defer c.cancel()
	log := s.log.With(keyInfoHash, c.hash.HexString())
	read, err := s.store.Recheck(c.ctx, c.hash)
	s.recheckedBytes.Add(read)

	s.ops.Lock()
	defer s.ops.Unlock()
	s.mu.Lock()
	delete(s.rechecks, c.hash)
	s.mu.Unlock()
	if c.ctx.Err() != nil {
		return
	}
	var p *piecestore.Payload
	if err == nil {
		p, err = s.store.Load(c.hash)
	}
	if err != nil {
		log.Warn("payload on disk is not complete", "read", read, "error", err)
		return
	}
	log.Info("payload verified again, because its stamp did not fit", "read", read)
	sh := s.open(c.hash, p)
	if c.announce == nil {
		c.announce = s.seedAll
	}
	if c.announce != nil {
		s.startAnnouncing(s.ctx, sh, c.announce)
	}
}

// waitForRecheck waits until a payload is not being verified any more. end
// cancels the verification, for callers that replace or remove the payload.
func (s *Swarm) waitForRecheck(ctx context.Context, h metainfo.Hash, end bool) error {
	s.mu.Lock()
	c := s.rechecks[h]
	s.mu.Unlock()
	if c == nil {
		return nil
	}
	if end {
		c.cancel()
	}
	select {
	case <-c.done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// cancelRechecks cancels all verifications and waits until they have ended.
func (s *Swarm) cancelRechecks() {
	s.ops.Lock() // whoever holds it may be adding one
	s.mu.Lock()
	open := slices.Collect(maps.Values(s.rechecks))
	s.mu.Unlock()
	s.ops.Unlock()
	for _, c := range open {
		c.cancel()
		<-c.done
	}
}

// Checked returns how many bytes this process has hashed because no stamp vouched
// for their payload at the start.
func (s *Swarm) Checked() int64 { return s.recheckedBytes.Load() }
