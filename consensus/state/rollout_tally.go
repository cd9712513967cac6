package state

import (
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// Late machines get their version from a follow-up, a retry or a catch-up. They come one by one, so no wave judges them: the
// assignment counts their results, and halts when too many fail.

const (
	// tallyPeriod is how long after its first result the tally begins again.
	tallyPeriod = 7 * 24 * time.Hour
	// minLateFailures keeps a single broken machine from stopping all others.
	minLateFailures = 2
)

// lateTally counts the results of late machines.
type lateTally struct {
	Since     time.Time `cbor:"1,keyasint"`
	Succeeded int       `cbor:"2,keyasint,omitempty"`
	Failed    []byte    `cbor:"3,keyasint,omitempty"` // bitmap, so that a machine counts once
}

// countLate counts the result of a command, if it is that of a late machine and the plan has a limit.
func (t *tx) countLate(c *command, failed bool) {
	a := t.machine.index.judgeOf(&c.rollout)
	if a == nil || c.rollout.ID == a.row.Rollout || a.row.Plan.MaxFailurePercent == 0 {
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
	bad, limit := int(a.lateFailed.GetCardinality()), a.row.Plan.MaxFailurePercent
	if all := bad + tally.Succeeded; news && bad >= minLateFailures && bad*100 > limit*all {
		t.setSwitch(a, &stopRow{State: api.RolloutHalted, Halt: &haltRow{Cause: haltLate, Agents: bad, Of: all, Percent: limit}})
	}
}

func (a *assignment) restartTally() { a.row.Late, a.lateFailed = lateTally{}, roaring.New() }

// countLateEvidence counts what the evidence of a command adds to the tally. Silence in a soak says nothing:
// late machines are those that are often off.
func (t *tx) countLateEvidence(c *command, before, row *executionRow) {
	was, is := &before.Evidence, &row.Evidence
	switch {
	case row.good() && !before.good() && !is.Untried:
		t.countLate(c, false)
	case is.Concern == was.Concern:
	case is.Concern == api.ConcernUnwell, is.Concern == api.ConcernLost && !row.State.Terminal():
		t.countLate(c, true)
	}
}
