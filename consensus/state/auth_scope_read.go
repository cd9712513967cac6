package state

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// MatchingWithRevoked returns the agents that match a selector, including revoked ones.
func (m *Machine) MatchingWithRevoked(s api.Selector) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	set := m.index.selectAgents(s)
	for _, ordinal := range roaring.Flip(m.index.all, 0, uint64(len(m.index.rows))).ToArray() {
		if row := m.index.rows[ordinal]; row != nil && s.Matches(&row.Agent) {
			set.Add(ordinal)
		}
	}
	return set
}

// MembersOf returns the agents of a rollout.
func (m *Machine) MembersOf(rolloutID string) *roaring.Bitmap {
	v, ok := m.openView(rolloutID, "", "")
	if !ok {
		return roaring.New()
	}
	m.fail(v.rows.Close())
	return v.members
}

// UnfinishedAgentsOf returns the enrolled agents on which a rollout has not finished yet.
func (m *Machine) UnfinishedAgentsOf(rolloutID string) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if a := m.index.byID[rolloutID]; a != nil {
		return roaring.And(roaring.Or(a.unfinishedSet(), a.waiting), m.index.all)
	}
	return roaring.New()
}

// Recount recomputes the counts in r from only the given member agents. A running rollout is shown as done if it has
// finished on all of these agents.
func (m *Machine) Recount(r *api.Rollout, members *roaring.Bitmap) {
	c := recount{Rollout: r, regions: map[string]*api.RegionCounts{}}
	r.Agents = int(members.GetCardinality())
	r.Counts = map[api.State]int{}
	r.Transfer = api.Transfer{}
	r.OpenWave = api.WaveCounts{}
	r.Regions = nil
	r.Concerns = nil
	r.MovedAt = r.CreatedAt
	r.SoakUntil = time.Time{}
	released, wave, offline := m.splitByWave(r.ID, members)
	r.Released = int(released.GetCardinality())
	r.Offline = int(offline.GetCardinality())
	r.Absent = int(m.AbsentAgentsOf(r.ID).AndCardinality(members))
	v, ok := m.openView(r.ID, "", "")
	if !ok {
		return
	}
	defer func() { m.fail(v.rows.Close()) }()
	for it := members.Iterator(); it.HasNext(); {
		ordinal := it.Next()
		row, err := v.readExecution(ordinal)
		m.fail(err)
		c.addMember(v.agents[ordinal], &v.rollout, row, wave.Contains(ordinal) && !offline.Contains(ordinal))
	}
	r.OpenWave.Offline = int(offline.AndCardinality(wave))
	c.storeSums(v.rollout.closedAt().IsZero())
}

// splitByWave returns three subsets of the given members of a rollout: those whose wave has opened, those in the
// current wave, and those that are offline.
func (m *Machine) splitByWave(id string, members *roaring.Bitmap) (released, wave, offline *roaring.Bitmap) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.byID[id]
	if a == nil {
		return members, members, roaring.New()
	}
	released = roaring.AndNot(members, a.waiting)
	return released, roaring.And(released, cmp.Or(a.current, released)), roaring.FastAnd(members, a.offline, a.unfinishedSet())
}

// recount sums up the results of some members of a rollout.
type recount struct {
	*api.Rollout
	regions  map[string]*api.RegionCounts
	evidence tally
}

// addMember adds one agent's command to the sums. x is the command's stored state, or nil if the command has none
// yet.
func (c *recount) addMember(agent member, rollout *rolloutRow, x *executionRow, inWave bool) {
	state := rollout.stateOf(x)
	if x == nil {
		x = &executionRow{}
	} else {
		state = rollout.effectiveState(x)
	}
	region := cmp.Or(c.regions[agent.region], &api.RegionCounts{Region: agent.region, Counts: map[api.State]int{}})
	c.regions[agent.region] = region
	region.Counts[state]++
	c.Counts[state]++
	if x.Transfer != nil {
		region.Transfer.Add(*x.Transfer)
		c.Transfer.Add(*x.Transfer)
	}
	c.MovedAt = slices.MaxFunc([]time.Time{c.MovedAt, x.LeasedAt, x.StartedAt, x.EndedAt}, time.Time.Compare)
	c.evidence.addCommand(x, 1)
	e := &x.Evidence
	if e.isSoaking() && e.SoakUntil.After(c.SoakUntil) {
		c.SoakUntil = e.SoakUntil
	}
	if e.Concern != "" {
		c.Concerns = append(c.Concerns, e.toConcern(agent.id, x.State))
	}
	if !inWave {
		return
	}
	c.OpenWave.Agents++
	switch {
	case x.countsAsSuccess():
		c.OpenWave.Succeeded++
	case x.countsAsFailure():
		c.OpenWave.Failed++
	}
}

var worstFirst = []api.ConcernKind{api.ConcernUnwell, api.ConcernLost, api.ConcernSilent, api.ConcernReturned}

// storeSums writes the sums into the rollout. open is false for a cancelled or expired rollout. Such a rollout
// reports no agents as soaking (being watched for their health after the change).
func (c *recount) storeSums(open bool) {
	for _, name := range slices.Sorted(maps.Keys(c.regions)) {
		c.Regions = append(c.Regions, *c.regions[name])
	}
	slices.SortStableFunc(c.Concerns, func(a, b api.Concern) int { return slices.Index(worstFirst, a.Kind) - slices.Index(worstFirst, b.Kind) })
	c.Concerns = c.Concerns[:min(len(c.Concerns), maxConcerns)]
	c.Lost = c.evidence.Lost
	c.Unwell = c.evidence.Unwell
	c.Ready = c.evidence.Ready
	c.Soaking = c.evidence.Soaking
	if !open {
		c.Soaking = 0
		c.SoakUntil = time.Time{}
	}
	if c.State == api.RolloutRunning && c.Unfinished()+c.Soaking == 0 {
		c.State = api.RolloutDone
	}
}

// IsRolloutOutsideScope reports whether a rollout's selector rules out every agent of a scope. The rollout may still
// have members that have moved into the scope since.
func (m *Machine) IsRolloutOutsideScope(rolloutID string, scope *api.Selector) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.isRolloutOutsideScope(m.readLocked, rolloutID, scope)
}
