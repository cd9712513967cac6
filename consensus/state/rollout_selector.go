package state

import "redflag/api"

// followsSelector reports whether an agent's command is cancelled when the agent stops matching the rollout's selector.
// The result is false for a rollback, because a rollback is for the machines that have the version, whatever their
// labels are now.
func (r *rolloutRow) followsSelector() bool {
	return r.Kind.ChangesMachine() && r.Kind != api.KindRollback
}

// cancelUnselected cancels an agent's commands in the rollouts whose selector no longer matches it.
func (t *tx) cancelUnselected(agent *api.Agent, ordinal uint32) {
	for _, a := range t.machine.index.active {
		if a.row.followsSelector() && a.hasUnfinishedCommand(ordinal) && !a.row.Selector.Matches(agent) {
			t.cancelAsUnselected(a, ordinal)
		}
	}
}

// cancelAsUnselected cancels the command of an agent to which the rollout no longer applies. A pending command is
// cancelled at once. Otherwise the agent is asked to cancel the command. An agent that has already begun its change
// finishes that change.
func (t *tx) cancelAsUnselected(a *activeRollout, ordinal uint32) {
	c := t.commandAt(a, ordinal)
	row := executionRow{}
	if c.row != nil {
		row = *c.row
	}
	if !row.CancelAt.IsZero() {
		return
	}
	row.Unselected = true
	if c.state() == api.StatePending {
		t.cancelUnneeded(c, row)
		return
	}
	row.CancelAt = t.now
	t.putExecution(c, row)
}
