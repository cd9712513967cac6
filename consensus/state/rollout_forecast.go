package state

import (
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// maxRowsRead bounds the soaks, and the retries, whose times a Course has.
const maxRowsRead = 1000

// Course is what is left of a rollout. Its sets are the caller's.
type Course struct {
	ID                        string
	Kind                      api.Kind
	Artifact, Version, Undoes string
	Plan                      api.Plan
	// Expires is zero if the rollout renews itself.
	Expires time.Time
	// Verdict returns why a member must not begin, apart from its turn.
	Verdict func(ordinal uint32, now time.Time) api.Wait
	// InLaterWave is the wait of the agents in Later while nothing stops them.
	InLaterWave api.Wait

	// Released have not finished their commands. Sent are those of them that have got them, and Restarting those that
	// only have their restart left.
	Released, Sent, Rebooting *roaring.Bitmap
	// Retries has the earliest time of the next try, for the first of those that wait for one.
	Retries map[uint32]time.Time
	// Refills is that of the open wave, and Later are the waves after it.
	Refills bool
	Later   []PlannedWave
	// Proof is when the first agent that has changed can count as a success of the open wave. It is zero if none has changed.
	Proof time.Time
}

// Courses returns the courses of all unfinished rollouts, the oldest first, or with an ID only that of one.
func (m *Machine) Courses(only string) (all []Course) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, a := range m.index.active {
		if only == "" || only == a.row.ID {
			all = append(all, m.courseLocked(a))
		}
	}
	return all
}

func (m *Machine) courseLocked(a *activeRollout) Course {
	r := &a.row
	c := Course{
		ID: r.ID, Kind: r.Kind, Artifact: r.Artifact, Version: r.Version, Undoes: r.Undoes, Plan: *r.datedPlan(),
		Released: roaring.And(a.unfinishedSet(), m.index.all), Sent: a.open.Clone(), Rebooting: a.halfway.Clone(),
	}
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
		if current == nil || !current.unfinished(ordinal) { // it has finished meanwhile
			return api.Wait{}
		}
		return m.index.verdict(candidate{ordinal: ordinal, rollout: current, displaced: displaced.Contains(ordinal), now: now, notBefore: c.Retries[ordinal]})
	}
	if a.wave < len(a.waves) {
		c.InLaterWave = a.laterWave()
		c.Refills = !a.named() || m.index.takesStandIns(a) || a.waiting.Intersects(m.index.brokenFor(r))
		c.Proof = m.proofLocked(a)
		c.Later = m.index.plannedWaves(r, a.waves[a.wave:], a.waves[a.wave-1], roaring.And(a.waiting, m.index.all))
	}
	return c
}

func (m *Machine) displacedOfLocked(a *activeRollout) *roaring.Bitmap {
	set, p := roaring.New(), progressRow{}
	if !a.offline.IsEmpty() && m.Level() >= LevelEvidence && m.readLocked(idKey(keyProgress, a.row.ID), &p) {
		for it := roaring.And(a.offline, a.unfinishedSet()).Iterator(); it.HasNext(); {
			ordinal := it.Next()
			include(set, ordinal, m.displaced(a, ordinal, &p))
		}
	}
	return set
}

func (m *Machine) proofLocked(a *activeRollout) (first time.Time) {
	var p progressRow
	m.readLocked(idKey(keyProgress, a.row.ID), &p)
	if p.wave().Succeeded > 0 || p.Accepted == p.Wave || a.soaking.GetCardinality() > maxRowsRead {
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

// Ordinal returns the number by which sets name an agent.
func (m *Machine) Ordinal(agentID string) (ordinal uint32, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok = m.index.ordinals[agentID]
	return ordinal, ok
}

// Unfinished returns the unfinished commands of an agent, in the order of their rollouts.
func (m *Machine) Unfinished(agentID string) (all []api.Command) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok := m.index.ordinals[agentID]
	for _, a := range m.index.active {
		if !ok || !a.unfinished(ordinal) {
			continue
		}
		var row *executionRow
		if x := new(executionRow); m.readLocked(executionKey(a.row.ID, ordinal), x) {
			row = x
		}
		all = append(all, a.row.command(agentID, m.index.agents[ordinal].region, row))
	}
	return all
}

// PlanOf returns the kind and the plan of an unfinished rollout. It only reads memory.
func (m *Machine) PlanOf(rolloutID string) (_ api.Kind, _ api.Plan, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if a := m.index.byID[rolloutID]; a != nil {
		return a.row.Kind, *a.row.datedPlan(), true
	}
	return "", api.Plan{}, false
}

// datedPlan returns the plan for readers, with the time that is not stored. The caller must not change it.
func (r *rolloutRow) datedPlan() *api.Plan {
	if !r.Plan.IgnoreWindows {
		return &r.Plan
	}
	return new(waits.WithLiftEnd(r.Plan, r.CreatedAt))
}
