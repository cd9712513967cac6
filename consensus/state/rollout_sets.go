package state

import (
	"slices"
	"time"

	"redflag/api"
)

// Patch sets add up: a machine is due the newest one that is assigned to it, like a version of any artifact, and each
// earlier one that has not succeeded on it yet.

// setsAddUpFor is the age from which a newer set for the same machines deletes the assignment of a set. What a
// machine still lacks then, the next approval finds.
const setsAddUpFor = 90 * 24 * time.Hour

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
