package rollouts

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/protocol"
	"redflag/node/access"
	"redflag/node/presence"
	"redflag/node/web"
)

const (
	// poolEvery is how often the leader looks for tasks of silent agents.
	poolEvery = time.Second
	// maxPoolAttempts is the number of agents that may get the same task, one after another.
	maxPoolAttempts = 10
)

// pool returns the members of the pool, in the order in which they would get a task for region.
func (ro *Rollouts) pool(ctx context.Context, region string) (api.Pool, error) {
	s := ro.replica.State().Settings()
	p := api.Pool{
		Policy: s.Get(api.SettingPoolPolicy), Selector: s.Get(api.SettingPoolMembers),
		Lease: api.Duration(s.Duration(api.SettingPoolLease)), Members: []api.PoolMember{},
	}
	selector, err := api.ParseSelector(strings.Fields(p.Selector)...)
	if err != nil {
		return p, err
	}
	ids := []string{}
	ro.replica.State().EachAgent(func(a *api.Agent) {
		if selector.Matches(a) {
			ids = append(ids, a.ID)
			p.Members = append(p.Members, api.PoolMember{Agent: a.ID, Region: a.Region})
		}
	})
	seen := ro.presence.Everywhere(ctx, presence.Query{Agents: ids})
	for i := range p.Members {
		m := &p.Members[i]
		m.Unfit = unfit(seen[m.Agent], time.Duration(p.Lease))
		if have := seen[m.Agent]; have != nil {
			m.LastPoll = have.LastPoll
			if have.Readiness != nil {
				m.Load = have.Readiness.LoadPercent
			}
		}
	}
	rankPool(p.Members, p.Policy, region)
	return p, nil
}

// unfit returns why an agent cannot get a task now, empty if it can.
func unfit(p *api.Presence, lease time.Duration) string {
	switch {
	case p == nil || time.Since(p.LastPoll) > lease:
		return "silent"
	case protocol.UpdateOnly(p.Protocol):
		return "its agent is too old; update it: redflag agents update"
	case p.Readiness != nil && p.Readiness.Degraded != "":
		return "degraded: " + p.Readiness.Degraded
	case p.Readiness != nil && len(p.Readiness.Blocked) > 0:
		return p.Readiness.Blocked[0].Reason
	}
	return ""
}

// rankPool sorts members: those that can get a task first, then by the policy, then by load.
func rankPool(members []api.PoolMember, policy, region string) {
	pinned, _ := api.PoolPinned(policy)
	rank := func(m api.PoolMember) int {
		switch {
		case m.Unfit != "":
			return 3
		case m.Agent == pinned:
			return 0
		case policy == api.PoolNearest && m.Region == region:
			return 1
		}
		return 2
	}
	load := func(m api.PoolMember) int {
		if m.Load == nil {
			return 1 << 20 // unknown: after all others
		}
		return *m.Load
	}
	slices.SortFunc(members, func(a, b api.PoolMember) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(load(a), load(b)), cmp.Compare(a.Agent, b.Agent))
	})
}

// ShowPool returns the pool for a region, by default the region of this node.
func (ro *Rollouts) ShowPool(r *http.Request) (any, error) {
	return ro.pool(r.Context(), cmp.Or(r.URL.Query().Get("region"), ro.replica.Region))
}

// poolTasks returns the tasks of the pool, the newest first. A task has one rollout for each agent
// that got it.
func (ro *Rollouts) poolTasks() []api.PoolTask {
	byID := map[string]*api.PoolTask{}
	for _, r := range ro.replica.State().Rollouts() {
		id, attempt, ok := api.SplitPoolRollout(r.ID)
		if !ok || len(r.Selector.Agents) != 1 {
			continue
		}
		t := byID[id]
		if t == nil {
			t = &api.PoolTask{ID: id}
			byID[id] = t
		}
		if attempt == 1 {
			t.CreatedAt = r.CreatedAt
		}
		if attempt > t.Attempts {
			t.Attempts, t.Rollout, t.Agent, t.State = attempt, r.ID, r.Selector.Agents[0], r.State
			t.Kind, t.Artifact, t.Version = r.Kind, r.Artifact, r.Version
		}
	}
	out := make([]api.PoolTask, 0, len(byID))
	for _, t := range byID {
		if c, ok := ro.replica.State().Command(api.CommandID(t.Rollout, t.Agent)); ok {
			t.Outcome = c.State
		}
		out = append(out, *t)
	}
	slices.SortFunc(out, newerTask)
	return out
}

func newerTask(a, b api.PoolTask) int {
	return cmp.Or(b.CreatedAt.Compare(a.CreatedAt), cmp.Compare(a.ID, b.ID))
}

// ListPoolTasks returns a page of pool tasks, the newest first.
func (ro *Rollouts) ListPoolTasks(r *http.Request, limit int) (any, error) {
	tasks := ro.poolTasks()
	if after := r.URL.Query().Get("after"); after != "" {
		at, id, _ := strings.Cut(after, "/")
		created, err := time.Parse(time.RFC3339Nano, at)
		if err != nil || !api.ValidID(id) {
			return nil, web.NotACursor(after)
		}
		last := api.PoolTask{ID: id, CreatedAt: created}
		tasks = slices.DeleteFunc(tasks, func(t api.PoolTask) bool { return newerTask(t, last) <= 0 })
	}
	return web.NewPage(tasks[:min(limit, len(tasks))], limit, func(t api.PoolTask) string {
		return t.CreatedAt.UTC().Format(time.RFC3339Nano) + "/" + t.ID
	}), nil
}

func (ro *Rollouts) poolTask(id string) (api.PoolTask, bool) {
	for _, t := range ro.poolTasks() {
		if t.ID == id {
			return t, true
		}
	}
	return api.PoolTask{}, false
}

// CreatePoolTask creates a task for the agent that the pool's policy chooses.
func (ro *Rollouts) CreatePoolTask(r *http.Request, req api.PoolTaskRequest) (any, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	if t, ok := ro.poolTask(req.ID); ok {
		if t.Kind != req.Kind || t.Artifact != req.Artifact || t.Version != req.Version {
			return nil, api.Errorf(api.CodeConflict, "task %s exists with other content", req.ID).
				WithHint("use another ID")
		}
		return t, nil
	}
	if err := ro.assign(r.Context(), req, 1, cmp.Or(req.Region, ro.replica.Region), nil); err != nil {
		return nil, err
	}
	t, _ := ro.poolTask(req.ID)
	return t, nil
}

// assign gives a task to the first agent that can get one and is not in tried.
func (ro *Rollouts) assign(ctx context.Context, task api.PoolTaskRequest, attempt int, region string, tried []string) error {
	p, err := ro.pool(ctx, region)
	if err != nil {
		return err
	}
	for _, m := range p.Members {
		if m.Unfit != "" || slices.Contains(tried, m.Agent) {
			continue
		}
		agent, err := api.Selector{Agents: []string{m.Agent}}.Within(access.OperatorOf(ctx).Scope)
		if err != nil {
			return err
		}
		_, err = ro.addRollout(ctx, state.NewPoolTask(task, attempt, agent))
		return err
	}
	return api.Errorf(api.CodeUnavailable, "no agent in the pool can get the task now").
		WithHint("see why with redflag pools; add agents with redflag settings set pool.members=SELECTOR")
}

// KeepPool gives the tasks of silent agents to others until ctx ends. Only the leader may run it.
func (ro *Rollouts) KeepPool(ctx context.Context) {
	polled := lastPolls{since: time.Now(), of: map[string]agentPoll{}}
	for round := range ro.replica.Rounds(ctx, poolEvery) {
		if ro.failOver(ctx, &polled); len(polled.of) > 0 {
			round.Again()
		}
	}
}

// lastPolls records when the leader learned of each agent's last poll, by the leader's clock: the
// clocks of other nodes may be wrong. The record remains while a node does not answer, and after a
// node has lost its presence data in a restart.
type lastPolls struct {
	since time.Time // start of the leadership
	of    map[string]agentPoll
}

type agentPoll struct {
	poll time.Time // time of the poll by the clock of the agent's node
	at   time.Time // when the leader learned of it
}

// note records new polls of the given agents, and deletes all others.
func (h *lastPolls) note(agents []string, seen map[string]*api.Presence, now time.Time) {
	next := map[string]agentPoll{}
	for _, id := range agents {
		known := h.of[id]
		if p := seen[id]; p != nil && (!p.LastPoll.Equal(known.poll) || p.LastPoll.After(now)) {
			known = agentPoll{p.LastPoll, now}
		}
		next[id] = known
	}
	h.of = next
}

// last returns when the leader last learned of a poll, at least the start of its leadership.
func (h *lastPolls) last(agent string) time.Time {
	if at := h.of[agent].at; at.After(h.since) {
		return at
	}
	return h.since
}

// failOver gives tasks of silent agents to other agents. It creates the rollout for the new agent
// before it cancels the old one: if the leader fails in between, the next leader cancels the old
// one.
func (ro *Rollouts) failOver(ctx context.Context, polled *lastPolls) {
	lease := ro.replica.State().Settings().Duration(api.SettingPoolLease)
	tasks := ro.poolTasks()
	var busy []string
	for _, t := range tasks {
		if !t.State.Ended() {
			busy = append(busy, t.Agent)
		}
	}
	polled.note(busy, ro.presence.Everywhere(ctx, presence.Query{Agents: busy}), time.Now())
	for _, t := range tasks {
		tried := ro.cancelEarlier(ctx, t)
		if t.State.Ended() || t.Attempts >= maxPoolAttempts {
			continue
		}
		seen := polled.last(t.Agent)
		if r, ok := ro.replica.State().Rollout(t.Rollout); ok && r.CreatedAt.After(seen) {
			seen = r.CreatedAt
		}
		if time.Since(seen) <= lease {
			continue
		}
		a, _ := ro.replica.State().Agent(t.Agent)
		log := ro.log.With("task", t.ID, "from", t.Agent)
		task := api.PoolTaskRequest{ID: t.ID, Kind: t.Kind, Artifact: t.Artifact, Version: t.Version}
		if err := ro.assign(ctx, task, t.Attempts+1, a.Region, append(tried, t.Agent)); err != nil {
			log.Debug("task of silent agent not reassigned", telemetry.KeyError, err)
			continue
		}
		log.Info("task of silent agent reassigned", "attempt", t.Attempts+1)
	}
}

// cancelEarlier cancels the rollouts of the agents that had a task before, and returns the IDs of
// these agents.
func (ro *Rollouts) cancelEarlier(ctx context.Context, t api.PoolTask) (agents []string) {
	for i := 1; i < t.Attempts; i++ {
		r, ok := ro.replica.State().Rollout(api.PoolRollout(t.ID, i))
		if !ok {
			continue
		}
		agents = append(agents, r.Selector.Agents...)
		if r.State.Ended() {
			continue
		}
		if _, err := ro.replica.Propose(ctx, state.TypeCancelRollout, state.CancelRollout{ID: r.ID}); err != nil {
			ro.log.Warn("rollout of silent agent not cancelled", "rollout", r.ID, telemetry.KeyError, err)
		}
	}
	return agents
}
