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

// result returns the state by which a command counts for its rollout: a late success is a success.
func (r *rolloutRow) result(x *executionRow) api.State {
	if x.Late != nil && succeeded(x.Late.State) {
		return x.Late.State
	}
	return r.stateOf(x)
}

// countLateSuccess adds a late success to the progress of its rollout.
func (t *tx) countLateSuccess(rollout, region string, state api.State) {
	t.amendProgress(rollout, func(p *progressRow) { p.countLate(region, state) })
}

// amendProgress changes the counts of a rollout without evaluating its waves, which have gone on meanwhile.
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

// countLate books a late success in the agent's region. If the agent has moved since its timeout, that is another one.
func (p *progressRow) countLate(region string, state api.State) {
	for _, name := range append([]string{region}, slices.Sorted(maps.Keys(p.Regions))...) {
		if r := p.Regions[name]; r != nil && r.results()[api.StateTimedOut] > 0 {
			if r.Late == nil {
				r.Late = map[api.State]int{}
			}
			r.Late[state]++
			return
		}
	}
}

// results returns the counts of a region by the result of each command.
func (r *regionRow) results() map[api.State]int {
	counts := maps.Clone(r.Counts)
	for state, n := range r.Late {
		counts[state] += n
		if counts[api.StateTimedOut] -= n; counts[api.StateTimedOut] <= 0 {
			delete(counts, api.StateTimedOut)
		}
	}
	return counts
}

// isLate reports whether r is the first result of a command that its agent has received, and whose time is over.
func (t *tx) isLate(c *command, r *api.Report) bool {
	if !t.uses(levelLate) || !r.State.Terminal() || c.row == nil || c.superseded() || c.row.LeasedAt.IsZero() || c.row.Late != nil { // a trimmed row has no lease
		return false
	}
	if c.row.State.Terminal() {
		return c.row.State == api.StateTimedOut
	}
	return c.row.State != api.StatePending && !t.now.Before(c.row.Deadline)
}

// lateReport stores what a machine did while its agent could not report. The command stays timed out. It
// moves to the end of the history, so that archives get the result too.
func (t *tx) lateReport(c *command, r *api.Report, known *KnownParts) *api.Error {
	if err := t.checkKnown(known); err != nil {
		return err
	}
	if !c.row.State.Terminal() { // no Tick has expired it yet
		t.expirePosition(position{rollout: c.rollout.ID, ordinal: c.ordinal})
		if c = t.commandAt(c.active, c.ordinal); c.row == nil || c.row.State != api.StateTimedOut {
			return nil // the agent was offline, and gets another try
		}
	}
	row, as := *c.row, t.withReport(c, r)
	if as.State == api.StateTimedOut {
		as.State = r.State
	}
	if r.Failure == nil {
		as.Failure = nil
	}
	row.Late = &lateRow{State: as.State, At: within(r.At, row.LeasedAt, t.now), Failure: as.Failure}
	row.Reports = append(slices.Clip(row.Reports), r.ID)
	t.moveInHistory(c, &row)
	t.put(executionKey(c.rollout.ID, c.ordinal), row)
	t.putLog(c, r)
	t.putScan(c.agentID, r, known)
	if timedOut := as.Failure != nil && as.Failure.Class == api.ErrorDeadline; as.final() && !timedOut && c.rollout.installs() {
		t.settle(c, &as) // no follow-up may install the version again
	}
	if t.uses(levelAbsent) && !as.lostLink() {
		t.forgetAbsence(c)
	}
	if succeeded(as.State) && t.uses(LevelStops) {
		t.countLateSuccess(c.rollout.ID, c.region, as.State)
		t.noteRecovery(c, &as)
		t.noteDone(&c.rollout, roaring.BitmapOf(c.ordinal))
		t.caughtUp(&c.rollout, c.ordinal)
	}
	return nil
}

// moveInHistory moves a finished command to the end of the history.
func (t *tx) moveInHistory(c *command, row *executionRow) {
	t.delete(position{order: row.End, rollout: c.rollout.ID, ordinal: c.ordinal}.key(keyEnded))
	t.delete(pastKey(c.ordinal, row.End, c.rollout.ID))
	row.End = t.index
	t.putInHistory(c, row)
}

// within returns the time that an agent claims, limited to what is possible.
func within(claim, from, to time.Time) time.Time {
	switch {
	case claim.Before(from):
		return from
	case claim.After(to):
		return to
	}
	return claim.UTC()
}
