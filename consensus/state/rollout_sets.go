package state

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// Patch sets are cumulative. A machine should get the newest set that is assigned to it, and also each earlier set
// that has not succeeded on it yet.

// setsAddUpFor is how long a patch set stays assigned once there is a newer set for the same machines, counted from
// its rollout. Updates that are still missing after that are found by the next approval.
const setsAddUpFor = 90 * 24 * time.Hour

// patchDayKeptFor is used instead of setsAddUpFor for the last patch day of another policy, because late machines
// need that set until the policy's next date.
const patchDayKeptFor = 400 * 24 * time.Hour

func (a *assignment) isPatchSet() bool { return a.row.Artifact == api.PatchesArtifact }

func (r *rolloutRow) installsPatchSet() bool {
	return r.Kind == api.KindInstall && r.Artifact == api.PatchesArtifact
}

// earlierSets returns the patch sets that an agent should have in addition to its newest set, the oldest first. Patch
// sets are cumulative, so a newer set does not replace older ones.
func (x *index) earlierSets(newest *assignment, ordinal uint32) (sets []*assignment) {
	for _, a := range x.assignments {
		same := func(b *assignment) bool { return b.row.Version == a.row.Version }
		if a.isPatchSet() && newest.isPatchSet() && !same(newest) && !slices.ContainsFunc(sets, same) && a.appliesTo(ordinal, &x.rows[ordinal].Agent) {
			sets = append(sets, a)
		}
	}
	slices.Reverse(sets)
	return sets
}

// earlierSet returns the assignment of an older patch set with this rollout ID, if it applies to the agent and the
// agent has not installed it. Otherwise it returns nil.
func (x *index) earlierSet(newest *assignment, ordinal uint32, rolloutID string) *assignment {
	for _, a := range x.earlierSets(newest, ordinal) {
		if a.row.Rollout == rolloutID && !x.hasInstalledSet(a, ordinal) {
			return a
		}
	}
	return nil
}

// hasInstalledSet reports whether an assignment's patch set has succeeded on an agent.
func (x *index) hasInstalledSet(a *assignment, ordinal uint32) bool {
	return a.done.Contains(ordinal) || slices.ContainsFunc(x.active, func(r *activeRollout) bool {
		return r.succeeded.Contains(ordinal) && a.installedBy(&r.row)
	})
}

// stillHasSet reports whether an agent has the assigned patch set although it does not report that set as installed.
// That happens if the agent had nothing to install for the set, or has installed another set since.
func (m *Machine) stillHasSet(a *assignment, ordinal uint32, d *api.Desired) bool {
	return d.Installed != d.Version && m.index.hasInstalledSet(a, ordinal)
}

// updateInstalledSets updates which patch sets an agent has, after its command has succeeded.
func (t *tx) updateInstalledSets(c *command, row *executionRow) {
	switch r := &c.rollout; {
	case r.Kind == api.KindRollback:
		t.undoSets(r, c.ordinal)
	case r.installsPatchSet():
		t.noteSkipped(c, row)
		t.markCaughtUp(r, c.ordinal)
	}
}

// noteSkipped records whether an agent skipped a patch set, that is, succeeded without having anything to install. It
// updates every assignment (the record of a rollout's version) of that set.
func (t *tx) noteSkipped(c *command, row *executionRow) {
	skipped := t.patchResultOf(&c.rollout, c.ordinal, row.try()).Skipped
	for _, a := range t.machine.index.assignments {
		if a.installedBy(&c.rollout) && skipped != a.skipped.Contains(c.ordinal) {
			setMembership(a.skipped, c.ordinal, skipped)
			t.putAssignment(a)
		}
	}
}

// undoSets marks a rolled-back patch set as missing on an agent. Other sets may have relied on the packages that the
// rolled-back set installed. So a set that shares package versions with it is marked as missing too, if that set came
// later or the agent skipped it.
func (t *tx) undoSets(rollback *rolloutRow, ordinal uint32) {
	x := t.machine.index
	undone := x.sets[rollback.Undoes]
	later := false
	for _, a := range slices.Backward(x.assignments) {
		if !a.isPatchSet() || a.row.Artifact != rollback.Artifact {
			continue
		}
		own := a.isUndoneBy(rollback)
		later = later || own
		relied := (later || a.skipped.Contains(ordinal)) && undone.overlaps(a.set)
		if own || relied {
			t.markSetMissing(a, ordinal)
		}
	}
}

// undoSkipped marks patch sets as missing on an agent after the set undone was rolled back. It marks the sets that the
// agent had skipped because undone had already installed their package versions.
func (t *tx) undoSkipped(undone *assignment, ordinal uint32) {
	for _, a := range t.machine.index.assignments {
		if a.skipped.Contains(ordinal) && undone.set.overlaps(a.set) {
			t.markSetMissing(a, ordinal)
		}
	}
}

// markSetMissing records that an agent no longer has a patch set.
func (t *tx) markSetMissing(a *assignment, ordinal uint32) {
	a.done.Remove(ordinal)
	t.putAssignment(a)
	for _, r := range t.machine.index.activeRolloutsOf(a) {
		t.forgetSuccess(r, ordinal)
	}
}

// isOldSet reports whether a patch set's assignment is old enough to be deleted, now that there is a newer set for
// the same machines.
func (t *tx) isOldSet(a, newer *assignment) bool {
	age := t.now.Sub(a.row.Since)
	if newer.policyName() != a.policyName() && a == t.machine.index.lastPatchDay(a.policyName()) {
		return age > patchDayKeptFor
	}
	return age > setsAddUpFor
}

// desiredSets returns the status of the older patch sets that an agent should have in addition to its newest set.
// installed names the set that the agent installed last. If differing is set, only missing sets are returned.
func (m *Machine) desiredSets(newest *assignment, ordinal uint32, installed string, differing bool) (out []api.Desired) {
	for _, a := range m.index.earlierSets(newest, ordinal) {
		d := api.Desired{Assignment: a.row.toAPIAssignment(), Installed: installed}
		if m.index.hasInstalledSet(a, ordinal) {
			d.Installed = d.Version
		} else {
			// The agent may report this set as installed although the install has not succeeded.
			d.Damaged = installed == d.Version
			m.index.explainMissingVersion(&d, a, ordinal)
			m.holdAfterRestore(&d)
		}
		if d.Differs() || !differing {
			out = append(out, d)
		}
	}
	return out
}

// AgentsChangedBySet returns the agents on which the patch set of a rollout has installed something, and was not rolled
// back by a command. It is empty for other software.
func (m *Machine) AgentsChangedBySet(rolloutID string) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.assignmentOf(&rolloutRow{ID: rolloutID})
	if a == nil || !a.isPatchSet() {
		return roaring.New()
	}
	return roaring.AndNot(m.index.agentsChangedBy(a), a.failed)
}
