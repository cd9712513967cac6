package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// An operator with a scope may control only the rollouts, commands and events inside that scope. This file decides
// what is inside, both for the state machine and for the API handlers.

// isInScope reports whether a selector can match only agents inside a scope. A nil scope means all agents.
func (x *index) isInScope(s api.Selector, scope *api.Selector) bool {
	if scope == nil || scope.Contains(s) {
		return true
	}
	return len(s.Agents) > 0 && !slices.ContainsFunc(s.Agents, func(id string) bool {
		ordinal, ok := x.ordinals[id]
		return !ok || !scope.Matches(&x.rows[ordinal].Agent)
	})
}

// isControllable reports whether the rollout, command or assignment (the record of which version machines should
// have) with this ID is inside a scope. For a retry or a follow-up (a rollout for machines that come later), the
// original rollout must be inside the scope too. The reason is that pausing or resuming one of these rollouts affects
// the other.
func (x *index) isControllable(get getter, id string, scope *api.Selector) bool {
	if scope == nil {
		return true
	}
	if rollout, agent, ok := api.SplitCommandID(id); ok {
		return x.isInScope(api.Selector{Agents: []string{agent}}, scope) && x.isControllable(get, rollout, scope)
	}
	row := rolloutRow{ID: id}
	original := rolloutRow{}
	known := get(idKey(keyRollout, id), &row)
	if known && !x.isInScope(row.Selector, scope) {
		return false
	}
	if a := x.assignmentOf(&row); a != nil { // the assignment can exist after its rollout is deleted
		return x.isInScope(a.row.Selector, scope)
	}
	// A block on package versions can remain after both the rollout and the assignment are deleted.
	if b := x.blockOfRollout(id); b != nil && !known {
		return x.isInScope(b.Selector, scope)
	}
	return known && (!get(idKey(keyRollout, cmp.Or(row.FollowUpOf, id)), &original) || x.isInScope(original.Selector, scope))
}

// mayControl reports whether the operator's scope allows controlling the object with this ID. The object is a
// rollout, a command or an assignment (the record of which version machines should have).
func (r requested[B]) mayControl(id string) bool {
	return r.tx.machine.isControllable(r.tx.get, id, r.by.Scope)
}

// areAgentsInScope reports whether all agents in an encoded bitmap are inside the operator's scope now. A rollout's
// members may have left the scope since the rollout was created.
func (r requested[B]) areAgentsInScope(members []byte) bool {
	if r.by.Scope == nil {
		return true
	}
	named, err := decodeBitmap(members)
	return err == nil && named.AndCardinality(r.tx.machine.index.selectAgents(*r.by.Scope)) == named.GetCardinality()
}

// IsInScope reports whether a selector can match only agents inside a scope. A nil scope means all agents.
func (m *Machine) IsInScope(s api.Selector, scope *api.Selector) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.belongsToScope(s, scope)
}

// IsControllable reports whether an operator with this scope may control the object with this ID. The object is a
// rollout, a command or an assignment (the record of which version machines should have). A nil scope means all
// agents.
func (m *Machine) IsControllable(id string, scope *api.Selector) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.isControllable(m.readLocked, id, scope)
}

// belongsToScope reports whether a selector matches only agents inside a scope, and names no labels or regions that
// conflict with the scope. The second check is needed because a stored selector may name an agent that moved into the
// scope only later.
func (x *index) belongsToScope(s api.Selector, scope *api.Selector) bool {
	_, namesOthers := api.Selector{Labels: s.Labels, Regions: s.Regions}.Within(scope)
	return namesOthers == nil && x.isInScope(s, scope)
}

// isOutsideScope reports whether the labels or regions of a selector rule out every agent of a scope.
func isOutsideScope(s api.Selector, scope *api.Selector) bool {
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

// isRolloutOutsideScope reports whether a rollout was created with a selector that rules out every agent of a scope.
// It also checks the rollout's assignment (the lasting record of which version the machines should have).
func (x *index) isRolloutOutsideScope(get getter, id string, scope *api.Selector) bool {
	row := rolloutRow{ID: id}
	get(idKey(keyRollout, id), &row)
	if a := x.assignmentOf(&row); a != nil && isOutsideScope(a.row.Selector, scope) {
		return true
	}
	var original rolloutRow
	if retried, _, ok := api.SplitCommandID(row.RetryOf); ok { // the retry of a command selects only one agent by name, so check the original rollout too
		get(idKey(keyRollout, retried), &original)
	}
	return isOutsideScope(row.Selector, scope) || isOutsideScope(original.Selector, scope)
}

// isControllable reports whether an operator with this scope may control a rollout, a command or an assignment (the
// record of which version machines should have). The operator may control the command of an agent in the scope even
// if the command's rollout is wider than the scope.
func (m *Machine) isControllable(get getter, id string, scope *api.Selector) bool {
	x := m.index
	if scope == nil {
		return x.isControllable(get, id, scope)
	}
	if rollout, agent, ok := api.SplitCommandID(id); ok {
		return x.isInScope(api.Selector{Agents: []string{agent}}, scope) && !x.isRolloutOutsideScope(get, rollout, scope)
	}
	return x.isControllable(get, id, scope) && !x.isRolloutOutsideScope(get, id, scope)
}

// IsEventInScope reports whether an unresolved event concerns only agents in a scope. A nil scope means all agents.
func (m *Machine) IsEventInScope(id uint64, scope *api.Selector) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.isEventInScope(m.readLocked, id, scope)
}

func (m *Machine) isEventInScope(get getter, id uint64, scope *api.Selector) bool {
	if scope == nil {
		return true
	}
	e, ok := loadEvent(get, unresolvedKey(id))
	agents, err := DecodeAgents(e.Agents)
	if !ok || err != nil {
		return false
	}
	x := m.index
	rollout, _, _ := strings.Cut(e.Subject, "/")
	switch e.Kind {
	case api.EventRolloutHalted, api.EventRolloutFailing, api.EventRolloutWaiting, api.EventRolloutFinished:
		return m.isControllable(get, rollout, scope)
	case api.EventUpdatesBlocked:
		wider := func(b *block) bool { return b.Rollout == rollout && !x.isBlockInScope(b, scope) }
		return m.isControllable(get, rollout, scope) && !slices.ContainsFunc(x.blocks, wider)
	case api.EventRegionSilent: // this event also concerns the region's nodes, which are in no scope
		return false
	case api.EventAllowanceLow, api.EventAllowanceWaiting, api.EventSiteCopies:
		site := api.Selector{Labels: map[string]string{"site": e.Subject}}
		return x.areAllInScope(roaring.Or(agents, x.selectAgents(site)), scope)
	default:
		return x.areAllInScope(agents, scope)
	}
}

// areAllInScope reports whether every agent of a set is in a scope. It is false for an empty set. Revoked agents are
// checked like all others.
func (x *index) areAllInScope(agents *roaring.Bitmap, scope *api.Selector) bool {
	for it := agents.Iterator(); it.HasNext(); {
		ordinal := int64(it.Next())
		if ordinal >= int64(len(x.rows)) || x.rows[ordinal] == nil || !scope.Matches(&x.rows[ordinal].Agent) {
			return false
		}
	}
	return !agents.IsEmpty()
}

// IsTokenInScope reports whether an enrolment token can enrol only agents inside a scope. A nil scope means all
// agents.
func IsTokenInScope(t api.Token, scope *api.Selector) bool {
	enrols := api.Selector{Labels: t.Labels, Regions: strings.Fields(t.Region)}
	return scope == nil || (t.Kind == api.TokenAgent && scope.Contains(enrols))
}
