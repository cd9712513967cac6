package state

import (
	"slices"
	"time"

	"redflag/api"
)

// maxConcerns is the number of concerns that a rollout lists.
const maxConcerns = 20

// concernsLocked returns the first concerns of a rollout, the worst first.
func (m *Machine) concernsLocked(rolloutID string) (out []api.Concern) {
	prefix := concernPrefix(rolloutID)
	m.fail(scanRows(m.db, prefix, prefixEnd(prefix), func(key, _ []byte) (bool, error) {
		var row executionRow
		ordinal := ordinalOf(key)
		_, err := getRow(m.db, executionKey(rolloutID, ordinal), &row)
		out = append(out, row.Evidence.concern(m.index.agents[ordinal].id, row.State))
		return len(out) < maxConcerns, err
	}))
	return out
}

// concern returns the concern about an agent whose command is in a state.
func (e *evidence) concern(agentID string, state api.State) api.Concern {
	return api.Concern{AgentID: agentID, Kind: e.Concern, Since: e.Since, State: state, Phase: e.Phase, Problem: e.Problem}
}

// Instruct tells an agent that announces its changes what the rollout of a command needs from it.
func (m *Machine) Instruct(c *api.Command) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.byID[c.RolloutID]
	if a == nil {
		return
	}
	c.Announce, c.Soaks = api.AnnounceTell, a.hasSoak()
	plan := &a.row.Plan
	if a.wave < len(a.waves) || plan.TakesTurns() {
		c.Announce = api.AnnounceAsk
	}
	c.Terms = &api.Terms{
		Gates: plan.Gates, FetchAhead: plan.FetchAhead, FetchWindows: api.FormatWindows(plan.FetchWindows), Urgent: plan.Urgent,
		Turn: plan.TakesTurns(), Timeout: api.Duration(plan.CommandTimeout()), End: a.row.end(),
		AloneUntil:         slices.MinFunc([]time.Time{c.Deadline, a.row.ExpiresAt}, time.Time.Compare),
		IgnoreWindowsUntil: a.row.datedPlan().IgnoreWindowsUntil,
		SkipsEmpty:         a.row.addsUp() && m.Level() >= LevelBlocks,
	}
	if plan.OverrideHoldsAfter > 0 {
		c.Terms.HoldsEnd = a.row.CreatedAt.Add(time.Duration(plan.OverrideHoldsAfter))
	}
}

// Soak is a succeeded command whose soak has not ended.
type Soak struct {
	Command api.Command
	Until   time.Time
	// Checked means that the agent has promised to check its machine. Agents of earlier versions only poll.
	Checked bool
}

// Soaks returns the soaks of an agent. For an agent without any it does not access the store.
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
			soaks = append(soaks, Soak{a.row.command(agentID, m.index.agents[ordinal].region, &row), row.Evidence.SoakUntil, row.Evidence.Announces})
		}
	}
	return soaks
}
