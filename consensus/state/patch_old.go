package state

import (
	"cmp"
	"regexp"

	"redflag/api"
)

// datedSet matches the name that a policy gives to its set and to the rollout: a date, and its own name.
var datedSet = regexp.MustCompile(`^\d{4}-\d\d-\d\d-([A-Za-z0-9][A-Za-z0-9-]*)$`)

// approver returns the policy that has approved a set, or "" for a person. A set of 1.0.0 does not say, so its name
// and that of its rollout decide. s may be nil.
func (s *patchSet) approver(rolloutID, name string) string {
	if s != nil && s.row.KnowsBlocks {
		return s.row.Policy
	}
	if parts := datedSet.FindStringSubmatch(name); parts != nil && rolloutID == name {
		return parts[1]
	}
	return ""
}

// migrateBlocks brings the assigned patch sets to LevelBlocks. Pauses and halts for failures become blocks, and
// aborts do not. A set counts as published with its first rollout, so one that a person has rolled out since a stop
// goes on.
func (t *tx) migrateBlocks() {
	for _, a := range t.machine.index.assignments { // the oldest comes last
		if !a.addsUp() {
			continue
		}
		t.put(idKey(keySet, a.row.Version), setRow{Published: a.row.Index})
		a.row.Scope = signer(t.get, a.row.CreatedBy).Scope
		a.overlaid.Clear()
		t.putAssignment(a)
		t.blockStopped(a, a.row.Scope)
	}
}

// overlaySets notes, below LevelBlocks, the sets that an agent keeps although it now reports another one. To install
// them again would change nothing, and so would the rollback of that install.
func (t *tx) overlaySets(r *rolloutRow, ordinal uint32) {
	x := t.machine.index
	for _, a := range x.assignments {
		if !a.addsUp() || r.Artifact != a.row.Artifact || !r.Kind.ChangesMachine() {
			continue
		}
		other := a.row.Version != cmp.Or(r.Version, r.Undoes)
		overlays := other && (r.Kind == api.KindRollback || x.decidedAt(r) < a.row.Index) && x.hasSet(a, ordinal)
		if (overlays && a.overlaid.CheckedAdd(ordinal)) || (!other && a.overlaid.CheckedRemove(ordinal)) {
			t.putAssignment(a)
		}
	}
}

// keepsOverlaid is keepsSet below LevelBlocks.
func (a *assignment) keepsOverlaid(ordinal uint32, d *api.Desired) bool {
	return d.Installed != "" && !d.Damaged && a.overlaid.Contains(ordinal)
}
