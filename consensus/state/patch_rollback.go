package state

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// A rollback that names no rollout undoes the last patch set of each machine. Like the rollback of a rollout, it stops
// these sets when it is created: a machine that is new must not get a bad set because the others cannot undo it.

// undoesLastSets reports whether a rollout is such a rollback.
func (t *tx) undoesLastSets(r *rolloutRow) bool {
	ofSets := r.Kind == api.KindRollback && r.Artifact == api.PatchesArtifact
	return ofSets && r.Undoes == "" && t.uses(levelEitherOrder)
}

// endLastSets blocks the sets that some agents of a rollback have installed last, and assigns them to no further machine
// that it selects. A set that loses all its machines also ends for its own selector, if that lies inside scope.
func (t *tx) endLastSets(r *rolloutRow, agents *roaring.Bitmap, scope *api.Selector) {
	if !t.undoesLastSets(r) {
		return
	}
	x := t.machine.index
	remaining := agents.Clone()
	for _, a := range x.assignments {
		if !a.addsUp() || !a.precedes(r) {
			continue
		}
		changed := x.changedBy(a)
		if !changed.Intersects(remaining) {
			continue
		}
		ending := *r
		if x.losesAll(a, r, remaining) && x.inside(a.row.Selector, scope) {
			ending.Selector = a.row.Selector
		}
		remaining.AndNot(changed)
		t.unassign(a, &ending)
	}
}

// changedBy returns the agents that have installed the set of an assignment or failed at it, and have not rolled it back.
func (x *index) changedBy(a *assignment) *roaring.Bitmap {
	changed := roaring.Or(a.done, a.failed)
	for _, r := range x.batches(a) {
		changed.Or(r.succeeded)
	}
	changed.AndNot(a.skipped)
	changed.And(x.covered(a))
	return changed
}

// losesAll reports whether a rollback has every machine that a set is for, but would not select all new ones.
func (x *index) losesAll(a *assignment, r *rolloutRow, agents *roaring.Bitmap) bool {
	others := roaring.AndNot(x.selected(a.row.Selector), agents)
	return others.IsEmpty() && !r.Selector.Contains(a.row.Selector)
}

// hasNotBegun reports whether an agent has yet to begin its first try of a set, which a rollback therefore cannot undo.
func (t *tx) hasNotBegun(a *assignment, ordinal uint32) bool {
	x := t.machine.index
	if x.hasSet(a, ordinal) || a.failed.Contains(ordinal) {
		return false
	}
	return slices.ContainsFunc(x.batches(a), func(r *activeRollout) bool {
		if !r.unfinished(ordinal) {
			return false
		}
		row := t.commandAt(r, ordinal).row
		return row == nil || !row.Evidence.Began && !row.triedBefore()
	})
}
