package state

import "redflag/api"

// retryAfterDowngrade gives a command another try if its agent was downgraded after receiving the command. It reports
// whether it added a try. An agent of an older version cannot wait for permission to begin. Instead of running the
// stored command at once, such an agent reports that the deadline has passed.
func (t *tx) retryAfterDowngrade(agentID string, r *api.Report) bool {
	if r.State != api.StateFailed || r.Failure == nil || r.Failure.Class != api.ErrorDeadline {
		return false
	}
	c, err := t.loadCommand(agentID, r.CommandID)
	if err != nil || c.row == nil || c.active == nil || c.state().Terminal() || c.state() == api.StatePending {
		return false
	}
	if row := c.row; !row.Evidence.Announces || !c.rollout.closedAt().IsZero() || !row.CancelAt.IsZero() || !row.mayGiveBack() {
		return false
	}
	t.putExecution(c, t.nextTryRow(c, c.row, tryRow{GivenBack: true}))
	return true
}

// dropNewerLogFields clears the fields of an execution log that some nodes of the cluster are too old to know, so that
// nodes of all versions store the same row.
func (t *tx) dropNewerLogFields(log *api.ExecutionLog) {
	if !t.hasLevel(levelPatches) {
		log.Patches = nil
	}
	if log.Patches != nil && !t.hasLevel(LevelStops) {
		known := *log.Patches
		known.Tried = nil
		known.Saves = false
		known.Unsaved = nil
		log.Patches = &known
	}
	if log.Patches != nil && !t.hasLevel(LevelBlocks) {
		known := *log.Patches
		known.Versions = nil
		known.Unhealthy = ""
		known.Unchanged = false
		known.Skipped = false
		known.Upgrade = nil
		log.Patches = &known
	}
	if !t.hasLevel(levelEndedServices) {
		log.EndedServices = nil
	}
}

// oldTimeoutMessage returns the message for a command that times out in the given state. The message is stored only
// while the cluster's log level is below levelCodes (older versions). Older nodes store exactly these texts, so the
// texts must not change.
func oldTimeoutMessage(state api.State) string {
	if state == api.StateRunning {
		return "deadline passed: it had not ended"
	}
	return "deadline passed: the agent took it and never began"
}
