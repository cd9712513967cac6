package consensus

import (
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
)

// A quiet node is one that must not vote. No election and no lease depends on it, so it gets no
// heartbeats: Ticks show it that the leader lives, and its answers show the leader that it does.
const (
	// quietBeat is the longest time without a message to a quiet node.
	quietBeat = IdleTick + tickInterval
	// quietPatience is how late that message may be before the node forgets its leader.
	quietPatience = 10 * time.Second
)

func (c *Cluster) isOpen() bool {
	select {
	case <-c.opened:
		return true
	default:
		return false
	}
}

// isQuiet reports whether a node must not vote, and has no vote in Raft's newest configuration either.
func (c *Cluster) isQuiet(id string) bool {
	if !c.isOpen() {
		return false
	}
	if !slices.ContainsFunc(c.raft.GetConfiguration().Configuration().Servers, func(s raft.Server) bool {
		return string(s.ID) == id && s.Suffrage == raft.Nonvoter
	}) {
		return false
	}
	n, _ := c.State().Node(id)
	return n.NonVoter
}

// LeaderOverdue returns how late the leader's next message to this node is. It is 0 on the leader,
// and the largest Duration if no message has come since Open.
func (c *Cluster) LeaderOverdue() time.Duration {
	if c.IsLeader() {
		return 0
	}
	at := c.raft.LastContact()
	if at.IsZero() {
		return math.MaxInt64
	}
	return max(0, time.Since(at)-c.beat(c.cfg.NodeID))
}

// overdue returns how late a peer's next answer to this leader is, and what the leader knows of it.
func (c *Cluster) overdue(id string) (time.Duration, contact) {
	k := c.contacts.get(raft.ServerID(id), c.raft.CurrentTerm())
	if k.asked.IsZero() {
		return math.MaxInt64, k
	}
	return max(0, time.Since(k.asked)-c.beat(id)), k
}

// Vouches reports whether Raft's messages make it needless for this node to ask whether another one lives.
// The leader and each peer hear from each other. The others leave the question to the leader as long
// as they have one.
func (c *Cluster) Vouches(id string) bool {
	if c.IsLeader() {
		late, _ := c.overdue(id)
		return late < c.cfg.Timeout
	}
	_, leader := c.raft.LeaderWithID()
	return leader != "" && c.LeaderOverdue() < c.cfg.Timeout
}

// followQuietly suspends Raft's timeout while this node is quiet. Raft would forget the leader between
// two Ticks, and the node could forward no change. When the leader is silent for too long, the usual
// timeout returns, and Raft forgets the leader at once.
func (c *Cluster) followQuietly() {
	for round := range backoff.Rounds(c.ctx, c.cfg.Timeout/2, c.Changes()) {
		if self, _ := c.State().Node(c.cfg.NodeID); self.NonVoter {
			round.Again()
		}
		conf := c.raft.ReloadableConfig()
		suspend := c.isQuiet(c.cfg.NodeID) && (!c.HasLeader() || c.LeaderOverdue() < quietPatience)
		if suspend == (conf.HeartbeatTimeout > c.cfg.Timeout) {
			continue
		}
		conf.HeartbeatTimeout = c.cfg.Timeout
		if suspend {
			conf.HeartbeatTimeout += quietBeat + quietPatience
		}
		conf.ElectionTimeout = conf.HeartbeatTimeout
		if err := c.raft.ReloadConfig(conf); err != nil {
			c.cfg.Logger.Error("timeout of Raft not changed", telemetry.KeyError, err)
			round.Again()
		}
	}
}
