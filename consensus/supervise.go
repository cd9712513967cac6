package consensus

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"

	"redflag/internal/base/backoff"
)

// Member is a node as the caller of Supervise knows it.
type Member struct {
	ID       string
	Addr     string
	Region   string
	Alive    bool // according to gossip
	NonVoter bool // must never vote
}

// Stats is the position of a node in the log.
type Stats struct {
	LastIndex   uint64        `json:"last_index"`
	LastTerm    uint64        `json:"last_term"`
	LastContact time.Duration `json:"last_contact"` // time since the node last heard from the leader, in nanoseconds
}

// Policy configures Supervise. It may change at any time.
type Policy struct {
	// PromoteAfter is how long a new node must be healthy before it becomes a
	// voter. With fewer than three voters, a leader that has itself led for less
	// than PromoteAfter promotes it without waiting.
	PromoteAfter time.Duration
	// LeaderRegion is the preferred region of the leader; "" for none. Leadership
	// moves to a voter there that was healthy for LeaderAfter, at most once per
	// LeaderPause.
	LeaderRegion string
	LeaderAfter  time.Duration
	LeaderPause  time.Duration
	// RemoveDeadAfter is how long a node must be silent, to gossip and to requests,
	// before it is removed; 0 for never. At least MinVoters voters stay.
	RemoveDeadAfter time.Duration
	MinVoters       int
}

// Supervision is what Supervise needs from its caller.
type Supervision struct {
	Members func() []Member
	Stats   func(ctx context.Context, m Member) (Stats, error)
	Policy  func() Policy
	// Remove removes a dead node from the cluster. It must return immediately.
	Remove func(id string)
}

// minFaultTolerant is the smallest number of voters that survives the loss of one.
const minFaultTolerant = 3

// maxTrailing is the number of log entries that a healthy node may be behind.
const maxTrailing = 256

// Stats returns this node's position in the log.
func (c *Cluster) Stats() Stats {
	s := Stats{LastIndex: c.raft.LastIndex()}
	s.LastTerm, _ = strconv.ParseUint(c.raft.Stats()["last_log_term"], 10, 64) // Raft formats it as a number
	if at := c.raft.LastContact(); !c.IsLeader() {
		s.LastContact = time.Since(at)
	}
	return s
}

// KeepsUp reports whether a node with these Stats hears from the leader, and has nearly all of the log up to an index.
func (c *Cluster) KeepsUp(s Stats, index uint64) bool {
	return s.LastContact < c.cfg.Timeout && s.LastIndex+maxTrailing >= index
}

// Supervise runs on the leader until ctx ends. Within the policy, it promotes new
// nodes to voters, demotes nodes that must not vote, moves leadership to the
// preferred region and removes dead nodes.
func (c *Cluster) Supervise(ctx context.Context, s Supervision) {
	p := &pilot{cluster: c, Supervision: s, since: time.Now(), health: map[raft.ServerID]health{}, answered: map[raft.ServerID]time.Time{}}
	for range backoff.Rounds(ctx, c.cfg.SuperviseEvery, c.Changes()) {
		if !c.isOnlyNode() { // autopilot works by timers, also if it has nobody to supervise
			break
		}
	}
	if ctx.Err() != nil {
		return
	}
	pilot := autopilot.New(c.raft, p,
		autopilot.WithPromoter(p),
		autopilot.WithUpdateInterval(c.cfg.SuperviseEvery),
		autopilot.WithReconcileInterval(2*c.cfg.SuperviseEvery),
		autopilot.WithLogger(quiet{c.cfg.Logger}),
	)
	pilot.Start(ctx)
	<-ctx.Done()
	<-pilot.Stop()
}

// pilot connects raft-autopilot to the cluster.
type pilot struct {
	Supervision
	cluster *Cluster
	since   time.Time // when this node became leader

	mu       sync.Mutex
	health   map[raft.ServerID]health
	answered map[raft.ServerID]time.Time // when a node that gossip considers dead last responded
}

var (
	_ autopilot.ApplicationIntegration = (*pilot)(nil)
	_ autopilot.Promoter               = (*pilot)(nil)
)

// AutopilotConfig implements autopilot.ApplicationIntegration.
func (p *pilot) AutopilotConfig() *autopilot.Config {
	policy := p.Policy()
	return &autopilot.Config{
		CleanupDeadServers:      policy.RemoveDeadAfter > 0,
		LastContactThreshold:    p.cluster.cfg.Timeout,
		MaxTrailingLogs:         maxTrailing,
		MinQuorum:               uint(max(policy.MinVoters, 0)),
		ServerStabilizationTime: policy.PromoteAfter,
	}
}

// health is whether a node is healthy, and since when. The StableSince of
// raft-autopilot v0.3.0 cannot be used, because it does not change when the health
// does.
type health struct {
	ok    bool
	since time.Time
}

// NotifyState implements autopilot.ApplicationIntegration.
func (p *pilot) NotifyState(s *autopilot.State) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := map[raft.ServerID]health{}
	for id, srv := range s.Servers {
		h, known := p.health[id]
		if !known || h.ok != srv.Health.Healthy {
			h = health{ok: srv.Health.Healthy, since: time.Now()}
		}
		now[id] = h
	}
	p.health = now
}

// healthFor reports whether a node has been healthy, or unhealthy, for at least the
// duration long.
func (p *pilot) healthFor(id raft.ServerID, healthy bool, long time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	h, known := p.health[id]
	return known && h.ok == healthy && time.Since(h.since) >= long
}

// KnownServers implements autopilot.ApplicationIntegration.
func (p *pilot) KnownServers() map[raft.ServerID]*autopilot.Server {
	out := map[raft.ServerID]*autopilot.Server{}
	for _, m := range p.Members() {
		s := &autopilot.Server{
			ID: raft.ServerID(m.ID), Name: m.ID, Address: raft.ServerAddress(m.Addr), NodeStatus: autopilot.NodeFailed,
			RaftVersion: int(raft.ProtocolVersionMax), IsLeader: m.ID == p.cluster.cfg.NodeID, NodeType: nodeType(m), Ext: m,
		}
		if m.Alive || s.IsLeader {
			s.NodeStatus = autopilot.NodeAlive
		}
		out[s.ID] = s
	}
	return out
}

// nonVoter is the type of a node that must not vote.
const nonVoter autopilot.NodeType = "non-voter"

func nodeType(m Member) autopilot.NodeType {
	if m.NonVoter {
		return nonVoter
	}
	return autopilot.NodeVoter
}

// FetchServerStats implements autopilot.ApplicationIntegration. A node that does
// not respond in time has no stats, and therefore counts as unhealthy.
func (p *pilot) FetchServerStats(ctx context.Context, servers map[raft.ServerID]*autopilot.Server) map[raft.ServerID]*autopilot.ServerStats {
	var mu sync.Mutex
	out := map[raft.ServerID]*autopilot.ServerStats{}
	var wg sync.WaitGroup
	for id, s := range servers {
		wg.Go(func() {
			stats, err := p.statsOf(ctx, s.Ext.(Member))
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			out[id] = &autopilot.ServerStats{LastIndex: stats.LastIndex, LastTerm: stats.LastTerm, LastContact: stats.LastContact}
		})
	}
	wg.Wait()
	mu.Lock()
	defer mu.Unlock()
	return maps.Clone(out)
}

// statsOf returns the position of a node. It asks the node only if its answers to Raft do not tell.
func (p *pilot) statsOf(ctx context.Context, m Member) (Stats, error) {
	c := p.cluster
	if m.ID == c.cfg.NodeID {
		return c.Stats(), nil
	}
	if late, k := c.overdue(m.ID); late < c.cfg.Timeout && k.lastIndex > 0 {
		return Stats{LastIndex: k.lastIndex, LastTerm: k.lastTerm, LastContact: late}, nil
	}
	return p.Stats(ctx, m)
}

// RemoveFailedServer implements autopilot.ApplicationIntegration.
func (p *pilot) RemoveFailedServer(s *autopilot.Server) { p.Remove(string(s.ID)) }

// GetServerExt implements autopilot.Promoter.
func (p *pilot) GetServerExt(*autopilot.Config, *autopilot.ServerState) any { return nil }

// GetStateExt implements autopilot.Promoter.
func (p *pilot) GetStateExt(*autopilot.Config, *autopilot.State) any { return nil }

// IsPotentialVoter implements autopilot.Promoter.
func (p *pilot) IsPotentialVoter(t autopilot.NodeType) bool { return t == autopilot.NodeVoter }

// GetNodeTypes implements autopilot.Promoter.
func (p *pilot) GetNodeTypes(_ *autopilot.Config, s *autopilot.State) map[raft.ServerID]autopilot.NodeType {
	types := map[raft.ServerID]autopilot.NodeType{}
	for _, m := range p.Members() {
		if _, ok := s.Servers[raft.ServerID(m.ID)]; ok {
			types[raft.ServerID(m.ID)] = nodeType(m)
		}
	}
	return types
}

// CalculatePromotionsAndDemotions implements autopilot.Promoter.
func (p *pilot) CalculatePromotionsAndDemotions(cfg *autopilot.Config, s *autopilot.State) autopilot.RaftChanges {
	var changes autopilot.RaftChanges
	now := time.Now()
	members := map[raft.ServerID]Member{}
	for _, m := range p.Members() {
		members[raft.ServerID(m.ID)] = m
	}
	wait := cfg.ServerStabilizationTime
	if len(s.Voters) < minFaultTolerant && now.Sub(p.since) <= wait {
		wait = 0
	}
	for id, srv := range s.Servers {
		m, known := members[id]
		switch {
		case !known:
		case m.NonVoter && srv.State == autopilot.RaftVoter:
			changes.Demotions = append(changes.Demotions, id)
		case !m.NonVoter && srv.State == autopilot.RaftNonVoter && p.healthFor(id, true, wait):
			changes.Promotions = append(changes.Promotions, id)
		}
	}
	changes.Leader = p.preferredLeader(now, s, members)
	return changes
}

// preferredLeader returns the voter that should lead instead of this node, or ""
// for no change.
func (p *pilot) preferredLeader(now time.Time, s *autopilot.State, members map[raft.ServerID]Member) raft.ServerID {
	policy := p.Policy()
	moved := time.Unix(0, p.cluster.leaderMovedAt.Load()) // possibly in an earlier term of this node
	if policy.LeaderRegion == "" || members[s.Leader].Region == policy.LeaderRegion ||
		now.Sub(p.since) < policy.LeaderAfter || now.Sub(moved) < policy.LeaderPause {
		return ""
	}
	for _, id := range s.Voters { // in a stable order
		if id != s.Leader && members[id].Region == policy.LeaderRegion && p.healthFor(id, true, policy.LeaderAfter) {
			p.cluster.leaderMovedAt.Store(now.UnixNano())
			p.cluster.cfg.Logger.Info("moving the leader to its region", "to", string(id), "region", policy.LeaderRegion)
			return id
		}
	}
	return ""
}

// FilterFailedServerRemovals implements autopilot.Promoter. A node that gossip
// considers dead is removed only if it has not responded to this leader either, for
// RemoveDeadAfter.
func (p *pilot) FilterFailedServerRemovals(_ *autopilot.Config, _ *autopilot.State, failed *autopilot.FailedServers) *autopilot.FailedServers {
	after := p.Policy().RemoveDeadAfter
	p.probeFailed(slices.Concat(failed.FailedNonVoters, failed.FailedVoters))
	dead := func(servers []*autopilot.Server) []*autopilot.Server {
		var out []*autopilot.Server
		for _, srv := range servers {
			if after > 0 && p.healthFor(srv.ID, false, after) && p.silentFor(srv.ID) >= after {
				out = append(out, srv)
			}
		}
		return out
	}
	return &autopilot.FailedServers{FailedNonVoters: slices.DeleteFunc(dead(failed.FailedNonVoters), p.mayBeCutOff), FailedVoters: dead(failed.FailedVoters)}
}

// mayBeCutOff reports whether a silent node is one that never votes, in a region without a living node, such as a ship.
// It costs no majority, and its machines need it.
func (p *pilot) mayBeCutOff(srv *autopilot.Server) bool {
	m, ok := srv.Ext.(Member)
	return ok && m.NonVoter && !slices.ContainsFunc(p.Members(), func(o Member) bool { return o.Alive && o.Region == m.Region })
}

// probeFailed records which nodes respond although gossip considers them dead.
func (p *pilot) probeFailed(servers []*autopilot.Server) {
	ctx, cancel := context.WithTimeout(p.cluster.ctx, p.cluster.cfg.Timeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, srv := range servers {
		m, ok := srv.Ext.(Member)
		if !ok {
			continue
		}
		wg.Go(func() {
			if _, err := p.Stats(ctx, m); err != nil {
				return
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			p.answered[srv.ID] = time.Now()
		})
	}
	wg.Wait()
}

// silentFor returns the time since a node last responded to this leader.
func (p *pilot) silentFor(id raft.ServerID) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at, ok := p.answered[id]; ok {
		return time.Since(at)
	}
	return time.Since(p.since)
}

// JoinNonVoter adds a node without a vote, or changes the address of any member.
// Only the leader can do this.
func (c *Cluster) JoinNonVoter(ctx context.Context, id, addr string) error {
	s := c.Status()
	for _, v := range s.Voters {
		if v.ID == id {
			return c.Join(ctx, id, addr)
		}
	}
	for _, v := range s.NonVoters {
		if v.ID == id && v.Addr == addr && c.IsLeader() {
			return nil
		}
	}
	return c.awaitMembership(ctx, "join", id, c.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, rpcTimeout))
}
