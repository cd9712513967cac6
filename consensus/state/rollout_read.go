package state

import (
	"encoding/binary"
	"maps"
	"slices"

	"redflag/api"
)

// Rollout returns a rollout with its counts.
func (m *Machine) Rollout(id string) (api.Rollout, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.rolloutLocked(id)
}

// Rollouts returns all rollouts with their counts, newest first.
func (m *Machine) Rollouts() []api.Rollout {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var out []api.Rollout
	for _, id := range m.rolloutIDsLocked() {
		if r, ok := m.rolloutLocked(id); ok {
			out = append(out, r)
		}
	}
	return out
}

// RolloutsBefore returns up to limit rollouts that were created before a log index,
// newest first; 0 starts at the newest. next is the index for the following call,
// or 0 at the end.
func (m *Machine) RolloutsBefore(index uint64, limit int) (out []api.Rollout, next uint64) {
	limit = clampPageSize(limit)
	m.mu.RLock()
	defer m.mu.RUnlock()
	from, to := kindSpan(keyOrder)
	if index > 0 {
		to = orderKey(index)
	}
	it, err := m.rowsLocked(from, to)
	if err != nil {
		return nil, 0
	}
	defer func() { m.fail(it.Close()) }()
	at := uint64(0)
	for ok := it.Last(); ok; ok = it.Prev() {
		if len(out) == limit {
			return out, at
		}
		at = binary.BigEndian.Uint64(it.Key()[1:])
		if r, ok := m.rolloutLocked(string(it.Value())); ok {
			out = append(out, r)
		}
	}
	return out, 0
}

// rolloutIDsLocked returns the ids of all rollouts, newest first.
func (m *Machine) rolloutIDsLocked() []string {
	if m.closed {
		return nil
	}
	var ids []string
	from, to := kindSpan(keyOrder)
	m.fail(scanRows(m.db, from, to, func(_, value []byte) (bool, error) {
		ids = append(ids, string(value))
		return true, nil
	}))
	slices.Reverse(ids)
	return ids
}

func (m *Machine) rolloutLocked(id string) (api.Rollout, bool) {
	var row rolloutRow
	var p progressRow
	if !m.readLocked(idKey(keyRollout, id), &row) || !m.readLocked(idKey(keyProgress, id), &p) {
		return api.Rollout{}, false
	}
	out := api.Rollout{
		ID: row.ID, Kind: row.Kind, Artifact: row.Artifact, Version: row.Version,
		Selector: row.Selector, CorrelationID: row.CorrelationID, CreatedBy: row.CreatedBy, CreatedBecause: row.Because,
		CreatedAt: row.CreatedAt, ExpiresAt: row.ExpiresAt, Renews: row.Renews, State: p.State, Reason: p.reason(),
		Plan: *row.planWithOverrideEnd(), RollbackOf: row.RollbackOf, Undoes: row.Undoes, RetryOf: row.RetryOf, FollowUpOf: row.FollowUpOf,
		Agents: row.Agents + p.Joined, Wave: p.Wave, Waves: len(waveTotals(&row)), Released: p.Released, OpenWave: p.waveCounts(),
		Counts: map[api.State]int{}, MovedAt: p.MovedAt, Cause: causeOf(p.State, p.Reason, p.Halt),
		Lost: p.Evidence.Lost, Unwell: p.Evidence.Unwell, Ready: p.Evidence.Ready, Absent: int(p.absentAgents().GetCardinality()),
	}
	out.NoRollback = m.index.patchSetOf(&row).isReleaseUpgrade() || m.isIrreversibleLocked(row.Artifact, row.Version)
	out.StandIns = m.index.standInIDs(&p)
	if p.Evidence.Soaking > 0 && row.closedAt().IsZero() {
		out.Soaking = p.Evidence.Soaking
		out.SoakUntil = p.SoakUntil
	}
	if p.Evidence.Concerns > 0 {
		out.Concerns = m.concernsLocked(id)
	}
	if a := m.index.byID[id]; a != nil {
		out.Offline = a.countOffline()
		if row.closedAt().IsZero() {
			// Released is computed from the agents that still wait, because a command can end before its wave opens.
			out.Released = out.Agents - int(a.waiting.GetCardinality())
		}
	}
	m.index.showStop(&row, &out)
	if a := m.index.byID[id]; a != nil {
		a.showDone(&p, &out)
	}
	for _, name := range slices.Sorted(maps.Keys(p.Regions)) {
		r := p.Regions[name]
		counts := r.effectiveCounts()
		out.Regions = append(out.Regions, api.RegionCounts{Region: name, Counts: counts, Transfer: r.Transfer})
		for state, n := range counts {
			out.Counts[state] += n
		}
		out.Transfer.Add(r.Transfer)
	}
	return out, true
}
