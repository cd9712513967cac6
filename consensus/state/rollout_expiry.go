package state

import (
	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// expire ends commands and rollouts whose deadline has passed, earliest first. It
// returns what is left of the budget.
func (t *tx) expire(budget int) int {
	if t.err != nil {
		return 0
	}
	var due []position
	from, _ := kindSpan(keyDeadline)
	to := position{order: nanos(t.now) + 1}.key(keyDeadline)[:9]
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
	if p.whole && t.uses(LevelBlocks) && t.now.Before(a.row.ExpiresAt) {
		t.progressOf(p.rollout) // its canaries are due, so finish evaluates the wave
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
		t.vacate(c, ended)
		return
	}
	ended.State, ended.EndedAt = api.StateTimedOut, t.now
	ended.Failure = &api.Failure{Class: api.ErrorDeadline}
	if !t.uses(levelCodes) { // earlier versions store exactly this text
		ended.Failure.Message = "deadline passed: the agent took it and never began"
		if c.row.State == api.StateRunning {
			ended.Failure.Message = "deadline passed: it had not ended"
		}
	}
	t.putExecution(c, ended)
}

// expireRollout ends the commands that were never leased, unless the rollout is renewed.
func (t *tx) expireRollout(a *activeRollout) {
	if !a.row.closedAt().IsZero() {
		return
	}
	if a.row.Renews && t.machine.index.hasWork(a) {
		t.renew(a)
		return
	}
	row := a.row
	row.ExpiredAt, row.ExpiredStopped = t.now, row.Stops && a.stopped() != ""
	p := t.progressOf(row.ID)
	if t.uses(LevelEvidence) && row.Kind.ChangesMachine() && a.isFull(p) {
		t.endReplaced(a)
	}
	if !a.displaced.IsEmpty() {
		t.endUnproven(a, roaring.And(roaring.AndNot(a.displaced, a.begun), a.unfinishedSet()))
	}
	for _, ordinal := range roaring.And(a.lost, a.retries).ToArray() { // so that they do not count twice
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
		t.keep(&row, rest)
	case row.FollowUpOf == "": // a follow-up rolls these agents back once they are online
		t.leave(&row, rest)
	}
	t.closeRollout(a, row)
}

// hasWork reports whether a rollout is still needed when its period ends. Machines that are offline in its last
// wave get a follow-up instead.
func (x *index) hasWork(r *activeRollout) bool {
	a := x.decisionOf(&r.row)
	if a == nil {
		return false
	}
	works := !r.nobodyWorks() || !r.soaking.IsEmpty()
	if x.superseded(a) { // the newer version has replaced all commands but those that it needs
		return works && r.state == api.RolloutRunning
	}
	return works || r.wave < len(r.waves)
}

// renew gives a rollout another period.
func (t *tx) renew(a *activeRollout) {
	a.row.RenewedAt, a.row.ExpiresAt = t.now, t.now.Add(a.row.Plan.RolloutExpiry())
	t.put(idKey(keyRollout, a.row.ID), a.row)
	t.putBytes(a.row.deadline().key(keyDeadline), nil)
}

// outlivedByRenewal reports whether a command that has waited times out only because its agent has the deadline
// of an earlier period. It is given back then, and comes again with a new one.
func (c *command) outlivedByRenewal(row *executionRow) bool {
	v := &row.Evidence
	begun := (v.Began && !v.Ready) || (v.Alone && v.silent())
	return row.State == api.StateTimedOut && row.Waited && !begun && c.rollout.RenewedAt.After(row.LeasedAt) &&
		c.rollout.closedAt().IsZero() && row.CancelAt.IsZero() && row.mayGiveBack()
}
