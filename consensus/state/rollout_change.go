package state

import (
	"slices"

	"redflag/api"
)

// maxReason is the largest length of an operator's reason, in bytes.
const maxReason = 512

// ChangeRollout pauses or resumes a rollout, and with it all others of its assignment. Resuming one that is running lets the sites go on
// that a failed or lost machine has stopped. A resume also ends the blocks of a patch set.
type ChangeRollout struct {
	ID     string            `cbor:"1,keyasint"`
	Action api.RolloutAction `cbor:"2,keyasint"`
	Reason string            `cbor:"3,keyasint,omitempty"`
}

func (ChangeRollout) entryType() EntryType { return TypeChangeRollout }

func (e ChangeRollout) apply(t *tx) []*api.Error {
	err := e.change(t)
	if e.Action != api.RolloutResume {
		return single(err)
	}
	released := t.releaseBlocks(e.ID)
	if released { // even if the rollout cannot go on
		return single(nil)
	}
	return single(err)
}

func (e ChangeRollout) change(t *tx) *api.Error {
	if e.Action != api.RolloutPause && e.Action != api.RolloutResume {
		return api.Errorf(api.CodeInvalid, "action %.32q is not known", string(e.Action))
	}
	var row rolloutRow
	if !t.get(idKey(keyRollout, e.ID), &row) {
		return api.Errorf(api.CodeNotFound, "rollout %.128q is not known", e.ID)
	}
	if assigned := t.machine.index.switchOf(&row); assigned != nil && e.meansAll(&row, assigned) {
		return e.changeSwitch(t, assigned)
	}
	a := t.machine.index.byID[e.ID]
	if aborted := t.machine.index.decisionOf(&row); a == nil && aborted != nil && aborted.row.Stop.final() {
		return api.Errorf(api.CodeConflict, "%s", aborted.stopped()).WithHint("to install its version again, create a new rollout")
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
	case e.Action == api.RolloutResume && a.row.Stops:
		t.reopenSites(a.row.Artifact, a.row.Selector, &a.row.Plan, a)
	case e.Action == api.RolloutResume:
		t.forgiveTurns(a)
	}
	return nil
}

// meansAll reports whether the change of a batch is meant for its assignment. To try again on a few machines must not
// release a version to all, so the resume of a retry only ends a pause that came after it. The retry of one command
// stands alone: its operator's scope may have no other machine.
func (e ChangeRollout) meansAll(r *rolloutRow, a *assignment) bool {
	switch stop := a.row.Stop; {
	case r.RetryOf == "":
		return true
	case !sameSelector(r.Selector, a.row.Selector):
		return false
	default:
		return e.Action == api.RolloutPause || stop == nil || (stop.Index > r.Index && stop.Halt == nil)
	}
}

func (e ChangeRollout) changeSwitch(t *tx, a *assignment) *api.Error {
	stop, batches := a.row.Stop, t.machine.index.batches(a)
	running := slices.ContainsFunc(batches, func(r *activeRollout) bool { return r.state == api.RolloutRunning })
	redone := e.Action == api.RolloutResume && t.redo(a)
	switch {
	case redone && stop == nil: // to go on without broken machines is another decision
	case e.Action == api.RolloutResume && stop == nil:
		t.reopenSites(a.row.Artifact, a.row.Selector, &a.row.Plan, batches...)
	case e.Action == api.RolloutResume:
		a.restartTally()
		t.presumeHealthy(a)
		t.setSwitch(a, nil)
		if first := (rolloutRow{}); t.get(idKey(keyRollout, a.row.Rollout), &first) && first.Index == a.row.Index {
			p := t.progressOf(first.ID) // a finished rollout has kept its reason
			p.Reason, p.Halt = "", nil
		}
	case stop == nil:
		t.setSwitch(a, &stopRow{State: api.RolloutPaused, Reason: truncate(e.Reason, maxReason)})
	case running: // a retry has passed the stop
		t.setSwitch(a, stop)
	case stop.State == api.RolloutHalted:
		return e.alreadyHalted()
	}
	return nil
}

func (e ChangeRollout) alreadyHalted() *api.Error {
	return api.Errorf(api.CodeConflict, "rollout %s has already halted automatically", e.ID)
}

// resume continues a rollout. If it had halted, failures are counted from zero and
// its wave is considered complete. A dynamic rollout that halted in its last wave
// continues with the agents that join later.
func (t *tx) resume(a *activeRollout, p *progressRow) {
	for _, ordinal := range a.open.ToArray() {
		t.awaitLostResult(a, ordinal)
	}
	halted := a.state == api.RolloutHalted
	if a.row.Stops && (halted || p.Halt != nil) {
		p.Accepted = p.Wave
	}
	t.setState(a, p, api.RolloutRunning, "")
	if !halted {
		return
	}
	t.forgetFailures(p)
	if p.Wave < len(a.waves) && a.nobodyWorks() && p.Evidence.Soaking == 0 && (!a.row.Stops || a.row.closedAt().IsZero()) {
		t.openNextWave(a, p)
	}
}

// setState sets the state of a rollout in its row and in the index.
func (t *tx) setState(a *activeRollout, p *progressRow, s api.RolloutState, reason string) {
	p.State, p.Reason, p.Halt = s, reason, nil
	a.state, a.reason = s, reason
}
