package presence

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/node/nodes"
	"redflag/node/replica"
)

// offlineRound is how often the leader looks for agents that hold up a rollout.
const offlineRound = 5 * time.Second

const pathOnlineSet = "/v1/mesh/online"

// lookPause returns how often a node looks whether its OnlineSet has changed, while the leader wants to know.
func lookPause() time.Duration { return offlineRound / 2 }

// OnlineSet has the agents of one node that are online, as rollouts see it.
type OnlineSet struct {
	Agents []byte `json:"agents"` // a bitmap of the replicated state
	// Quiet has those of Agents that have not polled for quietAfter.
	Quiet []byte `json:"quiet,omitempty"`
	// StartedAt is when the node started. Before that it has heard no polls.
	StartedAt time.Time `json:"started_at"`
}

// pollDelay is how late a poll of an agent that is online may be.
const pollDelay = 2 * time.Second

// onlineSet returns the agents that have polled this node within rollout.offline_after. A node
// whose state is out of date has none: its agents can neither get a command nor report.
func (g *Registry) onlineSet() (OnlineSet, error) {
	st, now := g.replica.State(), time.Now()
	settings := st.Settings()
	after, idle := settings.Duration(api.SettingOfflineAfter), settings.Duration(api.SettingPollIdle)
	current := g.replica.Cluster.Stale() <= replica.MaxStale
	polls := g.last.all()
	ids := make([]string, 0, len(polls))
	var quietIDs []string
	for _, p := range polls {
		next := time.Duration(cmp.Or(p.NextPoll, api.Duration(idle)))
		limit := offlineAfter(after, next)
		if p.Activity == api.ActivityDownloading { // over a slow link the agent leaves out polls
			limit = max(limit, missedPolls*next)
		}
		age := now.Sub(p.LastPoll)
		if !current || age > limit {
			continue
		}
		ids = append(ids, p.AgentID)
		if age > quietAfter {
			quietIDs = append(quietIDs, p.AgentID)
		}
	}
	agents, err := st.AgentSet(ids)
	quiet, errQuiet := st.AgentSet(quietIDs)
	return OnlineSet{Agents: agents, Quiet: quiet, StartedAt: g.startedAt}, cmp.Or(err, errQuiet)
}

// offlineAfter returns how long after its last poll an agent is offline, given the setting and
// the time until the next poll that its node has told it. The agent may not know of a change of
// its interval yet.
func offlineAfter(setting, next time.Duration) time.Duration {
	if setting == 0 {
		return missedPolls*next + onlineGrace
	}
	return max(setting, next+pollDelay)
}

// MeshOnlineSet returns the result of onlineSet to another node.
func (g *Registry) MeshOnlineSet(*http.Request) (any, error) { return g.onlineSet() }

// TellOffline tells rollouts which of their agents are offline, until ctx ends. They do not
// wait for those that have not begun to change, and hold the places of the others. Only the leader may run it.
func (g *Registry) TellOffline(ctx context.Context, siteOf SiteOf) {
	links := &outages{siteOf: siteOf}
	steady := steadyNodes{since: time.Now()}
	var others *nodes.Watched[OnlineSet] // nil while no rollout needs them
	stop := func() {
		if others != nil {
			others.Stop()
			others = nil
		}
	}
	defer stop()
	for round := range backoff.Rounds(ctx, offlineRound, g.replica.Cluster.Changes()) {
		st := g.replica.State()
		if !st.NeedsOnlineAgents() {
			stop()
			continue
		}
		round.Within(g.replica.Leisurely(offlineRound))
		if others == nil {
			others = nodes.Watch[OnlineSet](ctx, g.nodes, pathOnlineSet, lookPause)
		}
		answers, complete := others.Answers(ctx)
		if !complete {
			continue // the agents of the missing node would look offline, and steady may date from an earlier rollout
		}
		if err := g.tellOffline(ctx, &steady, links, answers); err != nil && ctx.Err() == nil {
			g.log.Warn("looking for offline agents failed", telemetry.KeyError, err)
		}
	}
}

// steadyNodes is the set of nodes that answer the leader. When it changes, agents are looking
// for another node, or a node has forgotten which agents poll it.
type steadyNodes struct {
	nodes string
	since time.Time
}

func (s *steadyNodes) note(nodes string, now time.Time) time.Duration {
	if nodes != s.nodes {
		s.nodes, s.since = nodes, now
	}
	return now.Sub(s.since)
}

func (g *Registry) tellOffline(ctx context.Context, steady *steadyNodes, links *outages, others []nodes.Answer[OnlineSet]) error {
	own, err := g.onlineSet()
	if err != nil {
		return err
	}
	sets, answered := [][]byte{own.Agents}, ""
	all := []OnlineSet{own}
	for _, a := range others {
		all = append(all, a.Value)
		sets, answered = append(sets, a.Value.Agents), answered+fmt.Sprintf("%s %d ", a.ID, a.Value.StartedAt.UnixNano())
	}
	settings := g.replica.State().Settings()
	after := offlineAfter(settings.Duration(api.SettingOfflineAfter), settings.Duration(api.SettingPollIdle))
	if steady.note(answered, time.Now()) < after {
		return nil
	}
	heard, err := hearingOf(all)
	if err != nil {
		return err
	}
	if err := g.tellSilent(ctx, sets, heard, links, after); err != nil {
		return err
	}
	missing, err := g.replica.State().OfflineEntries(sets...)
	if err != nil {
		return err
	}
	for _, entry := range missing {
		if _, err := g.replica.Propose(ctx, state.TypeSetOffline, entry); err != nil {
			return err
		}
		if r, ok := g.replica.State().Rollout(entry.Rollout); ok {
			g.log.Info("rollout does not wait for offline agents", "rollout", r.ID, "offline", r.Offline, "wave", r.Wave)
		}
	}
	return nil
}

// tellSilent tells rollouts which agents have fallen silent after they began to change, or are back.
func (g *Registry) tellSilent(ctx context.Context, online [][]byte, heard hearing, links *outages, polls time.Duration) error {
	entries, err := g.replica.State().SilenceEntries(time.Now(), online...)
	if err != nil {
		return err
	}
	for _, e := range links.excuse(g.replica.State(), entries, heard, polls) {
		if _, err := g.replica.Propose(ctx, state.TypeSetSilent, e); err != nil {
			return err
		}
		g.log.Info("silence of changed agents recorded", "rollout", e.Rollout, "silent", len(e.Silent), "lost", len(e.Lost), "back", len(e.Back))
	}
	return nil
}
