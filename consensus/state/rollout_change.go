package state

import (
	"slices"

	"redflag/api"
)

// maxReason is the largest length of an operator's reason, in bytes.
const maxReason = 512

// ChangeRollout pauses or resumes a rollout, together with its follow-ups and retries. Resuming a running rollout
// lets those sites continue that a failed or lost machine has stopped. A resume also unblocks the package versions of
// a patch set.
type ChangeRollout struct {
	ID     string            `cbor:"1,keyasint"`
	Action api.RolloutAction `cbor:"2,keyasint"`
	Reason string            `cbor:"3,keyasint,omitempty"`
	// OfArtifact means that ID is the name of an artifact, whose rollouts are paused.
	OfArtifact bool `cbor:"4,keyasint,omitempty"`
}

func (e ChangeRollout) level() int {
	if e.OfArtifact {
		return Level
	}
	return Floor
}

func (ChangeRollout) entryType() EntryType { return TypeChangeRollout }

func (e ChangeRollout) apply(t *tx) []*api.Error {
	if e.OfArtifact {
		return singleResult(e.pauseArtifact(t))
	}
	err := e.change(t)
	if e.Action != api.RolloutResume {
		return singleResult(err)
	}
	released := t.releaseBlocks(e.ID)
	if released {
		// Unblocking package versions counts as a success, even if the rollout itself cannot be resumed.
		return singleResult(nil)
	}
	return singleResult(err)
}

func (e ChangeRollout) change(t *tx) *api.Error {
	if e.Action != api.RolloutPause && e.Action != api.RolloutResume {
		return api.Errorf(api.CodeInvalid, "action %.32q is not known", string(e.Action))
	}
	var row rolloutRow
	if !t.get(idKey(keyRollout, e.ID), &row) {
		return api.Errorf(api.CodeNotFound, "rollout %.128q is not known", e.ID)
	}
	if assigned := t.machine.index.stoppableAssignment(&row); assigned != nil && e.appliesToAssignment(&row, assigned) {
		return e.pauseOrResumeAssignment(t, assigned)
	}
	a := t.machine.index.byID[e.ID]
	if aborted := t.machine.index.installAssignmentOf(&row); a == nil && aborted != nil && aborted.row.Stop.isAborted() {
		return api.Errorf(api.CodeConflict, "%s", aborted.stopMessage()).WithHint("to install its version again, create a new rollout")
	}
	if a == nil {
		return api.Errorf(api.CodeConflict, "rollout %s is finished", e.ID)
	}
	if a.state.Ended() {
		return api.Errorf(api.CodeConflict, "rollout %s is %s", e.ID, a.state)
	}
	switch {
	case e.Action == api.RolloutPause && a.state == api.RolloutRunning:
		t.setState(a, t.progressOf(e.ID), api.RolloutPaused, truncate(e.Reason, maxReason))
	case e.Action == api.RolloutPause && a.state == api.RolloutHalted:
		return e.alreadyHalted()
	case e.Action == api.RolloutResume && a.state != api.RolloutRunning:
		t.resume(a, t.progressOf(e.ID))
	case e.Action == api.RolloutResume:
		t.reopenSites(a.row.Artifact, a.row.Selector, &a.row.Plan, a)
	}
	return nil
}

// appliesToAssignment reports whether pausing or resuming rollout r also affects the other rollouts of assignment a:
// the original rollout, its follow-ups and its retries. The answer is always yes unless r is a retry. Resuming a retry
// must not release a version to all machines, so it ends only a pause that began after the retry was created. The retry
// of a single command affects no other rollout, because its operator may have no rights on other machines.
func (e ChangeRollout) appliesToAssignment(r *rolloutRow, a *assignment) bool {
	switch stop := a.row.Stop; {
	case r.RetryOf == "":
		return true
	case !sameSelector(r.Selector, a.row.Selector):
		return false
	default:
		return e.Action == api.RolloutPause || stop == nil || (stop.Index > r.Index && stop.Halt == nil)
	}
}

func (e ChangeRollout) pauseOrResumeAssignment(t *tx, a *assignment) *api.Error {
	stop := a.row.Stop
	batches := t.machine.index.activeRolloutsOf(a)
	running := slices.ContainsFunc(batches, func(r *activeRollout) bool { return r.state == api.RolloutRunning })
	redone := e.Action == api.RolloutResume && t.overruleRollback(a)
	switch {
	case redone && stop == nil:
		// This resume only overrules a rollback. The operator must resume a second time to continue without broken
		// machines.
	case e.Action == api.RolloutResume && stop == nil:
		t.reopenSites(a.row.Artifact, a.row.Selector, &a.row.Plan, batches...)
	case e.Action == api.RolloutResume:
		a.restartTally()
		t.presumeHealthy(a)
		t.resumeAssignment(a)
		t.resumeOthers(a)
	case stop == nil, stop.Halt.isOfOther(): // an operator's pause outlasts the resume of the other rollout
		t.setAssignmentStop(a, &stopRow{State: api.RolloutPaused, Reason: truncate(e.Reason, maxReason)})
	case running:
		// A retry is running although the original rollout is stopped, so the retry is stopped too.
		t.setAssignmentStop(a, stop)
	case stop.State == api.RolloutHalted:
		return e.alreadyHalted()
	}
	return nil
}

func (t *tx) resumeAssignment(a *assignment) {
	t.setAssignmentStop(a, nil)
	if first := (rolloutRow{}); t.get(idKey(keyRollout, a.row.Rollout), &first) && first.Index == a.row.Index {
		// The reason for the stop is cleared here, because a finished rollout would otherwise keep it.
		p := t.progressOf(first.ID)
		p.Reason = ""
		p.Halt = nil
	}
}

func (e ChangeRollout) alreadyHalted() *api.Error {
	return api.Errorf(api.CodeConflict, "rollout %s has already halted automatically", e.ID)
}

// resume continues a paused or halted rollout. After a halt, failures are counted from zero, and the current wave
// counts as complete. A dynamic rollout (one that agents can join later) that halted in its last wave continues with
// the agents that join.
func (t *tx) resume(a *activeRollout, p *progressRow) {
	for _, ordinal := range a.open.ToArray() {
		t.extendTimeoutForLostResult(a, ordinal)
	}
	halted := a.state == api.RolloutHalted
	if halted || (p.Halt != nil && !p.Halt.isOfOther()) {
		p.Accepted = p.Wave
	}
	t.setState(a, p, api.RolloutRunning, "")
	if !halted {
		return
	}
	t.forgetFailures(p)
	if p.Wave < len(a.waves) && a.hasNoWorkingAgents() && p.Evidence.Soaking == 0 && a.row.closedAt().IsZero() {
		t.openNextWave(a, p)
	}
}

// setState sets the state of a rollout in its row and in the index.
func (t *tx) setState(a *activeRollout, p *progressRow, s api.RolloutState, reason string) {
	p.State = s
	p.Reason = reason
	p.Halt = nil
	a.state = s
	a.reason = reason
}
