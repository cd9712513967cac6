package consensus

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"redflag/consensus/state"
)

// Server is a member of the Raft cluster.
type Server struct {
	ID   string
	Addr string
}

// Status is this node's view of the Raft cluster.
type Status struct {
	State        string // Follower, Candidate, Leader or Shutdown
	Term         uint64
	LeaderID     string        // empty if there is no known leader
	LastIndex    uint64        // of this node's log
	CommitIndex  uint64        // highest index that this node knows to be committed
	AppliedIndex uint64        // of the state; it does not count Raft's own entries
	SlowestApply time.Duration // longest time that applying one entry blocked readers, since Open
	Voters       []Server
	NonVoters    []Server // replicate the state but do not vote, or not yet
}

// Servers returns all members, voters first.
func (s Status) Servers() []Server { return slices.Concat(s.Voters, s.NonVoters) }

// Status returns the current status.
func (c *Cluster) Status() Status {
	_, id := c.raft.LeaderWithID()
	s := Status{
		State:        c.raft.State().String(),
		Term:         c.raft.CurrentTerm(),
		LeaderID:     string(id),
		LastIndex:    c.raft.LastIndex(),
		CommitIndex:  c.raft.CommitIndex(),
		AppliedIndex: c.State().Applied(),
		SlowestApply: c.fsm.slowestApply(),
	}
	f := c.raft.GetConfiguration()
	if f.Error() != nil {
		return s // does not happen in this version of the library
	}
	for _, m := range f.Configuration().Servers {
		server := Server{ID: string(m.ID), Addr: string(m.Address)}
		if m.Suffrage == raft.Voter {
			s.Voters = append(s.Voters, server)
		} else {
			s.NonVoters = append(s.NonVoters, server)
		}
	}
	return s
}

// QueueDepth returns the number of records that wait on this node to be committed.
func (c *Cluster) QueueDepth() int { return len(c.batcher.queue) }

// reportEnded reports finished commands to Config.Ended if this node leads.
func (c *Cluster) reportEnded(outcomes []state.Outcome) {
	if c.isOpen() && c.IsLeader() { // while it opens, Raft replays entries that were counted earlier
		c.cfg.Ended(outcomes)
	}
}

// Stale returns the time since this node last applied a leader's Tick. The leader
// sends one at least every IdleTick, so this is the age of the state to within that
// time. It is 0 while this node leads and has no other nodes. Before the first Tick since
// Open it is the largest Duration.
func (c *Cluster) Stale() time.Duration {
	if c.alone.Load() {
		return 0
	}
	if until := c.aloneUntil.Load(); until != nil {
		return min(c.SinceTick(), time.Since(*until))
	}
	return c.SinceTick()
}

// SinceTick returns the time since this node last applied a Tick, or the largest Duration if it has applied none
// since Open.
func (c *Cluster) SinceTick() time.Duration {
	at := c.fsm.tickedAt()
	if at.IsZero() {
		return math.MaxInt64
	}
	return time.Since(at)
}

// Snapshot takes a Raft snapshot now, after which Raft can truncate the log. Raft
// also does this automatically, see Config.SnapshotThreshold.
func (c *Cluster) Snapshot() error {
	err := c.raft.Snapshot().Error()
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("take snapshot: %w", err)
	}
	return nil
}
