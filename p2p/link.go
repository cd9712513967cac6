package p2p

import (
	"context"
	"fmt"

	"github.com/anacrolix/torrent/metainfo"

	"redflag/p2p/infodict"
)

// ShareFrom shares a complete payload from the installed file at path, and deletes the store's own copy. The file
// must be on the same file system as Config.Dir, and the caller guarantees that it has the payload's content. The swarm
// never writes to the file, and stops sharing it if it changes.
func (s *Swarm) ShareFrom(infoHash, path string) error {
	hash, err := infodict.ParseHash(infoHash)
	if err != nil {
		return fmt.Errorf("share an installed file: %w", err)
	}
	if err := s.waitForRecheck(s.ctx, hash, false); err != nil {
		return ErrClosed
	}
	s.ops.Lock()
	defer s.ops.Unlock()
	if s.ctx.Err() != nil {
		return ErrClosed
	}
	sh := s.share(hash)
	if sh == nil {
		return fmt.Errorf("share %s: %w", path, ErrNotComplete)
	}
	return sh.payload.LinkTo(path)
}

// IsInstalled reports whether a payload is shared from an installed file, so that removing the payload frees no disk
// space.
func (s *Swarm) IsInstalled(infoHash string) bool {
	hash, err := infodict.ParseHash(infoHash)
	return err == nil && s.store.IsInstalled(hash)
}

// recheckIfLinked verifies a payload that is shared from an installed file, before that payload is fetched. A machine
// fetches such a payload again mostly because the file has changed, which the swarm may not have noticed yet. The download
// then begins with the pieces that are still correct.
func (s *Swarm) recheckIfLinked(ctx context.Context, h metainfo.Hash) error {
	if !s.store.HasLink(h) {
		return nil
	}
	if err := s.waitForRecheck(ctx, h, false); err != nil {
		return err
	}
	s.ops.Lock()
	defer s.ops.Unlock()
	sh := s.share(h)
	if s.ctx.Err() != nil || s.isRechecking(h) || (sh != nil && sh.waiters > 0) {
		return nil
	}
	check := s.newRecheck(h, nil)
	check.unlink = true
	check.known = sh == nil
	if sh != nil {
		check.announce = sh.announce
		s.stopSharing(sh)
	}
	s.recheckLater([]*recheck{check})
	return nil
}
