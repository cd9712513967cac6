package state

import "redflag/api"

// followsSelector reports whether a machine may begin the command of a rollout only while it matches the
// selector. A rollback is for the machines that have the version, wherever they are now.
func (r *rolloutRow) followsSelector() bool {
	return r.Stops && r.Kind.ChangesMachine() && r.Kind != api.KindRollback
}

// leaveSelectors takes away the commands of the rollouts that no longer select an agent.
func (t *tx) leaveSelectors(agent *api.Agent, ordinal uint32) {
	for _, a := range t.machine.index.active {
		if a.row.followsSelector() && a.unfinished(ordinal) && !a.row.Selector.Matches(agent) {
			t.leaveSelector(a, ordinal)
		}
	}
}

// leaveSelector cancels a command: at once if it is pending, otherwise by asking the agent, which finishes a change
// that has begun.
func (t *tx) leaveSelector(a *activeRollout, ordinal uint32) {
	c, row := t.commandAt(a, ordinal), executionRow{}
	if c.row != nil {
		row = *c.row
	}
	if !row.CancelAt.IsZero() {
		return
	}
	row.Unselected = true
	if c.state() == api.StatePending {
		t.vacate(c, row)
		return
	}
	row.CancelAt = t.now
	t.putExecution(c, row)
}
