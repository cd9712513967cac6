package state

import (
	"cmp"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// A rollback ends the rollout that it undoes. If the operator has selected only some of the rollout's machines, it ends
// the rollout for those, and the others go on.

// endUndoneRollout aborts the rollout that a new rollback undoes. members are the agents that will roll back. If the
// operator has selected machines, the block and the abort of other rollouts stay within that selection.
func (t *tx) endUndoneRollout(back *rolloutRow, members *roaring.Bitmap, onlySelected bool) {
	x := t.machine.index
	undone := x.installAssignmentOf(&rolloutRow{ID: back.RollbackOf, Kind: api.KindInstall})
	if undone == nil || (!members.IsEmpty() && x.isOnlyVersion(undone)) {
		t.abortFollowUps(back.RollbackOf)
		return
	}
	var selection *api.Selector
	if onlySelected && !back.Selector.Contains(api.Selector{All: true}) {
		selection = new(back.Selector)
	}
	t.blockEndedSet(undone, api.BlockRolledBack, cmp.Or(selection, t.by.Scope), t.index)
	t.abortOthers(undone, selection)
	t.abortAssignment(undone, true)
}

// selectsWholeRollout reports whether a rollback selects all current machines of the rollout that it undoes, and its
// operator may abort that rollout. Otherwise the rollout would go on only to bring the version to new machines.
func (t *tx) selectsWholeRollout(back *rolloutRow) bool {
	x := t.machine.index
	var of rolloutRow
	if !t.get(idKey(keyRollout, back.RollbackOf), &of) || !t.machine.isControllable(t.get, of.ID, t.by.Scope) {
		return false
	}
	others, err := x.agentsThatMayHave(t.batch, &of)
	if err != nil {
		t.fail(err)
		return false
	}
	return !others.Intersects(roaring.AndNot(x.all, x.selectAgents(back.Selector)))
}

// endForSelected keeps the version of a new rollback from the machines that it selects. It cancels their commands in the
// rollout that is undone, so that its waves do not wait for them.
func (t *tx) endForSelected(back *rolloutRow) {
	x := t.machine.index
	selected := x.selectAgents(back.Selector)
	for _, a := range x.assignments {
		if !a.isUndoneBy(back) {
			continue
		}
		if a.row.Rollout == back.RollbackOf {
			t.blockEndedSet(a, api.BlockRolledBack, new(back.Selector), t.index)
			for _, r := range x.activeRolloutsOf(a) {
				for _, ordinal := range roaring.And(selected, roaring.Or(r.unfinishedSet(), r.waiting)).ToArray() {
					t.cancelAsUnselected(r, ordinal)
				}
			}
		}
		t.unassign(a, back)
	}
}

// partPlan is the plan for the late machines of a rollback that selects only a part of an assignment.
type partPlan struct {
	Selector api.Selector `cbor:"1,keyasint"`
	Plan     *api.Plan    `cbor:"2,keyasint"`
}

// noteUndoPlan records the plan of a rollback for its late machines, and leaves the plans of other machines alone.
func (t *tx) noteUndoPlan(a *assignment, back *rolloutRow) {
	a.row.PartPlans = slices.DeleteFunc(slices.Clone(a.row.PartPlans), func(p partPlan) bool { return back.Selector.Contains(p.Selector) })
	if !t.hasNewRules() || back.Selector.Contains(a.row.Selector) {
		a.row.UndoPlan = undoPlan(back)
		return
	}
	a.row.PartPlans = slices.Insert(a.row.PartPlans, 0, partPlan{back.Selector, undoPlan(back)})
}

// undoPlanFor returns the plan by which an agent rolls back that has turned up late with the version.
func (a *assignment) undoPlanFor(agent *api.Agent) *api.Plan {
	for _, p := range a.row.PartPlans {
		if p.Selector.Matches(agent) {
			return p.Plan
		}
	}
	return cmp.Or(a.row.UndoPlan, &a.row.Plan)
}

// deriveAbortForRollback derives the abort that precedes the rollback of a whole rollout.
func deriveAbortForRollback(r requested[rollbackTargets], _ CancelRollout) (CancelRollout, bool) {
	whole := r.body.Selector == nil || !r.tx.hasNewRules()
	return CancelRollout{r.tx.rolloutToUndo(r.id)}, whole && r.mayControl(r.id)
}

// rollbackTargets is the part of an api.RollbackRequest that says whether the whole rollout is meant.
type rollbackTargets struct {
	Selector any `json:"selector"`
}

// deriveRollback derives a rollback. Operators with a scope may roll back their own machines also if the rollout is wider.
func deriveRollback(r requested[api.RollbackRequest], got CreateRollout) (CreateRollout, bool) {
	if !r.tx.hasNewRules() {
		r.body.Selector = nil
	}
	of, ok := r.tx.originalRollout(r.tx.rolloutToUndo(r.id))
	want, err := NewRollback(r.body, of, r.by.Scope)
	want.Members = got.Members // the proposing node chooses them, because it knows which agents have the version
	ownPart := want.OnlySelected && !r.tx.machine.index.isRolloutOutsideScope(r.tx.get, of.ID, r.by.Scope)
	return r.withNodeDefaults(want, got), ok && err == nil && (ownPart || r.mayControl(r.id)) && r.areAgentsInScope(got.Members)
}
