package state

import (
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// Several rollouts can install one version. A rollback aborts only its own, because the others may be for more machines,
// or belong to another operator. But it holds back their commands for its machines: these get the version again only
// from a rollout that is created or resumed after the rollback.

// noteRollback marks the assignments of the version that a new rollback undoes.
func (t *tx) noteRollback(r *rolloutRow) {
	for _, a := range t.machine.index.assignments {
		if r.Kind == api.KindRollback && a.assigns(r) {
			t.noteUndone(a, r)
		}
	}
}

func (t *tx) noteUndone(a *assignment, rollback *rolloutRow) {
	if t.uses(levelUndone) {
		a.row.UndoneAt = max(a.row.UndoneAt, rollback.Index)
		t.putAssignment(a)
	}
}

// precedes reports whether an operator has last asked for the version of an assignment before a rollback was created.
func (a *assignment) precedes(rollback *rolloutRow) bool {
	return max(a.row.Index, a.row.RedoneAt) < rollback.Index
}

// overruled returns the assignment of a rollout if a rollback of its version has come after it, or nil.
func (x *index) overruled(r *activeRollout) *assignment {
	a := x.decisionOf(&r.row)
	if a == nil || a.row.UndoneAt <= a.row.RedoneAt {
		return nil
	}
	if r.row.RetryOf != "" && r.row.Index > a.row.UndoneAt {
		return nil
	}
	return a
}

// isUndone reports whether a rollback holds back a machine's command of a rollout.
func (x *index) isUndone(r *activeRollout, ordinal uint32) bool {
	a := x.overruled(r)
	if a == nil {
		return false
	}
	agent := &x.rows[ordinal].Agent
	if a.left(ordinal, agent) || a.excluded.Contains(ordinal) {
		return true
	}
	return slices.ContainsFunc(x.active, func(back *activeRollout) bool {
		undoes := back.row.Kind == api.KindRollback && back.row.FollowUpOf == "" && a.assigns(&back.row)
		return undoes && (back.row.Selector.Matches(agent) || back.unfinished(ordinal))
	})
}

func (x *index) waitIfUndone(c candidate) api.Wait {
	if c.rollout == nil || !x.isUndone(c.rollout, c.ordinal) {
		return api.Wait{}
	}
	return stoppedFor(fmt.Sprintf("the version was rolled back for this machine; to leave it at that: redflag rollout abort %s; to install it again: redflag rollout resume %[1]s", c.rollout.row.ID))
}

// undoneIn returns the members of a rollout whose commands a rollback holds back.
func (x *index) undoneIn(r *activeRollout) *roaring.Bitmap {
	held := roaring.New()
	if x.overruled(r) == nil {
		return held
	}
	for _, ordinal := range roaring.Or(r.unfinishedSet(), r.waiting).ToArray() {
		include(held, ordinal, x.isUndone(r, ordinal))
	}
	return held
}

// UndoneIn returns the members of a rollout whose commands a rollback holds back.
func (m *Machine) UndoneIn(rolloutID string) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if r := m.index.byID[rolloutID]; r != nil {
		return m.index.undoneIn(r)
	}
	return roaring.New()
}

// redo lets a resumed assignment apply again where rollbacks have ended it, if commands wait for that. It reports
// whether any did.
func (t *tx) redo(a *assignment) bool {
	x := t.machine.index
	held := roaring.New()
	for _, r := range x.batches(a) {
		held.Or(x.undoneIn(r))
	}
	if held.IsEmpty() {
		return false
	}
	a.row.RedoneAt = t.index
	a.row.Without = slices.DeleteFunc(slices.Clone(a.row.Without), func(s api.Selector) bool { return x.selected(s).Intersects(held) })
	a.excluded = roaring.AndNot(a.excluded, held)
	t.putAssignment(a)
	return true
}

// isRedone reports whether a resume has given a machine the version of an assignment again, through any rollout.
func (x *index) isRedone(a *assignment, ordinal uint32) bool {
	return slices.ContainsFunc(x.assignments, func(b *assignment) bool {
		return b.row.RedoneAt > 0 && b.sameVersion(a) && b.covers(ordinal, &x.rows[ordinal].Agent)
	})
}

func (a *assignment) sameVersion(b *assignment) bool {
	return a.row.Artifact == b.row.Artifact && a.row.Version == b.row.Version
}

// leaveRepeated takes an agent off the other assignments of the version that it has rolled back, which would install
// that again. With forAll it does so for the whole selector of the rollback.
func (t *tx) leaveRepeated(undone *assignment, r *rolloutRow, ordinal uint32, forAll bool) {
	if !t.uses(levelUndone) {
		return
	}
	x := t.machine.index
	agent := &x.rows[ordinal].Agent
	for _, a := range x.assignments {
		repeats := a != undone && a.sameVersion(undone) && a.precedes(r)
		if !repeats || !a.row.Selector.Matches(agent) {
			continue
		}
		if forAll {
			t.unassign(a, r)
			a.kept.Remove(ordinal)
		}
		if !a.left(ordinal, agent) {
			a.excluded.Add(ordinal)
		}
		t.noteUndone(a, r)
	}
}
