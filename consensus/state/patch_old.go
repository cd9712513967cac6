package state

import (
	"cmp"
	"regexp"

	"redflag/api"
)

// datedSet matches the name that a policy gives to a patch set and its rollout: a date, followed by the policy's
// name.
var datedSet = regexp.MustCompile(`^\d{4}-\d\d-\d\d-([A-Za-z0-9][A-Za-z0-9-]*)$`)

// approvingPolicy returns the policy that approved a patch set, or "" if a person did. Sets from version 1.0.0 do not
// record that, so it is inferred from the names of the set and its rollout. s may be nil.
func (s *patchSet) approvingPolicy(rolloutID, name string) string {
	if s != nil && s.row.KnowsBlocks {
		return s.row.Policy
	}
	if parts := datedSet.FindStringSubmatch(name); parts != nil && rolloutID == name {
		return parts[1]
	}
	return ""
}

// migrateBlocks converts the assigned patch sets when the cluster reaches LevelBlocks. Pauses, and halts because of
// failures, become blocks; aborts do not. A set counts as published when its first rollout was created, so a set that
// a person has rolled out since a stop continues.
func (t *tx) migrateBlocks() {
	for _, a := range t.machine.index.assignments { // the oldest comes last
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

// markOverlaidSets records, below LevelBlocks, the patch sets that an agent still has although it now reports another
// set as installed. Installing them again would change nothing.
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

// hasOverlaidSet reports whether an agent still has a patch set although it reports another one as installed. It is
// used below LevelBlocks.
func (a *assignment) hasOverlaidSet(ordinal uint32, d *api.Desired) bool {
	return d.Installed != "" && !d.Damaged && a.overlaid.Contains(ordinal)
}
