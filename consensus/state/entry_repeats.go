package state

import (
	"maps"
	"slices"

	"redflag/api"
)

// Repeatable is a change that describes a desired state, so that applying it a second time changes nothing.
type Repeatable interface {
	// inEffect reports whether the state already contains the change, so that apply would succeed and change nothing.
	// The caller holds m.mu.
	inEffect(m *Machine) bool
}

// InEffect reports whether the state already contains a change, so that proposing it would do nothing.
func (m *Machine) InEffect(change Repeatable) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return change.inEffect(m)
}

func (e LabelAgent) inEffect(m *Machine) bool {
	var row agentRow
	live := m.readLocked(idKey(keyAgent, e.AgentID), &row) && row.Agent.RevokedAt.IsZero()
	return live && maps.Equal(row.Agent.Labels, withLabelChanges(row.Agent.Labels, e.Set, e.Remove))
}

func (e MoveAgent) inEffect(m *Machine) bool {
	var row agentRow
	live := m.readLocked(idKey(keyAgent, e.AgentID), &row) && row.Agent.RevokedAt.IsZero()
	return live && row.Agent.Region == e.Region
}

func (e RevokeAgent) inEffect(m *Machine) bool {
	var row agentRow
	return m.readLocked(idKey(keyAgent, e.ID), &row) && !row.Agent.RevokedAt.IsZero()
}

func (e WithdrawAgent) inEffect(m *Machine) bool {
	var row agentRow
	if !m.readLocked(idKey(keyAgent, e.AgentID), &row) || row.Agent.RevokedAt.IsZero() {
		return false
	}
	for _, agents := range m.index.down.rows {
		if _, down := agents[row.Ordinal]; down {
			return false
		}
	}
	return !slices.ContainsFunc(m.index.active, func(a *activeRollout) bool { return a.hasUnfinishedCommand(row.Ordinal) })
}

func (e RevokeToken) inEffect(m *Machine) bool {
	var row tokenRow
	return m.readLocked(idKey(keyToken, e.ID), &row) && row.Token.Revoked
}

// inEffect reports whether the operator is already revoked. The result is always false for a person who uses single
// sign-on, because each new revocation also invalidates the ID tokens that were issued since the last revocation.
func (e RevokeOperator) inEffect(m *Machine) bool {
	var row Operator
	return m.readLocked(idKey(keyOperator, e.ID), &row) && !row.RevokedAt.IsZero() && !row.TakenOver
}

func (e WithdrawException) inEffect(m *Machine) bool {
	var all []api.Acceptance
	m.readLocked(keyExceptions, &all)
	return slices.ContainsFunc(all, func(a api.Acceptance) bool { return a.ID == e.ID && a.WithdrawnBy != "" })
}

func (h HandleEvent) inEffect(m *Machine) bool {
	e, open := loadEvent(m.readLocked, unresolvedKey(h.ID))
	acknowledged := !e.AcknowledgedAt.IsZero() && e.AcknowledgedBy == h.By && slices.Equal(e.Known, e.Agents)
	return open && acknowledged && !h.Resolve
}

func (e CreateRollout) inEffect(m *Machine) bool {
	var row rolloutRow
	return e.validate() == nil && m.readLocked(idKey(keyRollout, e.ID), &row) && e.matches(&row)
}

// inEffect reports whether the rollout is already paused. The result is always false for a resume, because a resume
// has an effect even on a running rollout. A resume lets stopped sites continue, and releases blocked package
// versions.
func (e ChangeRollout) inEffect(m *Machine) bool {
	var row rolloutRow
	if e.Action != api.RolloutPause || !m.readLocked(idKey(keyRollout, e.ID), &row) {
		return false
	}
	if a := m.index.stoppableAssignment(&row); a != nil && e.appliesToAssignment(&row, a) {
		running := slices.ContainsFunc(m.index.activeRolloutsOf(a), func(r *activeRollout) bool { return r.state == api.RolloutRunning })
		return !running && a.row.Stop != nil && a.row.Stop.State == api.RolloutPaused && !a.row.Stop.Halt.isOfOther()
	}
	active := m.index.byID[e.ID]
	return active != nil && active.state == api.RolloutPaused
}

func (e CancelRollout) inEffect(m *Machine) bool {
	var row rolloutRow
	if !m.readLocked(idKey(keyRollout, e.ID), &row) {
		return false
	}
	if a := m.index.installAssignmentOf(&row); a != nil && row.FollowUpOf == "" {
		retried := slices.ContainsFunc(m.index.activeRolloutsOf(a), func(r *activeRollout) bool { return r.state != api.RolloutCancelled })
		return a.row.Stop.isAborted() && !retried
	}
	return !row.CancelledAt.IsZero()
}
