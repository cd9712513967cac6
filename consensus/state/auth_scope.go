package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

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
	return r.tx.machine.steerable(r.tx.get, id, r.by.Scope)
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
	return m.index.owned(s, scope)
}

// Steerable reports whether a rollout, a command or an assignment lies inside a scope, which is nil for all agents.
func (m *Machine) Steerable(id string, scope *api.Selector) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.steerable(m.readLocked, id, scope)
}

// owned is inside for a selector that may be older than the labels of the agents that it names.
func (x *index) owned(s api.Selector, scope *api.Selector) bool {
	_, namesOthers := api.Selector{Labels: s.Labels, Regions: s.Regions}.Within(scope)
	return namesOthers == nil && x.inside(s, scope)
}

// foreign reports whether the labels or regions of a selector rule out every agent of a scope.
func foreign(s api.Selector, scope *api.Selector) bool {
	if scope == nil {
		return false
	}
	for key, values := range s.Labels {
		if own, ok := scope.Labels[key]; ok && disjoint(strings.Split(own, ","), strings.Split(values, ",")) {
			return true
		}
	}
	return len(s.Regions) > 0 && len(scope.Regions) > 0 && disjoint(s.Regions, scope.Regions)
}

func disjoint(a, b []string) bool {
	return !slices.ContainsFunc(a, func(v string) bool { return slices.Contains(b, v) })
}

// foreignRollout reports whether a rollout or an assignment was made for others than the agents of a scope.
func (x *index) foreignRollout(get getter, id string, scope *api.Selector) bool {
	row := rolloutRow{ID: id}
	get(idKey(keyRollout, id), &row)
	if a := x.assignmentOf(&row); a != nil && foreign(a.row.Selector, scope) {
		return true
	}
	var original rolloutRow
	if retried, _, ok := api.SplitCommandID(row.RetryOf); ok { // such a retry names only its agent
		get(idKey(keyRollout, retried), &original)
	}
	return foreign(row.Selector, scope) || foreign(original.Selector, scope)
}

// steerable is that of the index, for the cluster's level. A command concerns only its agent, also in a wider rollout.
func (m *Machine) steerable(get getter, id string, scope *api.Selector) bool {
	x := m.index
	if scope == nil || m.Level() < levelScopes {
		return x.steerable(get, id, scope)
	}
	if rollout, agent, ok := api.SplitCommandID(id); ok {
		return x.inside(api.Selector{Agents: []string{agent}}, scope) && !x.foreignRollout(get, rollout, scope)
	}
	return x.steerable(get, id, scope) && !x.foreignRollout(get, id, scope)
}

// EventInside reports whether an unresolved event concerns only agents of a scope, which is nil for all agents.
func (m *Machine) EventInside(id uint64, scope *api.Selector) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.eventInside(m.readLocked, id, scope)
}

func (m *Machine) eventInside(get getter, id uint64, scope *api.Selector) bool {
	if scope == nil {
		return true
	}
	e, ok := eventAt(get, unresolvedKey(id))
	agents, err := DecodeAgents(e.Agents)
	if !ok || err != nil {
		return false
	}
	x := m.index
	rollout, _, _ := strings.Cut(e.Subject, "/")
	switch e.Kind {
	case api.EventRolloutHalted, api.EventRolloutFailing, api.EventRolloutWaiting, api.EventRolloutFinished:
		return m.steerable(get, rollout, scope)
	case api.EventUpdatesBlocked:
		wider := func(b *block) bool { return b.Rollout == rollout && !x.liesInside(b, scope) }
		return m.steerable(get, rollout, scope) && !slices.ContainsFunc(x.blocks, wider)
	case api.EventRegionSilent: // it stands for the region's nodes too
		return false
	case api.EventAllowanceLow, api.EventAllowanceWaiting, api.EventSiteCopies:
		site := api.Selector{Labels: map[string]string{"site": e.Subject}}
		return x.allInside(roaring.Or(agents, x.selected(site)), scope)
	default:
		return x.allInside(agents, scope)
	}
}

// allInside reports whether a set has agents, and only those of a scope. They may be revoked.
func (x *index) allInside(agents *roaring.Bitmap, scope *api.Selector) bool {
	for it := agents.Iterator(); it.HasNext(); {
		ordinal := int64(it.Next())
		if ordinal >= int64(len(x.rows)) || x.rows[ordinal] == nil || !scope.Matches(&x.rows[ordinal].Agent) {
			return false
		}
	}
	return !agents.IsEmpty()
}

// TokenInside reports whether a registration token can enrol only agents of a scope, which is nil for all agents.
func TokenInside(t api.Token, scope *api.Selector) bool {
	enrols := api.Selector{Labels: t.Labels, Regions: strings.Fields(t.Region)}
	return scope == nil || (t.Kind == api.TokenAgent && scope.Contains(enrols))
}
