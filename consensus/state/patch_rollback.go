package state

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// A rollback that names no rollout undoes the last patch set of each machine. Like any rollback, it stops those sets
// as soon as it is created. Otherwise a new machine could get a bad set while the others fail to roll it back.

// undoesLastSets reports whether a rollout is a rollback of whichever patch set each machine installed last.
func (t *tx) undoesLastSets(r *rolloutRow) bool {
	ofSets := r.Kind == api.KindRollback && r.Artifact == api.PatchesArtifact
	return ofSets && r.Undoes == "" && t.hasLevel(levelEitherOrder)
}

// stopLastSets blocks the patch sets that the given agents of a rollback installed last, and stops assigning those
// sets to machines that the rollback selects. If that covers all machines of a set, and the set's own selector is
// inside scope, the set ends for that selector instead.
func (t *tx) stopLastSets(r *rolloutRow, agents *roaring.Bitmap, scope *api.Selector) {
	if !t.undoesLastSets(r) {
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

// agentsChangedBy returns the agents that have installed an assignment's patch set or failed to, and have not rolled
// it back.
func (x *index) agentsChangedBy(a *assignment) *roaring.Bitmap {
	changed := roaring.Or(a.done, a.failed)
	for _, r := range x.activeRolloutsOf(a) {
		changed.Or(r.succeeded)
	}
	changed.AndNot(a.skipped)
	changed.And(x.coveredAgents(a))
	return changed
}

// undoesAllCurrentAgents reports whether a rollback covers all current machines of an assignment, although its
// selector would not match all future ones.
func (x *index) undoesAllCurrentAgents(a *assignment, r *rolloutRow, agents *roaring.Bitmap) bool {
	others := roaring.AndNot(x.selectAgents(a.row.Selector), agents)
	return others.IsEmpty() && !r.Selector.Contains(a.row.Selector)
}

// hasNotBegunSet reports whether an agent has a command for a patch set but has not changed its machine yet. A
// rollback then has nothing of that set to undo.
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
