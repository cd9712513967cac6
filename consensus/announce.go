package consensus

import (
	"crypto/sha256"
	"fmt"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
)

// announcePause is the delay between two attempts to announce. After refusals it grows to longestAnnouncePause.
const (
	announcePause        = time.Second
	longestAnnouncePause = 10 * time.Minute
)

// announce tells the cluster the newest entry level that this node knows, as soon
// as the node belongs to a cluster. If the cluster already uses newer entries, it
// refuses, and the node stops before it has to apply one.
func (c *Cluster) announce() {
	if c.cfg.Sign == nil {
		return
	}
	c.awaitEnrolment()
	c.prepareDowngrade()
	c.dropLogPrefix()
	refused := backoff.Backoff{Base: announcePause, Limit: longestAnnouncePause}
	for c.ctx.Err() == nil {
		if c.State().LevelOfNode(c.cfg.NodeID) == c.cfg.Level {
			return
		}
		entry := state.Announce{NodeID: c.cfg.NodeID, Level: c.cfg.Level}
		entry.PublicKey, entry.Signature = c.cfg.Sign(state.LevelClaim(entry.NodeID, entry.Level))
		result, err := c.Propose(c.ctx, state.TypeAnnounce, entry)
		switch {
		case err != nil:
			backoff.Sleep(c.ctx, announcePause)
		case api.CodeOf(result.Err()) == api.CodeConflict:
			c.fsm.stop(fmt.Errorf("announce version: %w", result.Err()))
			return
		case result.Err() != nil:
			c.cfg.Logger.Error("the cluster has refused the level of this node", "level", c.cfg.Level, telemetry.KeyError, result.Err())
			backoff.Sleep(c.ctx, refused.Next()) // the next leader may accept it
		default:
			return
		}
	}
}

// awaitEnrolment waits until this node's key is in the replicated state, because the key is needed to verify
// the node's announcement. The first node starts before its key is committed.
func (c *Cluster) awaitEnrolment() {
	public, _ := c.cfg.Sign(state.LevelClaim(c.cfg.NodeID, c.cfg.Level))
	keyID := fmt.Sprintf("%x", sha256.Sum256(public))
	for c.ctx.Err() == nil {
		changed := c.Changed()
		if n, _ := c.State().Node(c.cfg.NodeID); n.KeyID == keyID { // a removed node may have had the same ID
			return
		}
		select {
		case <-changed:
		case <-c.ctx.Done():
		}
	}
}
