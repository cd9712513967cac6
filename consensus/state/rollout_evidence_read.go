package state

import (
	"cmp"
	"slices"
	"time"

	"redflag/api"
)

// maxConcerns is the maximum number of agents with problems that a rollout lists.
const maxConcerns = 20

// concernsLocked returns up to maxConcerns agents of a rollout that are unhealthy, have stopped polling, or have
// returned after being lost. The worst cases come first. The caller holds m.mu.
func (m *Machine) concernsLocked(rolloutID string) (out []api.Concern) {
	prefix := concernPrefix(rolloutID)
	m.fail(scanRows(m.db, prefix, prefixEnd(prefix), func(key, _ []byte) (bool, error) {
		var row executionRow
		ordinal := ordinalOf(key)
		_, err := getRow(m.db, executionKey(rolloutID, ordinal), &row)
		out = append(out, row.Evidence.toConcern(m.index.agents[ordinal].id, row.State))
		return len(out) < maxConcerns, err
	}))
	return out
}

// toConcern converts the evidence about an agent to an api.Concern. state is the state of the agent's command.
func (e *evidence) toConcern(agentID string, state api.State) api.Concern {
	return api.Concern{AgentID: agentID, Kind: e.Concern, Since: e.Since, State: state, Phase: e.Phase, Problem: e.Problem}
}

// AddCommandTerms adds the rollout's conditions to a command: the checks that the machine must pass (gates), the time
// windows, the timeouts, and whether the agent must ask before it begins. Call it only for agents that tell their node
// before they change their machine. site is that of the agent.
func (m *Machine) AddCommandTerms(c *api.Command, site Site) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.byID[c.RolloutID]
	if a == nil {
		return
	}
	c.Announce = api.AnnounceTell
	c.Soaks = a.needsSoak()
	plan := &a.row.Plan
	ordinal, known := m.index.ordinals[c.AgentID]
	takesTurns := plan.HasOwnTurns() || a.row.awaitsSite(&site) || (known && len(m.index.concurrencyLimitsOf(&a.row, ordinal, &site)) > 0)
	if a.wave < len(a.waves) || takesTurns {
		c.Announce = api.AnnounceAsk
	}
	c.Terms = &api.Terms{
		Gates: plan.Gates, FetchAhead: plan.FetchAhead, FetchWindows: api.FormatWindows(plan.FetchWindows), Urgent: plan.Urgent, Force: plan.Force,
		Turn: takesTurns, Timeout: api.Duration(plan.CommandTimeout()), Soak: plan.Soak, End: a.row.latestDeadline(),
		AloneUntil:         slices.MinFunc([]time.Time{c.Deadline, a.row.ExpiresAt}, time.Time.Compare),
		IgnoreWindowsUntil: a.row.planWithOverrideEnd().IgnoreWindowsUntil,
		SkipsEmpty:         a.row.installsPatchSet(),
	}
	if known {
		c.Terms.AtOnce = m.index.goesBackAtOnce(&a.row, ordinal)
	}
	if plan.OverrideHoldsAfter > 0 {
		c.Terms.HoldsEnd = a.row.CreatedAt.Add(time.Duration(plan.OverrideHoldsAfter))
	}
}

// Soak is a succeeded command whose machine is still being observed before it counts as a success.
type Soak struct {
	Command api.Command
	// Until is when the machine's short turn can end or, after that, the soak.
	Until time.Time
	// Checked means that the agent runs health checks during the soak. Otherwise it only polls.
	Checked bool
}

// Soaks returns an agent's succeeded commands whose observation period has not ended. If there are none, it does not
// access the store.
func (m *Machine) Soaks(agentID string) (soaks []Soak) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok := m.index.ordinals[agentID]
	if !ok {
		return nil
	}
	for _, a := range m.index.active {
		if !a.soaking.Contains(ordinal) || !a.row.closedAt().IsZero() {
			continue
		}
		var row executionRow
		if m.readLocked(executionKey(a.row.ID, ordinal), &row) {
			soaks = append(soaks, Soak{a.row.latestTry(agentID, m.index.agents[ordinal].region, &row), cmp.Or(row.Evidence.TurnUntil, row.Evidence.SoakUntil), row.Evidence.Announces})
		}
	}
	return soaks
}
