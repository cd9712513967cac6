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
		if a := t.machine.index.byID[p.rollout]; a != nil && !p.whole && t.extendTimeoutForLostResult(a, p.ordinal) {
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
	if p.whole && t.now.Before(a.row.ExpiresAt) {
		// The rollout has not expired: this deadline only ends the wait for offline test machines (canaries). Loading
		// the progress makes the commit of this entry evaluate the wave again.
		t.progressOf(p.rollout)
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
	if ended.Unselected && !a.begun.Contains(c.ordinal) {
		// The command was to be cancelled because its machine left the selector. The agent has been offline since, and
		// has not confirmed the cancellation.
		t.cancelUnneeded(c, ended)
		return
	}
	ended.State = api.StateTimedOut
	ended.EndedAt = t.now
	ended.Failure = &api.Failure{Class: api.ErrorDeadline}
	t.putExecution(c, ended)
}

// expireRollout closes a rollout that has reached its expiry time, and ends the commands that were not sent to their
// agents. A rollout that renews itself and still has work is extended instead.
func (t *tx) expireRollout(a *activeRollout) {
	if !a.row.closedAt().IsZero() {
		return
	}
	if a.row.Renews && t.machine.index.shouldExtendExpiry(a) {
		t.extendExpiry(a)
		return
	}
	row := a.row
	row.ExpiredAt = t.now
	row.ExpiredStopped = a.stopMessage() != ""
	p := t.progressOf(row.ID)
	if row.Kind.ChangesMachine() && a.isWaveRefilled(p) {
		t.endReplacedCommands(a)
	}
	if !a.displaced.IsEmpty() {
		t.endCommandsAndUnassign(a, roaring.And(roaring.AndNot(a.displaced, a.begun), a.unfinishedSet()))
	}
	// These agents are lost and wait for a retry. Their commands end now, so that no agent counts as both lost and
	// timed out.
	for _, ordinal := range roaring.And(a.lost, a.retries).ToArray() {
		t.expirePosition(position{rollout: row.ID, ordinal: ordinal})
	}
	rest := roaring.FastOr(a.pending, a.waiting, a.retries)
	t.noteAbsentAtExpiry(a, p)
	p.endPending(api.StateTimedOut)
	switch {
	case !row.PerAgent:
	case row.ExpiredStopped:
		t.keepVersion(&row, rest)
	case row.FollowUpOf == "":
		// A later rollout (a follow-up) rolls back the agents in rest once they are online.
		t.unassignRolledBack(&row, rest)
	}
	t.closeRollout(a, row)
}

// shouldExtendExpiry reports whether a rollout that has reached its expiry time should be extended. Offline machines of the last
// wave are no reason to extend, because they get the version from a later rollout (a follow-up).
func (x *index) shouldExtendExpiry(r *activeRollout) bool {
	a := x.installAssignmentOf(&r.row)
	if a == nil {
		return false
	}
	works := !r.hasNoWorkingAgents() || !r.soaking.IsEmpty()
	if x.isSuperseded(a) {
		// A newer version applies to all machines of this rollout, so the rollout continues only while agents are
		// working on it.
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
