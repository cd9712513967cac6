package state

import (
	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// expireDue ends commands and rollouts whose deadline has passed, earliest first. It handles at most budget of them,
// and returns the unused budget.
func (t *tx) expireDue(budget int) int {
	if t.err != nil {
		return 0
	}
	var due []position
	from, _ := kindSpan(keyDeadline)
	to := position{order: unixNanos(t.now) + 1}.key(keyDeadline)[:9]
	t.fail(scanRows(t.batch, from, to, func(key, _ []byte) (bool, error) {
		p, ok := parsePosition(key)
		if ok {
			due = append(due, p)
		}
		return len(due) < budget, nil
	}))
	for _, p := range due {
		t.delete(p.key(keyDeadline))
		if a := t.machine.index.byID[p.rollout]; a != nil && !p.whole && t.awaitLostResult(a, p.ordinal) {
			continue
		}
		t.expirePosition(p)
	}
	return budget - len(due)
}

func (t *tx) expirePosition(p position) {
	a := t.machine.index.byID[p.rollout]
	if a == nil || t.err != nil {
		return
	}
	if p.whole && t.hasLevel(LevelBlocks) && t.now.Before(a.row.ExpiresAt) {
		t.progressOf(p.rollout) // only the wait for offline canaries is over; loading the progress makes commit evaluate the wave
		return
	}
	if p.whole {
		t.expireRollout(a)
		return
	}
	c := t.commandAt(a, p.ordinal)
	if c.row == nil || c.row.State.Terminal() {
		return
	}
	ended := *c.row
	if ended.Unselected && !a.begun.Contains(c.ordinal) { // its agent has been offline since
		t.cancelUnneeded(c, ended)
		return
	}
	ended.State = api.StateTimedOut
	ended.EndedAt = t.now
	ended.Failure = &api.Failure{Class: api.ErrorDeadline}
	if !t.hasLevel(levelCodes) {
		ended.Failure.Message = oldTimeoutMessage(c.row.State)
	}
	t.putExecution(c, ended)
}

// expireRollout ends the commands that were never leased, unless the rollout is renewed.
func (t *tx) expireRollout(a *activeRollout) {
	if !a.row.closedAt().IsZero() {
		return
	}
	if a.row.Renews && t.machine.index.hasWork(a) {
		t.extendExpiry(a)
		return
	}
	row := a.row
	row.ExpiredAt = t.now
	row.ExpiredStopped = row.Stops && a.stopMessage() != ""
	p := t.progressOf(row.ID)
	if t.hasLevel(LevelEvidence) && row.Kind.ChangesMachine() && a.isWaveRefilled(p) {
		t.endReplaced(a)
	}
	if !a.displaced.IsEmpty() {
		t.endUnproven(a, roaring.And(roaring.AndNot(a.displaced, a.begun), a.unfinishedSet()))
	}
	for _, ordinal := range roaring.And(a.lost, a.retries).ToArray() { // end their commands now, so that they do not count as both lost and timed out
		t.expirePosition(position{rollout: row.ID, ordinal: ordinal})
	}
	rest := roaring.FastOr(a.pending, a.waiting, a.retries)
	if !row.Stops {
		rest.AndNot(t.preventFollowUps(a))
	}
	t.noteAbsentAtExpiry(a, p)
	p.endPending(api.StateTimedOut)
	switch {
	case !row.PerAgent:
	case row.ExpiredStopped:
		t.keepVersion(&row, rest)
	case row.FollowUpOf == "": // a follow-up rolls these agents back once they are online
		t.unassignRolledBack(&row, rest)
	}
	t.closeRollout(a, row)
}

// hasWork reports whether a rollout that has reached its expiry should be extended. Offline machines of the last wave
// do not count, because they get a follow-up.
func (x *index) hasWork(r *activeRollout) bool {
	a := x.installAssignmentOf(&r.row)
	if a == nil {
		return false
	}
	works := !r.hasNoWorkingAgents() || !r.soaking.IsEmpty()
	if x.isSuperseded(a) { // a superseded rollout only continues while agents are working on it
		return works && r.state == api.RolloutRunning
	}
	return works || r.wave < len(r.waves)
}

// extendExpiry extends a rollout by its plan's expiry time, counted from now.
func (t *tx) extendExpiry(a *activeRollout) {
	a.row.RenewedAt = t.now
	a.row.ExpiresAt = t.now.Add(a.row.Plan.RolloutExpiry())
	t.put(idKey(keyRollout, a.row.ID), a.row)
	t.putBytes(a.row.deadlinePosition().key(keyDeadline), nil)
}

// hasStaleDeadline reports whether a waiting command timed out only because it was sent before its rollout was
// extended. Such a command is sent again with a new deadline.
func (c *command) hasStaleDeadline(row *executionRow) bool {
	v := &row.Evidence
	begun := (v.Began && !v.Ready) || (v.Alone && v.isSilent())
	return row.State == api.StateTimedOut && row.Waited && !begun && c.rollout.RenewedAt.After(row.LeasedAt) &&
		c.rollout.closedAt().IsZero() && row.CancelAt.IsZero() && row.mayGiveBack()
}
