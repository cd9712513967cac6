package state

import (
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// lateRow is the result that an agent has reported after its command had timed out.
type lateRow struct {
	State   api.State    `cbor:"1,keyasint"`
	At      time.Time    `cbor:"2,keyasint"`
	Failure *api.Failure `cbor:"3,keyasint,omitempty"`
}

// effectiveState returns the state under which a command counts for its rollout. A success that was reported after
// the timeout counts as a success.
func (r *rolloutRow) effectiveState(x *executionRow) api.State {
	if x.Late != nil && isSuccess(x.Late.State) {
		return x.Late.State
	}
	return r.stateOf(x)
}

// countLateSuccess adds a success that was reported after the command's timeout to the counts of its rollout.
func (t *tx) countLateSuccess(rollout, region string, state api.State) {
	t.amendProgress(rollout, func(p *progressRow) { p.countLate(region, state) })
}

// amendProgress changes the counts of a rollout without evaluating its waves again.
func (t *tx) amendProgress(rollout string, amend func(*progressRow)) {
	if p, loaded := t.progress[rollout]; loaded {
		amend(p)
		return
	}
	var p progressRow
	if t.get(idKey(keyProgress, rollout), &p) {
		amend(&p)
		t.put(idKey(keyProgress, rollout), &p)
	}
}

// countLate counts a success that was reported after its command timed out. The success offsets one timeout in the
// agent's region. If that region has no timeout because the agent has moved since, a timeout in another region is
// offset.
func (p *progressRow) countLate(region string, state api.State) {
	for _, name := range append([]string{region}, slices.Sorted(maps.Keys(p.Regions))...) {
		if r := p.Regions[name]; r != nil && r.effectiveCounts()[api.StateTimedOut] > 0 {
			if r.Late == nil {
				r.Late = map[api.State]int{}
			}
			r.Late[state]++
			return
		}
	}
}

// effectiveCounts returns a region's number of commands in each state. A command whose success was reported after its
// timeout counts as a success, and not as timed out.
func (r *regionRow) effectiveCounts() map[api.State]int {
	counts := maps.Clone(r.Counts)
	for state, n := range r.Late {
		counts[state] += n
		counts[api.StateTimedOut] -= n
		if counts[api.StateTimedOut] <= 0 {
			delete(counts, api.StateTimedOut)
		}
	}
	return counts
}

// isLateResult reports whether r is the first final report for a command that was sent to its agent and has passed
// its deadline.
func (t *tx) isLateResult(c *command, r *api.Report) bool {
	// LeasedAt is also zero if the command's details have been deleted from the history.
	if !r.State.Terminal() || c.row == nil || c.isEarlierTry() || c.row.LeasedAt.IsZero() || c.row.Late != nil {
		return false
	}
	if c.row.State.Terminal() {
		return c.row.State == api.StateTimedOut
	}
	return c.row.State != api.StatePending && !t.now.Before(c.row.Deadline)
}

// applyLateReport stores a result that arrives after its command has timed out. The command keeps the state "timed
// out". The command also moves to the end of the history, so that the nodes copy it to their archives again, with the
// result.
func (t *tx) applyLateReport(c *command, r *api.Report, known *KnownParts) *api.Error {
	if err := t.checkKnownParts(known); err != nil {
		return err
	}
	if !c.row.State.Terminal() {
		// The deadline has passed, but the periodic Tick entry has not marked the command as timed out yet.
		t.expirePosition(position{rollout: c.rollout.ID, ordinal: c.ordinal})
		c = t.commandAt(c.active, c.ordinal)
		if c.row == nil || c.row.State != api.StateTimedOut {
			return nil // the agent was offline, and gets another try
		}
	}
	row := *c.row
	as := t.withReport(c, r)
	if as.State == api.StateTimedOut {
		as.State = r.State
	}
	if r.Failure == nil {
		as.Failure = nil
	}
	row.Late = &lateRow{State: as.State, At: clampTime(r.At, row.LeasedAt, t.now), Failure: as.Failure}
	row.Reports = append(slices.Clip(row.Reports), r.ID)
	t.moveInHistory(c, &row)
	t.put(executionKey(c.rollout.ID, c.ordinal), row)
	t.putLog(c, r)
	t.putScan(c.agentID, r, known)
	if timedOut := as.Failure != nil && as.Failure.Class == api.ErrorDeadline; as.isPermanentFailure() && !timedOut && c.rollout.assignsVersion() {
		// Recording the failure keeps later rollouts (follow-ups) from installing the version on this agent again.
		t.updateAssignmentAfter(c, &as)
	}
	if !as.failedForNetwork() {
		t.forgetAbsence(c)
	}
	if isSuccess(as.State) {
		t.countLateSuccess(c.rollout.ID, c.region, as.State)
		t.noteRecovery(c, &as)
		t.markInstalled(&c.rollout, roaring.BitmapOf(c.ordinal))
		t.markCaughtUp(&c.rollout, c.ordinal)
		t.noteReinstall(c)
	}
	return nil
}

// moveInHistory moves a finished command to the end of the history.
func (t *tx) moveInHistory(c *command, row *executionRow) {
	t.delete(position{order: row.End, rollout: c.rollout.ID, ordinal: c.ordinal}.key(keyEnded))
	t.delete(agentHistoryKey(c.ordinal, row.End, c.rollout.ID))
	row.End = t.index
	t.putInHistory(c, row)
}

// clampTime limits a time that an agent reports to the range from..to.
func clampTime(claim, from, to time.Time) time.Time {
	switch {
	case claim.Before(from):
		return from
	case claim.After(to):
		return to
	}
	return claim.UTC()
}
