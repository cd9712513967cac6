package state

import (
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// maxRowsRead limits how many execution rows are read to find the times of soaks and retries for a forecast.
const maxRowsRead = 1000

// RemainingWork describes the unfinished part of a rollout, for a forecast of when it will end. The caller may change
// its bitmaps.
type RemainingWork struct {
	ID                        string
	Kind                      api.Kind
	Artifact, Version, Undoes string
	Plan                      api.Plan
	// Expires is zero if the rollout renews itself.
	Expires time.Time
	// Verdict returns why an agent must not begin. It does not check concurrency limits.
	Verdict func(ordinal uint32, now time.Time) api.Wait
	// InLaterWave is the reason to wait for agents whose wave has not opened.
	InLaterWave api.Wait

	// Released has the unfinished agents of the opened waves. Sent has the agents that have received their command.
	// Rebooting has the agents that only have a reboot left.
	Released, Sent, Rebooting *roaring.Bitmap
	// AtOnce has the agents of a rollback that do not wait for their maintenance windows, and have yet to begin.
	AtOnce *roaring.Bitmap
	// Retries has the earliest time of the next try, for up to maxRowsRead agents that wait for one.
	Retries map[uint32]time.Time
	// Refills means that other agents can replace offline ones in the current wave. Later lists the waves after it.
	Refills bool
	Later   []PlannedWave
	// Proof is when the first agent that has changed can count as a success of the open wave. It is zero if none has
	// changed.
	Proof time.Time
}

// RemainingWork returns the unfinished part of each active rollout, the oldest first. If only is not empty, it
// returns just the rollout with that ID.
func (m *Machine) RemainingWork(only string) (all []RemainingWork) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, a := range m.index.active {
		if only == "" || only == a.row.ID {
			all = append(all, m.remainingWorkLocked(a))
		}
	}
	return all
}

func (m *Machine) remainingWorkLocked(a *activeRollout) RemainingWork {
	r := &a.row
	c := RemainingWork{
		ID: r.ID, Kind: r.Kind, Artifact: r.Artifact, Version: r.Version, Undoes: r.Undoes, Plan: *r.planWithOverrideEnd(),
		Released: roaring.And(a.unfinishedSet(), m.index.all), Sent: a.open.Clone(), Rebooting: a.halfway.Clone(),
	}
	c.AtOnce = m.index.goingBackAtOnce(r, roaring.AndNot(roaring.Or(c.Released, a.waiting), a.halfway))
	c.Retries = map[uint32]time.Time{}
	for it := a.retries.Iterator(); it.HasNext() && len(c.Retries) < maxRowsRead; {
		var x executionRow
		ordinal := it.Next()
		m.readLocked(executionKey(r.ID, ordinal), &x)
		c.Retries[ordinal] = x.NotBefore
	}
	if !r.Renews {
		c.Expires = r.ExpiresAt
	}
	displaced := m.displacedOfLocked(a)
	c.Verdict = func(ordinal uint32, now time.Time) api.Wait {
		m.mu.RLock()
		defer m.mu.RUnlock()
		current := m.index.byID[c.ID]
		if current == nil || !current.hasUnfinishedCommand(ordinal) {
			// The rollout or the agent's command has finished since remainingWorkLocked was called.
			return api.Wait{}
		}
		return m.index.verdict(candidate{ordinal: ordinal, rollout: current, displaced: displaced.Contains(ordinal), now: now, notBefore: c.Retries[ordinal]})
	}
	if a.wave < len(a.waves) {
		c.InLaterWave = a.waitForLaterWave()
		c.Refills = !a.hasFixedWave() || m.index.takesStandIns(a) || a.waiting.Intersects(m.index.brokenAgentsFor(r))
		c.Proof = m.firstSuccessTimeLocked(a)
		c.Later = m.index.plannedWaves(r, a.waves[a.wave:], a.waves[a.wave-1], roaring.And(a.waiting, m.index.all))
	}
	return c
}

func (m *Machine) displacedOfLocked(a *activeRollout) *roaring.Bitmap {
	set := roaring.New()
	p := progressRow{}
	if !a.offline.IsEmpty() && m.readLocked(idKey(keyProgress, a.row.ID), &p) {
		for it := roaring.And(a.offline, a.unfinishedSet()).Iterator(); it.HasNext(); {
			ordinal := it.Next()
			setMembership(set, ordinal, m.hasLostPlace(a, ordinal, &p))
		}
	}
	return set
}

func (m *Machine) firstSuccessTimeLocked(a *activeRollout) (first time.Time) {
	var p progressRow
	m.readLocked(idKey(keyProgress, a.row.ID), &p)
	if p.waveCounts().Succeeded > 0 || p.Accepted == p.Wave || a.soaking.GetCardinality() > maxRowsRead {
		return a.row.CreatedAt
	}
	for it := a.soaking.Iterator(); it.HasNext(); {
		var x executionRow
		if m.readLocked(executionKey(a.row.ID, it.Next()), &x) && (first.IsZero() || x.Evidence.SoakUntil.Before(first)) {
			first = x.Evidence.SoakUntil
		}
	}
	return first
}

// Ordinal returns the number that stands for an agent in bitmaps.
func (m *Machine) Ordinal(agentID string) (ordinal uint32, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok = m.index.ordinals[agentID]
	return ordinal, ok
}

// UnfinishedCommands returns the unfinished commands of an agent, in the order of their rollouts.
func (m *Machine) UnfinishedCommands(agentID string) (all []api.Command) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok := m.index.ordinals[agentID]
	for _, a := range m.index.active {
		if !ok || !a.hasUnfinishedCommand(ordinal) {
			continue
		}
		var row *executionRow
		if x := new(executionRow); m.readLocked(executionKey(a.row.ID, ordinal), x) {
			row = x
		}
		all = append(all, a.row.latestTry(agentID, m.index.agents[ordinal].region, row))
	}
	return all
}

// PlanOf returns the kind and the plan of an unfinished rollout. It only reads memory.
func (m *Machine) PlanOf(rolloutID string) (_ api.Kind, _ api.Plan, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if a := m.index.byID[rolloutID]; a != nil {
		return a.row.Kind, *a.row.planWithOverrideEnd(), true
	}
	return "", api.Plan{}, false
}

// planWithOverrideEnd returns the rollout's plan. If the plan ignores maintenance windows, the result also says when
// that exception ends. The end is not stored, so it is computed here. The caller must not change the result.
func (r *rolloutRow) planWithOverrideEnd() *api.Plan {
	if !r.Plan.IgnoreWindows {
		return &r.Plan
	}
	return new(waits.WithLiftEnd(r.Plan, r.CreatedAt))
}
