package state

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// Matching returns the agents that match a selector, including revoked ones.
func (m *Machine) Matching(s api.Selector) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	set := m.index.selected(s)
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

// UnfinishedOf returns the members on which a rollout has yet to finish.
func (m *Machine) UnfinishedOf(rolloutID string) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if a := m.index.byID[rolloutID]; a != nil {
		return roaring.And(roaring.Or(a.unfinishedSet(), a.waiting), m.index.all)
	}
	return roaring.New()
}

// Recount replaces the figures of a rollout by those of some of its members. A rollout that has finished on these is done.
func (m *Machine) Recount(r *api.Rollout, members *roaring.Bitmap) {
	c := recount{Rollout: r, regions: map[string]*api.RegionCounts{}}
	r.Agents, r.Counts, r.Transfer, r.OpenWave = int(members.GetCardinality()), map[api.State]int{}, api.Transfer{}, api.WaveCounts{}
	r.Regions, r.Concerns, r.MovedAt, r.SoakUntil = nil, nil, r.CreatedAt, time.Time{}
	released, wave, offline := m.wavesOf(r.ID, members)
	r.Released, r.Offline = int(released.GetCardinality()), int(offline.GetCardinality())
	r.Absent = int(m.AbsentOf(r.ID).AndCardinality(members))
	v, ok := m.openView(r.ID, "", "")
	if !ok {
		return
	}
	defer func() { m.fail(v.rows.Close()) }()
	for it := members.Iterator(); it.HasNext(); {
		ordinal := it.Next()
		row, err := v.execution(ordinal)
		m.fail(err)
		c.add(v.agents[ordinal], &v.rollout, row, wave.Contains(ordinal) && !offline.Contains(ordinal))
	}
	r.OpenWave.Offline = int(offline.AndCardinality(wave))
	c.finish(v.rollout.closedAt().IsZero())
}

// wavesOf returns those of some members of a rollout that are released, in the open wave, and offline.
func (m *Machine) wavesOf(id string, members *roaring.Bitmap) (released, wave, offline *roaring.Bitmap) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.byID[id]
	if a == nil {
		return members, members, roaring.New()
	}
	released = roaring.AndNot(members, a.waiting)
	return released, roaring.And(released, cmp.Or(a.current, released)), roaring.FastAnd(members, a.offline, a.unfinishedSet())
}

// recount adds up the members of a rollout.
type recount struct {
	*api.Rollout
	regions  map[string]*api.RegionCounts
	evidence tally
}

// add counts a member. x is its execution row, or nil.
func (c *recount) add(agent member, rollout *rolloutRow, x *executionRow, inWave bool) {
	state := rollout.stateOf(x)
	if x == nil {
		x = &executionRow{}
	} else {
		state = rollout.result(x)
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
	c.evidence.add(x, 1)
	e := &x.Evidence
	if e.soaks() && e.SoakUntil.After(c.SoakUntil) {
		c.SoakUntil = e.SoakUntil
	}
	if e.Concern != "" {
		c.Concerns = append(c.Concerns, e.concern(agent.id, x.State))
	}
	if !inWave {
		return
	}
	switch c.OpenWave.Agents++; {
	case x.good():
		c.OpenWave.Succeeded++
	case x.bad():
		c.OpenWave.Failed++
	}
}

var worstFirst = []api.ConcernKind{api.ConcernUnwell, api.ConcernLost, api.ConcernSilent, api.ConcernReturned}

// finish stores the sums. Only a rollout that is open still soaks.
func (c *recount) finish(open bool) {
	for _, name := range slices.Sorted(maps.Keys(c.regions)) {
		c.Regions = append(c.Regions, *c.regions[name])
	}
	slices.SortStableFunc(c.Concerns, func(a, b api.Concern) int { return slices.Index(worstFirst, a.Kind) - slices.Index(worstFirst, b.Kind) })
	c.Concerns = c.Concerns[:min(len(c.Concerns), maxConcerns)]
	c.Lost, c.Unwell, c.Ready, c.Soaking = c.evidence.Lost, c.evidence.Unwell, c.evidence.Ready, c.evidence.Soaking
	if !open {
		c.Soaking, c.SoakUntil = 0, time.Time{}
	}
	if c.State == api.RolloutRunning && c.Unfinished()+c.Soaking == 0 {
		c.State = api.RolloutDone
	}
}

// Foreign reports whether a rollout was made for others than the agents of a scope. It still has those members that
// have changed hands since.
func (m *Machine) Foreign(rolloutID string, scope *api.Selector) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.foreignRollout(m.readLocked, rolloutID, scope)
}
