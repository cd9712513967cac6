package state

import "redflag/api"

// maxReason is the largest length of an operator's reason, in bytes.
const maxReason = 512

// ChangeRollout pauses or resumes a rollout. Resuming one that is running lets the sites go on
// that a failed or lost machine has stopped.
type ChangeRollout struct {
	ID     string            `cbor:"1,keyasint"`
	Action api.RolloutAction `cbor:"2,keyasint"`
	Reason string            `cbor:"3,keyasint,omitempty"`
}

func (ChangeRollout) entryType() EntryType { return TypeChangeRollout }

func (e ChangeRollout) apply(t *tx) []*api.Error { return single(e.change(t)) }

func (e ChangeRollout) change(t *tx) *api.Error {
	if e.Action != api.RolloutPause && e.Action != api.RolloutResume {
		return api.Errorf(api.CodeInvalid, "action %.32q is not known", string(e.Action))
	}
	a := t.machine.index.byID[e.ID]
	if a == nil {
		if !t.get(idKey(keyRollout, e.ID), &rolloutRow{}) {
			return api.Errorf(api.CodeNotFound, "rollout %.128q is not known", e.ID)
		}
		return api.Errorf(api.CodeConflict, "rollout %s is finished", e.ID)
	}
	if a.state.Ended() {
		return api.Errorf(api.CodeConflict, "rollout %s is %s", e.ID, a.state)
	}
	switch {
	case e.Action == api.RolloutPause && a.state == api.RolloutRunning:
		t.setState(a, t.progressOf(e.ID), api.RolloutPaused, truncate(e.Reason, maxReason))
	case e.Action == api.RolloutPause && a.state == api.RolloutHalted:
		return api.Errorf(api.CodeConflict, "rollout %s has already halted automatically", e.ID)
	case e.Action == api.RolloutResume && a.state != api.RolloutRunning:
		t.resume(a, t.progressOf(e.ID))
	case e.Action == api.RolloutResume:
		t.forgiveTurns(a)
	}
	return nil
}

// resume continues a rollout. If it had halted, failures are counted from zero and
// its wave is considered complete. A dynamic rollout that halted in its last wave
// continues with the agents that join later.
func (t *tx) resume(a *activeRollout, p *progressRow) {
	halted := a.state == api.RolloutHalted
	t.setState(a, p, api.RolloutRunning, "")
	if !halted {
		return
	}
	t.forgetFailures(p)
	if p.Wave < len(a.waves) && a.nobodyWorks() && p.Evidence.Soaking == 0 {
		t.openNextWave(a, p)
	}
}

// setState sets the state of a rollout in its row and in the index.
func (t *tx) setState(a *activeRollout, p *progressRow, s api.RolloutState, reason string) {
	p.State, p.Reason, p.Halt = s, reason, nil
	a.state, a.reason = s, reason
}
