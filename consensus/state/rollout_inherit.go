package state

import (
	"cmp"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// inheritPlan copies parts of the original rollout's plan into a new retry or rollback.
func (t *tx) inheritPlan(row *rolloutRow, members *roaring.Bitmap) {
	var of rolloutRow
	id, _, command := api.SplitCommandID(row.RetryOf)
	if !command {
		id = cmp.Or(row.RetryOf, row.RollbackOf)
	}
	if id != "" && t.get(idKey(keyRollout, id), &of) {
		row.Plan = withInheritedPlan(row, row.Plan, &of.Plan)
		row.Renews = row.RetryOf != "" && of.Renews
	} else if a := t.machine.index.newestAssignmentFor(row.Artifact, members); a != nil {
		row.Plan = withInheritedPlan(row, row.Plan, &a.row.Plan)
	}
}

// withInheritedPlan returns plan, completed with parts of the original rollout's plan (from). A retry inherits the soak
// time, for which machines are observed after a change. A rollback inherits the concurrency limits, unless it sets its
// own.
func withInheritedPlan(row *rolloutRow, plan api.Plan, from *api.Plan) api.Plan {
	switch {
	case row.RetryOf != "":
		plan.Soak = from.Soak
	case row.Kind == api.KindRollback && !plan.NoTurns:
		if plan.PerSite == 0 && !plan.NoSiteLimit {
			plan.PerSite, plan.NoSiteLimit = from.PerSite, from.NoSiteLimit
		}
		if len(plan.PerLabel) == 0 {
			plan.PerLabel = from.PerLabel
		}
	}
	return plan
}

// newestAssignmentFor returns the newest assignment of an artifact that applies to some of the agents, or nil.
func (x *index) newestAssignmentFor(artifact string, agents *roaring.Bitmap) *assignment {
	for _, a := range x.assignments {
		if a.row.Artifact == artifact && x.coveredAgents(a).Intersects(agents) {
			return a
		}
	}
	return nil
}

// narrowRetry removes from members the agents that a retry of rollout id must not change, and reports whether any
// agents are left. A retry has no waves, and runs even if the original rollout is stopped. So if the original is
// stopped or has unopened waves, the retry leaves out the agents that timed out before they began.
func (t *tx) narrowRetry(id string, members *roaring.Bitmap) bool {
	var of rolloutRow
	var p progressRow
	if !t.get(idKey(keyRollout, id), &of) || !t.get(idKey(keyProgress, id), &p) || !of.Kind.ChangesMachine() || of.Kind == api.KindRollback {
		return true
	}
	x := t.machine.index
	members.And(x.selectAgents(of.Selector))
	stopped := of.ExpiredStopped || p.Halt != nil
	if a := x.installAssignmentOf(&of); a != nil {
		stopped = !a.isInForce()
	}
	if stopped || p.Wave < len(waveTotals(&of)) {
		tried := roaring.New()
		t.eachExecution(id, func(ordinal uint32, row *executionRow) {
			v := &row.Evidence
			setMembership(tried, ordinal, of.stateOf(row) != api.StateTimedOut || v.Began || v.isSilent() || row.Late != nil || row.earlierTryMayHaveChanged())
		})
		members.And(tried)
	}
	return !members.IsEmpty()
}

// eachExecution calls f with each execution row of a rollout. f must not write.
func (t *tx) eachExecution(rolloutID string, f func(ordinal uint32, row *executionRow)) {
	if t.err != nil {
		return
	}
	prefix := executionPrefix(rolloutID)
	t.err = scanRows(t.batch, prefix, prefixEnd(prefix), func(key, value []byte) (bool, error) {
		var row executionRow
		err := unmarshal(value, &row)
		f(ordinalOf(key), &row)
		return true, err
	})
}
