package p2p

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/anacrolix/torrent/metainfo"

	"redflag/p2p/infodict"
	"redflag/p2p/piecestore"
)

// changeInterval is the time between two checks for payloads that have changed on disk.
const changeInterval = time.Minute

// watchChanges checks for payloads that have changed on disk, at intervals and after each failed read, until ctx
// ends. It also closes idle payloads.
func (s *Swarm) watchChanges(ctx context.Context) {
	ticker := time.NewTicker(changeInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			s.closeIdle()
		case <-s.badRead:
		}
		s.recheckChanged()
	}
}

// readBlock fills b with a block for a peer. If the block has become corrupt on disk, readBlock returns an error and
// triggers a new verification of the payload.
func (sh *share) readBlock(b []byte, piece, offset int) error {
	if sh.s.cfg.Unchecked {
		return sh.payload.ReadBlock(b, piece, offset)
	}
	err := sh.payload.ReadChecked(b, piece, offset)
	if errors.Is(err, ErrDisk) {
		select {
		case sh.s.badRead <- struct{}{}:
		default:
		}
	}
	return err
}

// Read fills b with the bytes of a complete payload, starting at the offset at. It verifies the checksum of each
// block that it reads.
func (s *Swarm) Read(infoHash string, at int64, b []byte) error {
	hash, err := infodict.ParseHash(infoHash)
	if err != nil {
		return fmt.Errorf("read payload: %w", err)
	}
	s.openIfDormant(hash)
	sh := s.share(hash)
	complete := sh != nil && sh.payload.IsComplete()
	if !complete || at < 0 || at+int64(len(b)) > sh.payload.Length {
		return fmt.Errorf("read payload %s: %w", infoHash, ErrNotComplete)
	}
	p := sh.payload
	buf := make([]byte, infodict.BlockSize)
	for len(b) > 0 {
		start := at - at%infodict.BlockSize
		block := buf[:min(infodict.BlockSize, p.Length-start)]
		if err := sh.readBlock(block, int(start/p.PieceLength), int(start%p.PieceLength)); err != nil {
			return err
		}
		n := copy(b, block[at-start:])
		at = at + int64(n)
		b = b[n:]
	}
	return nil
}

// Damage describes a payload that was complete, but has become partly corrupt on disk. A Fetch of the payload
// downloads only the corrupt pieces.
type Damage struct {
	FetchSpec       // without Announce and Fallback
	Lost      int64 // bytes of the bad pieces
}

// reportDamage calls Config.Damaged for a payload that has failed its verification.
func (s *Swarm) reportDamage(h metainfo.Hash) {
	l, err := s.store.Layout(h)
	if err != nil || s.cfg.Damaged == nil {
		return
	}
	stored := s.store.Stored(h) // Stored counts a short last piece as a whole one
	lost := min(l.Length, int64(infodict.CountPieces(l.Length, l.PieceLength))*l.PieceLength-stored)
	s.cfg.Damaged(Damage{FetchSpec{InfoHash: h.HexString(), Length: l.Length, PieceLength: l.PieceLength}, lost})
}

// recheckChanged stops sharing complete payloads whose data has changed on disk, and verifies
// them again.
func (s *Swarm) recheckChanged() {
	if !s.ops.TryLock() { // Swarm.Close holds ops while it waits for this goroutine, so blocking would deadlock
		return
	}
	defer s.ops.Unlock()
	if s.ctx.Err() != nil {
		return
	}
	var changed []*recheck
	open, closed := s.openAndDormant()
	for h, d := range closed {
		if s.store.Changed(h, d.stamp) {
			s.log.Warn("payload has changed on disk", keyInfoHash, h.HexString())
			s.dropDormant(h)
			changed = append(changed, s.newRecheck(h, nil))
		}
	}
	for _, sh := range open {
		if sh.waiters == 0 && sh.payload.Changed() {
			s.log.Warn("payload has changed on disk", keyInfoHash, sh.hex)
			s.stopSharing(sh)
			changed = append(changed, s.newRecheck(sh.hash, sh.announce))
		}
	}
	s.recheckLater(changed)
}

// recheck is the verification of one payload after a start, or after a change on disk.
type recheck struct {
	hash     metainfo.Hash
	announce Announcer       // if nil, the announcer of SeedAll is used
	ctx      context.Context //nolint:containedctx // lets other goroutines cancel the check
	unlink   bool            // if the payload is a linked file that has changed, its correct pieces are copied
	known    bool            // the payload was not complete before, so its damage has been reported
	cancel   context.CancelFunc
	done     chan struct{}
}

func (s *Swarm) newRecheck(h metainfo.Hash, announce Announcer) *recheck {
	ctx, cancel := context.WithCancel(s.ctx)
	return &recheck{hash: h, announce: announce, ctx: ctx, cancel: cancel, done: make(chan struct{})}
}

// recheckLater starts a goroutine that verifies the payloads one after the other. The caller must hold Swarm.ops,
// except in New.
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

// recheck hashes a payload that may have changed on disk. If all pieces are correct, it shares and announces the
// payload again.
func (s *Swarm) recheck(c *recheck) {
	defer close(c.done)
	defer c.cancel()
	log := s.log.With(keyInfoHash, c.hash.HexString())
	read, err := s.store.Recheck(c.ctx, c.hash)
	s.recheckedBytes.Add(read)
	if err != nil && c.unlink {
		if err := s.store.Unlink(c.ctx, c.hash); err != nil {
			log.Warn("correct pieces of the installed file not copied", "error", err)
		}
	}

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
	if errors.Is(err, piecestore.ErrEdited) {
		log.Warn("installed file has been changed, and is no longer shared", "error", err)
		return
	}
	if err != nil {
		log.Warn("payload on disk is not complete", "read", read, "error", err)
		if errors.Is(err, piecestore.ErrNotComplete) && !c.known {
			s.reportDamage(c.hash)
		}
		return
	}
	log.Info("payload verified again", "read", read)
	if c.announce == nil {
		c.announce = s.seedAll
	}
	s.addComplete(c.hash, p, c.announce)
}

// isRechecking reports whether a verification of the payload is queued or running.
func (s *Swarm) isRechecking(h metainfo.Hash) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rechecks[h] != nil
}

// waitForRecheck waits until a running verification of the payload has ended. If end is true, it cancels the
// verification first. Callers set end when they are about to replace or remove the payload.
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
	s.ops.Lock() // wait for a goroutine that may be adding a verification
	s.mu.Lock()
	open := slices.Collect(maps.Values(s.rechecks))
	s.mu.Unlock()
	s.ops.Unlock()
	for _, c := range open {
		c.cancel()
		<-c.done
	}
}

// RecheckedBytes returns how many bytes this process has hashed to verify stored payloads whose files may have
// changed.
func (s *Swarm) RecheckedBytes() int64 { return s.recheckedBytes.Load() }
