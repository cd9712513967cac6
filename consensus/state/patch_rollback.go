package state

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// A rollback that names no rollout undoes the last patch set of each machine. Like any rollback, it stops those sets
// as soon as it is created. Otherwise a new machine could get a bad set while the others fail to roll it back.

// undoesLastSets reports whether a rollout is a rollback of whichever patch set each machine installed last.
func (r *rolloutRow) undoesLastSets() bool {
	return r.Kind == api.KindRollback && r.Artifact == api.PatchesArtifact && r.Undoes == ""
}

// stopLastSets stops the patch sets that the given agents installed last, when rollback r undoes those sets. It blocks
// the package versions of each set, and stops assigning the set to the machines that r selects. If r covers all current
// machines of a set, the set ends for its own selector instead, which includes future machines. That requires the set's
// selector to be inside scope.
func (t *tx) stopLastSets(r *rolloutRow, agents *roaring.Bitmap, scope *api.Selector) {
	if !r.undoesLastSets() {
		return
	}
	x := t.machine.index
	remaining := agents.Clone()
	for _, a := range x.assignments {
		if !a.isPatchSet() || !a.isOlderThan(r) {
			continue
		}
		changed := x.agentsChangedBy(a)
		if !changed.Intersects(remaining) {
			continue
		}
		ending := *r
		if x.undoesAllCurrentAgents(a, r, remaining) && x.isInScope(a.row.Selector, scope) {
			ending.Selector = a.row.Selector
		}
		remaining.AndNot(changed)
		t.unassign(a, &ending)
	}
}

// agentsChangedBy returns the agents that have installed the assigned patch set, or have tried and failed. Agents that
// have rolled the set back are left out.
func (x *index) agentsChangedBy(a *assignment) *roaring.Bitmap {
	changed := roaring.Or(a.done, a.failed)
	for _, r := range x.activeRolloutsOf(a) {
		changed.Or(r.succeeded)
	}
	changed.AndNot(a.skipped)
	changed.And(x.coveredAgents(a))
	return changed
}

// undoesAllCurrentAgents reports whether the agents of rollback r include all machines that the assignment selects now,
// although the selector of r would not match all future machines of the assignment.
func (x *index) undoesAllCurrentAgents(a *assignment, r *rolloutRow, agents *roaring.Bitmap) bool {
	others := roaring.AndNot(x.selectAgents(a.row.Selector), agents)
	return others.IsEmpty() && !r.Selector.Contains(a.row.Selector)
}

// hasNotBegunSet reports whether an agent has a command for a patch set but has not changed its machine yet. In that
// case a rollback has nothing to undo for this set.
func (t *tx) hasNotBegunSet(a *assignment, ordinal uint32) bool {
	x := t.machine.index
	if x.hasInstalledSet(a, ordinal) || a.failed.Contains(ordinal) {
		return false
	}
	return slices.ContainsFunc(x.activeRolloutsOf(a), func(r *activeRollout) bool {
		if !r.hasUnfinishedCommand(ordinal) {
			return false
		}
		row := t.commandAt(r, ordinal).row
		return row == nil || (!row.Evidence.Began && !row.earlierTryMayHaveChanged())
	})
}
