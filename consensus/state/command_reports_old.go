package state

import "redflag/api"

// takeBack gives a command another try if an agent has got it, and has then returned to a version that knows no
// waits. The journal makes such a version see the command as past its deadline, because it would run it at once.
func (t *tx) takeBack(agentID string, r *api.Report) bool {
	if r.State != api.StateFailed || r.Failure == nil || r.Failure.Class != api.ErrorDeadline {
		return false
	}
	c, err := t.command(agentID, r.CommandID)
	if err != nil || c.row == nil || c.active == nil || c.state().Terminal() || c.state() == api.StatePending {
		return false
	}
	if row := c.row; !row.Evidence.Announces || !c.rollout.closedAt().IsZero() || !row.CancelAt.IsZero() || !row.mayGiveBack() {
		return false
	}
	t.putExecution(c, t.nextTry(c, c.row, tryRow{GivenBack: true}))
	return true
}
