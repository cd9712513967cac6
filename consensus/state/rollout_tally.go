package state

import (
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// Late machines get their version from a follow-up, a retry or a catch-up. They arrive one by one and are in no wave.
// So the assignment counts their results, and halts when too many fail.

const (
	// tallyPeriod is how long the results of late machines are counted before the count starts again.
	tallyPeriod = 7 * 24 * time.Hour
	// minLateFailures keeps a single broken machine from stopping all others, unless the plan tolerates no failure.
	minLateFailures = 2
)

// lateTally counts the results of late machines.
type lateTally struct {
	Since     time.Time `cbor:"1,keyasint"`
	Succeeded int       `cbor:"2,keyasint,omitempty"`
	Failed    []byte    `cbor:"3,keyasint,omitempty"` // bitmap, so that a machine counts once
}

// countLate counts the result of a machine that got a version after the original rollout. If too many such machines
// have failed, it halts all rollouts that carry on the original one. It does nothing if the plan has no failure limit.
func (t *tx) countLate(c *command, failed bool) {
	a := t.machine.index.haltableAssignment(&c.rollout)
	if a == nil || c.rollout.ID == a.row.Rollout || !a.row.Plan.HasFailureLimit() {
		return
	}
	tally := &a.row.Late
	if t.now.Sub(tally.Since) >= tallyPeriod {
		a.restartTally()
		tally.Since = t.now
	}
	t.putAssignment(a)
	if !failed {
		tally.Succeeded++
		return
	}
	news := a.lateFailed.CheckedAdd(c.ordinal)
	bad := int(a.lateFailed.GetCardinality())
	limit := a.row.Plan.MaxFailurePercent
	if all := bad + tally.Succeeded; news && (bad >= minLateFailures || limit == 0) && bad*100 > limit*all {
		t.setAssignmentStop(a, &stopRow{State: api.RolloutHalted, Halt: &haltRow{Cause: haltLate, Agents: bad, Of: all, Percent: limit}})
	}
}

func (a *assignment) restartTally() {
	a.row.Late = lateTally{}
	a.lateFailed = roaring.New()
}

// countLateEvidence counts the result of a late machine, one that got a version after the original rollout. The machine
// counts as succeeded once it passes the observation period (soak) after its change. The machine counts as failed if it
// becomes unhealthy, or stops responding during the change. Going offline during the soak is no failure, because late
// machines are often switched off.
func (t *tx) countLateEvidence(c *command, before, row *executionRow) {
	was := &before.Evidence
	is := &row.Evidence
	switch {
	case row.countsAsSuccess() && !before.countsAsSuccess() && !is.Untried:
		t.countLate(c, false)
	case is.Concern == was.Concern:
	case is.Concern == api.ConcernUnwell, is.Concern == api.ConcernLost && !row.State.Terminal():
		t.countLate(c, true)
	}
}
