package state

import (
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// Several rollouts can install the same version. A rollback does not abort them all: it may be for some machines only,
// and they may belong to another operator. But it holds back their commands on the rolled-back
// machines. Those get the version again only from a rollout that is created or resumed after the rollback.

// noteRollback records the log index of a new rollback in every assignment (the record of a rollout's version) of the
// version that the rollback undoes. It does nothing if r is not a rollback.
func (t *tx) noteRollback(r *rolloutRow) {
	for _, a := range t.machine.index.assignments {
		if r.Kind == api.KindRollback && a.isUndoneBy(r) {
			t.recordRollbackIndex(a, r)
		}
	}
}

func (t *tx) recordRollbackIndex(a *assignment, rollback *rolloutRow) {
	a.row.UndoneAt = max(a.row.UndoneAt, rollback.Index)
	t.putAssignment(a)
}

// isOlderThan reports whether an assignment was created, and last resumed, before a rollback was created.
func (a *assignment) isOlderThan(rollback *rolloutRow) bool {
	return max(a.row.Index, a.row.RedoneAt) < rollback.Index
}

// assignmentIfRolledBack returns the assignment (the record of the rollout's version) of rollout r, if that version was
// rolled back after r was created or last resumed. Otherwise it returns nil.
func (x *index) assignmentIfRolledBack(r *activeRollout) *assignment {
	a := x.installAssignmentOf(&r.row)
	if a == nil || a.row.UndoneAt <= a.row.RedoneAt {
		return nil
	}
	if r.row.RetryOf != "" && r.row.Index > a.row.UndoneAt {
		return nil
	}
	return a
}

// isUndone reports whether a machine must not run its command of a rollout, because the rollout's version was rolled
// back for that machine after the rollout was created.
func (x *index) isUndone(r *activeRollout, ordinal uint32) bool {
	a := x.assignmentIfRolledBack(r)
	if a == nil {
		return false
	}
	agent := &x.rows[ordinal].Agent
	if a.isRolledBackFor(ordinal, agent) || a.excluded.Contains(ordinal) {
		return true
	}
	return slices.ContainsFunc(x.active, func(back *activeRollout) bool {
		undoes := back.row.Kind == api.KindRollback && back.row.FollowUpOf == "" && a.isUndoneBy(&back.row)
		return undoes && (back.row.Selector.Matches(agent) || back.hasUnfinishedCommand(ordinal))
	})
}

func (x *index) waitIfUndone(c candidate) api.Wait {
	if c.rollout == nil || !x.isUndone(c.rollout, c.ordinal) {
		return api.Wait{}
	}
	return waitForStop(fmt.Sprintf("the version was rolled back for this machine; to leave it at that: redflag rollout abort %s; to install it again: redflag rollout resume %[1]s", c.rollout.row.ID))
}

// undoneIn returns the agents of a rollout that must not run their command, because the version was rolled back for
// them.
func (x *index) undoneIn(r *activeRollout) *roaring.Bitmap {
	held := roaring.New()
	if x.assignmentIfRolledBack(r) == nil {
		return held
	}
	for _, ordinal := range roaring.Or(r.unfinishedSet(), r.waiting).ToArray() {
		setMembership(held, ordinal, x.isUndone(r, ordinal))
	}
	return held
}

// heldBackIn returns the agents of undoneIn whose command waits for an operator. A command that is to be cancelled does
// not, also if its agent has refused that because it had begun.
func (x *index) heldBackIn(r *activeRollout) *roaring.Bitmap {
	return roaring.AndNot(x.undoneIn(r), r.cancels)
}

// UndoneIn returns the agents of a rollout whose command waits for an operator, because the version was rolled back for
// them.
func (m *Machine) UndoneIn(rolloutID string) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if r := m.index.byID[rolloutID]; r != nil {
		return m.index.heldBackIn(r)
	}
	return roaring.New()
}

// overruleRollback assigns a version again to the machines whose commands a rollback is holding back. It is called when
// an operator resumes the version's rollout. It reports whether there were any such machines.
func (t *tx) overruleRollback(a *assignment) bool {
	x := t.machine.index
	held := roaring.New()
	for _, r := range x.activeRolloutsOf(a) {
		if t.hasNewRules() {
			held.Or(x.heldBackIn(r))
		} else {
			held.Or(x.undoneIn(r))
		}
	}
	if held.IsEmpty() {
		return false
	}
	a.row.RedoneAt = t.index
	a.undone = roaring.AndNot(a.undone, held)
	a.row.Without = slices.DeleteFunc(slices.Clone(a.row.Without), func(s api.Selector) bool { return x.selectAgents(s).Intersects(held) })
	a.excluded = roaring.AndNot(a.excluded, held)
	t.putAssignment(a)
	return true
}

// isRedone reports whether a rolled-back version applies to a machine again, because an operator has since resumed a
// rollout of that version.
func (x *index) isRedone(a *assignment, ordinal uint32) bool {
	return slices.ContainsFunc(x.assignments, func(b *assignment) bool {
		return b.row.RedoneAt > 0 && b.sameVersion(a) && b.appliesTo(ordinal, &x.rows[ordinal].Agent)
	})
}

func (a *assignment) sameVersion(b *assignment) bool {
	return a.row.Artifact == b.row.Artifact && a.row.Version == b.row.Version
}

// unassignSameVersion keeps other rollouts from reinstalling a version that an agent has rolled back. It removes the
// agent from the other assignments (records of a rollout's version) of that version. If forAll is set, it removes every
// agent that rollback r selects.
func (t *tx) unassignSameVersion(undone *assignment, r *rolloutRow, ordinal uint32, forAll bool) {
	x := t.machine.index
	agent := &x.rows[ordinal].Agent
	for _, a := range x.assignments {
		repeats := a != undone && a.sameVersion(undone) && a.isOlderThan(r)
		if !repeats || !a.row.Selector.Matches(agent) {
			continue
		}
		if forAll {
			t.unassign(a, r)
			a.kept.Remove(ordinal)
		}
		if !a.isRolledBackFor(ordinal, agent) {
			a.excluded.Add(ordinal)
		}
		t.recordRollbackIndex(a, r)
	}
}

// noteReinstall keeps earlier rollbacks from taking a version off a machine again, after a command has installed it
// there with an operator's consent: by a retry that is younger than the rollbacks, or by a rollout that they do not cover.
func (t *tx) noteReinstall(c *command) {
	x := t.machine.index
	a := x.installAssignmentOf(&c.rollout)
	if a == nil || !t.hasNewRules() {
		return
	}
	agent := &x.rows[c.ordinal].Agent
	if a.isRolledBackFor(c.ordinal, agent) {
		if c.rollout.RetryOf == "" || c.rollout.Index < a.row.UndoneAt {
			return
		}
		a.kept.Add(c.ordinal)
		t.putAssignment(a)
	}
	for _, b := range x.assignments {
		if b.sameVersion(a) && b.isRolledBackFor(c.ordinal, agent) && b.excluded.CheckedAdd(c.ordinal) {
			t.putAssignment(b)
		}
	}
}
