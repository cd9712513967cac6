package state

import (
	"cmp"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// inherit completes a retry or a rollback with what it keeps of the rollout that it repeats or undoes.
func (t *tx) inherit(row *rolloutRow, members *roaring.Bitmap) {
	var of rolloutRow
	id, _, command := api.SplitCommandID(row.RetryOf)
	if !command {
		id = cmp.Or(row.RetryOf, row.RollbackOf)
	}
	if id != "" && t.get(idKey(keyRollout, id), &of) {
		row.Plan = inherited(row, row.Plan, &of.Plan)
		row.Renews = row.RetryOf != "" && of.Renews
	} else if a := t.machine.index.newestFor(row.Artifact, members); a != nil {
		row.Plan = inherited(row, row.Plan, &a.row.Plan)
	}
}

// inherited returns the plan of a rollout with the parts that it takes from another: a retry the soak, and a
// rollback the turns that it does not have itself.
func inherited(row *rolloutRow, plan api.Plan, from *api.Plan) api.Plan {
	switch {
	case row.RetryOf != "":
		plan.Soak = from.Soak
	case row.Kind == api.KindRollback && !plan.NoTurns:
		if plan.PerSite = cmp.Or(plan.PerSite, from.PerSite); len(plan.PerLabel) == 0 {
			plan.PerLabel = from.PerLabel
		}
	}
	return plan
}

// newestFor returns the newest assignment of an artifact that applies to some of the agents, or nil.
func (x *index) newestFor(artifact string, agents *roaring.Bitmap) *assignment {
	for _, a := range x.assignments {
		if a.row.Artifact == artifact && x.covered(a).Intersects(agents) {
			return a
		}
	}
	return nil
}

// narrowRetry removes the agents from a retry that it must not change, and reports whether any are left. A retry has
// no waves and passes a stop. So while a wave is unopened or the switch is off, it leaves out the agents that timed
// out before they began.
func (t *tx) narrowRetry(id string, members *roaring.Bitmap) bool {
	var of rolloutRow
	var p progressRow
	if !t.get(idKey(keyRollout, id), &of) || !t.get(idKey(keyProgress, id), &p) || !of.Kind.ChangesMachine() || of.Kind == api.KindRollback {
		return true
	}
	x := t.machine.index
	members.And(x.selected(of.Selector))
	stopped := of.ExpiredStopped || p.Halt != nil
	if a := x.decisionOf(&of); a != nil {
		stopped = !a.inForce()
	}
	if stopped || p.Wave < len(waves(&of)) {
		tried := roaring.New()
		t.eachExecution(id, func(ordinal uint32, row *executionRow) {
			v := &row.Evidence
			include(tried, ordinal, of.stateOf(row) != api.StateTimedOut || v.Began || v.silent() || row.Late != nil || row.triedBefore())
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
