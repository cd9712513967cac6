package leader

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/events"
	"redflag/node/members"
	"redflag/node/metadata"
	"redflag/node/nodes"
	"redflag/node/presence"
	"redflag/node/replica"
	"redflag/node/rollouts"
)

// Leader runs the tasks of the cluster's leader.
type Leader struct {
	replica  *replica.Replica
	nodes    *nodes.Nodes
	members  *members.Members
	metadata *metadata.Metadata
	rollouts *rollouts.Rollouts
	presence *presence.Registry
	siteOf   presence.SiteOf
	events   *events.Events
	log      hclog.Logger
}

// Config configures a Leader. Every field is required.
type Config struct {
	Replica  *replica.Replica
	Nodes    *nodes.Nodes
	Members  *members.Members
	Metadata *metadata.Metadata
	Rollouts *rollouts.Rollouts
	Presence *presence.Registry
	SiteOf   presence.SiteOf
	Events   *events.Events
	Logger   hclog.Logger
}

// New returns a Leader.
func New(cfg Config) *Leader {
	return &Leader{replica: cfg.Replica, nodes: cfg.Nodes, members: cfg.Members, metadata: cfg.Metadata, rollouts: cfg.Rollouts, presence: cfg.Presence, siteOf: cfg.SiteOf, events: cfg.Events, log: cfg.Logger}
}

// Lead runs all tasks of the leader until ctx ends. The caller must cancel ctx when this
// node loses the leadership.
func (l *Leader) Lead(ctx context.Context) error {
	l.log.Info("this node is the leader")
	var supervision sync.WaitGroup
	supervision.Go(func() { l.replica.Cluster.Supervise(ctx, l.supervision(ctx)) })
	supervision.Go(func() { l.rollouts.KeepPool(ctx) })
	supervision.Go(func() { l.nodes.KeepCoordinators(ctx) })
	supervision.Go(func() { l.presence.TellOffline(ctx, l.siteOf) })
	supervision.Go(func() { l.events.Watch(ctx) })
	defer supervision.Wait()
	nextRefresh := time.Now()
	for round := range l.nodes.Rounds(ctx, 500*time.Millisecond) {
		failed := l.reconcileServers(ctx)
		if rotating := l.members.RollCA(ctx); rotating || failed {
			round.Again()
		}
		if now := time.Now(); now.Before(nextRefresh) {
			round.Within(nextRefresh.Sub(now))
		} else {
			nextRefresh = now.Add(time.Minute)
			if err := l.metadata.RefreshOnline(ctx); err != nil && ctx.Err() == nil {
				l.log.Error("snapshot and timestamp not renewed", telemetry.KeyError, err)
				round.Within(time.Minute)
			}
		}
	}
	return nil
}

// reconcileServers adds living enrolled nodes to the Raft configuration, at first without
// a vote, updates their addresses, and removes nodes that are no longer enrolled. A node
// that is only dead remains. It reports whether a change has failed.
func (l *Leader) reconcileServers(ctx context.Context) (failed bool) {
	servers := map[string]string{}
	for _, v := range l.replica.Cluster.Status().Servers() {
		servers[v.ID] = v.Addr
	}
	for _, m := range l.servers() {
		if !m.Alive || servers[m.ID] == m.Addr {
			continue
		}
		if err := l.replica.Cluster.JoinNonVoter(ctx, m.ID, m.Addr); err != nil {
			l.log.Warn("node not added to the Raft configuration", "added", m.ID, telemetry.KeyError, err)
			failed = true
			continue
		}
		l.log.Info("node added to the Raft configuration", "added", m.ID, "addr", m.Addr)
	}
	for id := range servers {
		if _, enrolled := l.replica.State().Node(id); enrolled || id == l.replica.ID {
			continue
		}
		if err := l.replica.Cluster.Remove(ctx, id); err != nil {
			l.log.Warn("node not removed from the Raft configuration", "removed", id, telemetry.KeyError, err)
			failed = true
			continue
		}
		l.log.Info("node removed from the Raft configuration", "removed", id)
	}
	return failed
}

// servers returns the enrolled nodes; gossip tells which of them are alive.
func (l *Leader) servers() []consensus.Member {
	alive := map[string]bool{l.replica.ID: true}
	for _, m := range l.nodes.Members() {
		alive[m.ID] = alive[m.ID] || m.Alive
	}
	var out []consensus.Member
	for _, m := range l.replica.State().Nodes() {
		out = append(out, consensus.Member{ID: m.ID, Addr: m.MeshAddr, Region: m.Region, Alive: alive[m.ID], NonVoter: m.NonVoter})
	}
	return out
}

func (l *Leader) supervision(ctx context.Context) consensus.Supervision {
	return consensus.Supervision{
		Members: l.servers,
		Policy:  l.policy,
		Stats: func(ctx context.Context, m consensus.Member) (s consensus.Stats, err error) {
			err = l.nodes.Client(m.Addr).Do(ctx, http.MethodGet, nodes.PathStats, nil, &s)
			return s, err
		},
		Remove: func(id string) { go l.removeDead(ctx, id) },
	}
}

// Stats tells another node this node's position in the Raft log.
func (l *Leader) Stats(*http.Request) (any, error) { return l.replica.Cluster.Stats(), nil }

func (l *Leader) policy() consensus.Policy {
	s := l.replica.State().Settings()
	return consensus.Policy{
		PromoteAfter:    s.Duration(api.SettingPromoteAfter),
		LeaderRegion:    s.Get(api.SettingLeaderRegion),
		LeaderAfter:     s.Duration(api.SettingLeaderAfter),
		LeaderPause:     s.Duration(api.SettingLeaderPause),
		RemoveDeadAfter: s.Duration(api.SettingRemoveDeadAfter),
		MinVoters:       int(s.Int(api.SettingMinVoters)),
	}
}

// removeTimeout bounds the removal of a dead node.
const removeTimeout = 5 * time.Second

// removeDead removes a node that was dead for longer than the setting
// cluster.remove_dead_after allows.
func (l *Leader) removeDead(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	if _, err := l.replica.Propose(ctx, state.TypeRemoveNode, state.RemoveNode{ID: id}); err != nil {
		l.log.Warn("dead node not removed", "removed", id, telemetry.KeyError, err)
		return
	}
	l.log.Warn("dead node removed", "removed", id)
}
