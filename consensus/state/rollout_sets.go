package state

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// Patch sets add up: a machine is due the newest one that is assigned to it, like a version of any artifact, and each
// earlier one that has not succeeded on it yet.

// setsAddUpFor is the age from which a newer set for the same machines deletes the assignment of a set. What a
// machine still lacks then, the next approval finds.
const setsAddUpFor = 90 * 24 * time.Hour

// patchDayKeptFor replaces it for the last patch day of another policy, which late machines need until its next date.
const patchDayKeptFor = 400 * 24 * time.Hour

func (a *assignment) addsUp() bool { return a.row.Stops && a.row.Artifact == api.PatchesArtifact }

func (r *rolloutRow) addsUp() bool {
	return r.Kind == api.KindInstall && r.Artifact == api.PatchesArtifact
}

// earlierSets returns the other sets that apply to an agent besides its newest one, the oldest first.
func (x *index) earlierSets(newest *assignment, ordinal uint32) (sets []*assignment) {
	for _, a := range x.assignments {
		same := func(b *assignment) bool { return b.row.Version == a.row.Version }
		if a.addsUp() && newest.addsUp() && !same(newest) && !slices.ContainsFunc(sets, same) && a.covers(ordinal, &x.rows[ordinal].Agent) {
			sets = append(sets, a)
		}
	}
	slices.Reverse(sets)
	return sets
}

// earlierSet returns the earlier set that a rollout has assigned, if an agent still lacks it, or nil.
func (x *index) earlierSet(newest *assignment, ordinal uint32, rolloutID string) *assignment {
	for _, a := range x.earlierSets(newest, ordinal) {
		if a.row.Rollout == rolloutID && !x.hasSet(a, ordinal) {
			return a
		}
	}
	return nil
}

// hasSet reports whether a set has succeeded on an agent.
func (x *index) hasSet(a *assignment, ordinal uint32) bool {
	return a.done.Contains(ordinal) || slices.ContainsFunc(x.active, func(r *activeRollout) bool {
		return r.succeeded.Contains(ordinal) && a.installedBy(&r.row)
	})
}

// keepsSet reports whether an agent has its newest set although it does not report that one as installed: it had
// nothing to install, or has installed another set since.
func (m *Machine) keepsSet(a *assignment, ordinal uint32, d *api.Desired) bool {
	if m.Level() < LevelBlocks {
		return a.keepsOverlaid(ordinal, d)
	}
	return d.Installed != d.Version && m.index.hasSet(a, ordinal)
}

// settleSets updates which sets an agent has when its command succeeds with row.
func (t *tx) settleSets(c *command, row *executionRow) {
	switch r := &c.rollout; {
	case !t.uses(LevelBlocks):
		t.overlaySets(r, c.ordinal)
	case r.Kind == api.KindRollback:
		t.undoSets(r, c.ordinal)
	case r.addsUp():
		t.noteSkipped(c, row)
		t.caughtUp(r, c.ordinal)
	}
}

// noteSkipped records whether a set has succeeded without an install, in all its assignments.
func (t *tx) noteSkipped(c *command, row *executionRow) {
	skipped := t.resultOf(&c.rollout, c.ordinal, row.try()).Skipped
	for _, a := range t.machine.index.assignments {
		if a.installedBy(&c.rollout) && skipped != a.skipped.Contains(c.ordinal) {
			include(a.skipped, c.ordinal, skipped)
			t.putAssignment(a)
		}
	}
}

// undoSets forgets that an agent has the set that it has rolled back. That was the last set to change the machine,
// so later and skipped sets with the same versions have relied on it, and are missing again too.
func (t *tx) undoSets(rollback *rolloutRow, ordinal uint32) {
	x := t.machine.index
	undone := x.sets[rollback.Undoes]
	later := false
	for _, a := range slices.Backward(x.assignments) {
		if !a.addsUp() || a.row.Artifact != rollback.Artifact {
			continue
		}
		own := a.assigns(rollback)
		later = later || own
		relied := (later || a.skipped.Contains(ordinal)) && undone.overlaps(a.set)
		if own || relied {
			t.loseSet(a, ordinal)
		}
	}
}

// undoSkipped is undoSets for a rollback that names no set, once that is known.
func (t *tx) undoSkipped(undone *assignment, ordinal uint32) {
	for _, a := range t.machine.index.assignments {
		if a.skipped.Contains(ordinal) && undone.set.overlaps(a.set) {
			t.loseSet(a, ordinal)
		}
	}
}

// loseSet forgets that an agent has a set.
func (t *tx) loseSet(a *assignment, ordinal uint32) {
	a.done.Remove(ordinal)
	t.putAssignment(a)
	for _, r := range t.machine.index.batches(a) {
		t.wipeSuccess(r, ordinal)
	}
}

// isOldSet reports whether a newer set for the same machines deletes the assignment of a set.
func (t *tx) isOldSet(a, newer *assignment) bool {
	age := t.now.Sub(a.row.Since)
	if newer.policy() != a.policy() && a == t.machine.index.patchDay(a.policy()) {
		return age > patchDayKeptFor
	}
	return age > setsAddUpFor
}

// desiredSets is Desired for the sets before an agent's newest one. installed is the set that it has installed last.
func (m *Machine) desiredSets(newest *assignment, ordinal uint32, installed string, differing bool) (out []api.Desired) {
	for _, a := range m.index.earlierSets(newest, ordinal) {
		d := api.Desired{Assignment: a.row.public(), Installed: installed}
		if m.index.hasSet(a, ordinal) {
			d.Installed = d.Version
		} else {
			d.Damaged = installed == d.Version // its install has not succeeded
			m.index.explain(&d, a, ordinal)
			m.holdAfterRestore(&d)
		}
		if d.Differs() || !differing {
			out = append(out, d)
		}
	}
	return out
}

// KeepersOf returns the number of agents that have the patch set of a rollout and are not among its holders: they
// have installed another set since, and an agent can only roll back its last one.
func (m *Machine) KeepersOf(rolloutID string, holders *roaring.Bitmap) (agents int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.assignmentOf(&rolloutRow{ID: rolloutID})
	if a == nil || !a.addsUp() {
		return 0
	}
	for it := roaring.AndNot(roaring.And(m.index.covered(a), m.index.all), holders).Iterator(); it.HasNext(); {
		if m.index.hasSet(a, it.Next()) {
			agents++
		}
	}
	return agents
}
