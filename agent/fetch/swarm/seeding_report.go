package swarm

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"redflag/api"
)

// Seeding returns what a poll says in place of announces, or nil if this machine does not listen for peers.
func (s *Swarm) Seeding(ctx context.Context) *api.Seeding {
	s.mu.Lock()
	sw, at := s.opened, s.listens
	s.mu.Unlock()
	if sw == nil {
		return nil
	}
	out := &api.Seeding{Port: at.Port, Local: s.addresses.get(ctx, at.IP, s.cfg.Nodes.Nodes.Ranked()), Metered: s.cfg.Metered()}
	hashes := sw.Offered()
	slices.Sort(hashes)
	if len(hashes) > api.MaxSeeded { // neighbours find the others by asking this machine
		hashes = hashes[:api.MaxSeeded]
	}
	if len(hashes) > 0 {
		out.InfoHashes, _ = hex.DecodeString(strings.Join(hashes, "")) // the swarm has encoded them
		sum := sha256.Sum256(out.InfoHashes)
		out.Digest = hex.EncodeToString(sum[:8])
	}
	return out
}

// Polled records that a node has answered a poll.
func (s *Swarm) Polled() {
	s.sample.confirm()
	s.changed.Notify()
}
