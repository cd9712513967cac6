package consensus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"redflag/internal/base/backoff"
)

// The leader's transport delays or leaves out messages that say nothing new. It never invents an
// answer: Raft would count it for the leader's lease.
const (
	// beatShare divides the timeout into the time between two heartbeats of a voter. Raft would send
	// them after a tenth to a fifth. Two fit into the leader's lease, and a leader with the timeout
	// of a WAN still satisfies a follower with that of a LAN.
	beatShare = 4
	// commitWait is how long entries for a quiet node wait for their commit, to travel with it.
	commitWait = 500 * time.Millisecond
)

// contact is what the leader knows of a peer from its answers in one term.
type contact struct {
	term uint64
	// asked is when the last message was sent that the peer has accepted; zero after a failure.
	asked time.Time
	// lastIndex and lastTerm name the last entry that the peer is known to have.
	lastIndex, lastTerm uint64
}

// contacts has the contact with each peer.
type contacts struct {
	mu   sync.Mutex
	byID map[raft.ServerID]contact
}

// get returns the contact with a peer in a term.
func (cs *contacts) get(id raft.ServerID, term uint64) contact {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if k := cs.byID[id]; k.term == term {
		return k
	}
	return contact{}
}

// note records the outcome of a message. It reports whether the peer has accepted its first message
// of the term, or its first after a failure.
func (cs *contacts) note(id raft.ServerID, req *raft.AppendEntriesRequest, sent time.Time, accepted bool) (back bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	k := cs.byID[id]
	if req.Term < k.term {
		return false
	}
	if req.Term > k.term {
		k = contact{term: req.Term}
	}
	back = accepted && k.asked.IsZero()
	switch n := len(req.Entries); {
	case !accepted:
		k.asked = time.Time{}
	case n > 0:
		k.lastIndex, k.lastTerm = req.Entries[n-1].Index, req.Entries[n-1].Term
	case !isHeartbeat(req):
		k.lastIndex, k.lastTerm = req.PrevLogEntry, req.PrevLogTerm
	}
	if accepted && sent.After(k.asked) {
		k.asked = sent
	}
	if cs.byID == nil {
		cs.byID = map[raft.ServerID]contact{}
	}
	cs.byID[id] = k
	return back
}

func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && req.LeaderCommitIndex == 0 && len(req.Entries) == 0
}

// answered records the outcome of a message to a peer.
func (c *Cluster) answered(id raft.ServerID, req *raft.AppendEntriesRequest, sent time.Time, accepted bool) {
	if c.contacts.note(id, req, sent, accepted) {
		c.tickSoon() // the peer may have restarted, and serves no agent before its first Tick
	}
}

// leads reports whether this node is the leader of a term.
func (c *Cluster) leads(term uint64) bool {
	return c.isOpen() && c.IsLeader() && c.raft.CurrentTerm() == term
}

// beat returns the longest time for which the leader leaves a peer without a message.
func (c *Cluster) beat(id string) time.Duration {
	if c.isQuiet(id) {
		return quietBeat
	}
	return c.cfg.Timeout / beatShare
}

// awaitBeat waits until a peer needs a heartbeat. Every message that it accepts serves as one.
// While a voter is missing, the lease may depend on each of the others, so they get heartbeats at Raft's own
// pace, which leaves time to repeat a lost packet.
func (c *Cluster) awaitBeat(id raft.ServerID, term uint64) {
	for c.leads(term) && (c.isQuiet(string(id)) || !c.missesVoter()) {
		wait := time.Until(c.contacts.get(id, term).asked.Add(c.beat(string(id))))
		if wait <= 0 || !backoff.Sleep(c.ctx, min(wait, c.cfg.Timeout/2)) { // the peer may get a vote meanwhile
			return
		}
	}
}

// missesVoter reports whether the answer of a voter to this leader is late by more than a heartbeat.
func (c *Cluster) missesVoter() bool {
	return slices.ContainsFunc(c.Status().Voters, func(v Server) bool {
		late, _ := c.overdue(v.ID)
		return v.ID != c.cfg.NodeID && late > c.cfg.Timeout/beatShare
	})
}

// AppendEntries implements raft.Transport. It delays heartbeats until they are needed.
func (t transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(req) {
		t.cluster.awaitBeat(id, req.Term)
	}
	sent := time.Now()
	err := t.NetworkTransport.AppendEntries(id, target, req, resp)
	t.cluster.answered(id, req, sent, err == nil && resp.Success)
	return err
}

// AppendEntriesPipeline implements raft.Transport.
func (t transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := t.NetworkTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &pipeline{AppendPipeline: inner, cluster: t.cluster, peer: id, answers: make(chan raft.AppendFuture), stop: cancel}
	go p.relay(ctx)
	return p, nil
}

// pipeline drops an empty append that repeats the one before. Raft makes one every 50 ms, so that
// followers soon learn a new commit index, and waits for no answer to it.
type pipeline struct {
	raft.AppendPipeline
	cluster *Cluster
	peer    raft.ServerID
	answers chan raft.AppendFuture
	stop    context.CancelFunc

	last, commit uint64 // the indexes that were sent last
}

// AppendEntries implements raft.AppendPipeline. The future is nil if nothing was sent; Raft reads
// futures only from Consumer.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	last := req.PrevLogEntry + uint64(len(req.Entries))
	if len(req.Entries) == 0 && last == p.last && req.LeaderCommitIndex <= p.commit {
		return nil, nil
	}
	if len(req.Entries) > 0 && req.LeaderCommitIndex < last && p.cluster.isQuiet(string(p.peer)) {
		req.LeaderCommitIndex = max(req.LeaderCommitIndex, p.cluster.awaitCommit(last, req.Term))
	}
	p.last, p.commit = last, req.LeaderCommitIndex
	return p.AppendPipeline.AppendEntries(req, resp)
}

// awaitCommit waits up to commitWait for the commit of an entry, which needs no quiet node. It returns
// how far the log is committed up to that entry, or 0 if the term is over.
func (c *Cluster) awaitCommit(index, term uint64) uint64 {
	ctx, cancel := context.WithTimeout(c.ctx, commitWait)
	defer cancel()
	for changed := c.Changed(); c.raft.CommitIndex() < index && ctx.Err() == nil; changed = c.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	// The index is read before the term is checked: under a later leader it may count other entries.
	if commit := c.raft.CommitIndex(); c.leads(term) {
		return min(commit, index)
	}
	return 0
}

// relay passes the peer's answers to Raft.
func (p *pipeline) relay(ctx context.Context) {
	for {
		select {
		case f := <-p.AppendPipeline.Consumer():
			p.cluster.answered(p.peer, f.Request(), f.Start(), f.Error() == nil && f.Response().Success)
			select {
			case p.answers <- f:
			case <-ctx.Done():
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answers }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.stop()
	return p.AppendPipeline.Close()
}
