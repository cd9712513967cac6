package state

import (
	"cmp"
	"regexp"

	"redflag/api"
)

// datedSet matches the name that a policy gives to a patch set and its rollout: a date, followed by the policy's
// name.
var datedSet = regexp.MustCompile(`^\d{4}-\d\d-\d\d-([A-Za-z0-9][A-Za-z0-9-]*)$`)

// approvingPolicy returns the policy that approved a patch set, or "" if a person did. Sets that RedFlag 1.0.0 created
// do not record their policy, so the policy is inferred from the names of the set and its rollout. s may be nil.
func (s *patchSet) approvingPolicy(rolloutID, name string) string {
	if s != nil && s.row.KnowsBlocks {
		return s.row.Policy
	}
	if parts := datedSet.FindStringSubmatch(name); parts != nil && rolloutID == name {
		return parts[1]
	}
	return ""
}

// migrateBlocks converts the stored patch set rollouts when the cluster reaches the log level LevelBlocks. It
// blocks the package versions of each set that is paused, or has halted because of failures. Aborted sets get no block.
// Each set counts as published when its first rollout was created. So a set that a person has rolled out after another
// set was stopped is not held back.
func (t *tx) migrateBlocks() {
	for _, a := range t.machine.index.assignments { // sorted from newest to oldest
		if !a.isPatchSet() {
			continue
		}
		t.put(idKey(keySet, a.row.Version), setRow{Published: a.row.Index})
		a.row.Scope = loadSigner(t.get, a.row.CreatedBy).Scope
		a.overlaid.Clear()
		t.putAssignment(a)
		t.blockStoppedSet(a, a.row.Scope)
	}
}

// markOverlaidSets records the patch sets that an agent still has although it now reports another set as installed.
// Installing those sets again would change nothing. The function is used only while the cluster's log level is
// below LevelBlocks (older versions).
func (t *tx) markOverlaidSets(r *rolloutRow, ordinal uint32) {
	x := t.machine.index
	for _, a := range x.assignments {
		if !a.isPatchSet() || r.Artifact != a.row.Artifact || !r.Kind.ChangesMachine() {
			continue
		}
		other := a.row.Version != cmp.Or(r.Version, r.Undoes)
		overlays := other && (r.Kind == api.KindRollback || x.decisionIndex(r) < a.row.Index) && x.hasInstalledSet(a, ordinal)
		if (overlays && a.overlaid.CheckedAdd(ordinal)) || (!other && a.overlaid.CheckedRemove(ordinal)) {
			t.putAssignment(a)
		}
	}
}

// hasOverlaidSet reports whether an agent still has a patch set although it reports another set as installed. The
// function is used only while the cluster's log level is below LevelBlocks (older versions).
func (a *assignment) hasOverlaidSet(ordinal uint32, d *api.Desired) bool {
	return d.Installed != "" && !d.Damaged && a.overlaid.Contains(ordinal)
}
