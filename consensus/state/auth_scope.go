package state

import (
	"cmp"
	"slices"

	"redflag/api"
)

// An operator with a scope steers what lies inside it. This file decides what does, for the state and for the handlers.

// inside reports whether a selector can reach no agent outside of a scope.
func (x *index) inside(s api.Selector, scope *api.Selector) bool {
	if scope == nil || scope.Contains(s) {
		return true
	}
	return len(s.Agents) > 0 && !slices.ContainsFunc(s.Agents, func(id string) bool {
		ordinal, ok := x.ordinals[id]
		return !ok || !scope.Matches(&x.rows[ordinal].Agent)
	})
}

// steerable reports whether a rollout, a command or an assignment lies inside a scope. To steer a follow-up or a retry
// can change the rollout that it follows, so that must lie inside too.
func (x *index) steerable(get getter, id string, scope *api.Selector) bool {
	if scope == nil {
		return true
	}
	if rollout, agent, ok := api.SplitCommandID(id); ok {
		return x.inside(api.Selector{Agents: []string{agent}}, scope) && x.steerable(get, rollout, scope)
	}
	row, original := rolloutRow{ID: id}, rolloutRow{}
	known := get(idKey(keyRollout, id), &row)
	if known && !x.inside(row.Selector, scope) {
		return false
	}
	if a := x.assignmentOf(&row); a != nil { // it outlives its rollout
		return x.inside(a.row.Selector, scope)
	}
	if b := x.blockNamed(id); b != nil && !known { // it outlives both
		return x.inside(b.Selector, scope)
	}
	return known && (!get(idKey(keyRollout, cmp.Or(row.FollowUpOf, id)), &original) || x.inside(original.Selector, scope))
}

// steers reports whether the operator may steer a rollout, a command or an assignment.
func (r requested[B]) steers(id string) bool {
	return r.tx.machine.index.steerable(r.tx.get, id, r.by.Scope)
}

// reaches reports whether the operator may act on all agents of a bitmap. A rollout keeps its members when their labels change.
func (r requested[B]) reaches(members []byte) bool {
	if r.by.Scope == nil {
		return true
	}
	named, err := decodeBitmap(members)
	return err == nil && named.AndCardinality(r.tx.machine.index.selected(*r.by.Scope)) == named.GetCardinality()
}

// Inside reports whether a selector can reach no agent outside of a scope, which is nil for all agents.
func (m *Machine) Inside(s api.Selector, scope *api.Selector) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.inside(s, scope)
}

// Steerable reports whether a rollout, a command or an assignment lies inside a scope, which is nil for all agents.
func (m *Machine) Steerable(id string, scope *api.Selector) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.steerable(m.readLocked, id, scope)
}
