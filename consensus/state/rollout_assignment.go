package state

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// keptAssignments is how many assignments of an artifact stay below one that replaces them
// for all their agents. A rollback returns to them.
const keptAssignments = 4

// assignmentRow says which version of an artifact the agents of a rollout shall have from
// then on. The rollout adds its agents wave by wave.
type assignmentRow struct {
	Artifact      string       `cbor:"1,keyasint"`
	Rollout       string       `cbor:"2,keyasint"`
	Index         uint64       `cbor:"3,keyasint"` // log index of the rollout; the newest assignment takes precedence
	Version       string       `cbor:"4,keyasint"`
	Selector      api.Selector `cbor:"5,keyasint"`
	Since         time.Time    `cbor:"6,keyasint"`
	Plan          api.Plan     `cbor:"7,keyasint"` // the part that follow-ups keep
	CorrelationID string       `cbor:"8,keyasint,omitempty"`
	CreatedBy     string       `cbor:"9,keyasint,omitempty"`
	// Open means that all waves have opened. From then on the assignment is for every
	// agent that matches Selector, also for those that enrol or get their labels later.
	// Before that it is for the agents of Reached, a bitmap.
	Open     bool   `cbor:"10,keyasint,omitempty"`
	Reached  []byte `cbor:"11,keyasint,omitempty"`
	Excluded []byte `cbor:"12,keyasint,omitempty"` // bitmap: an operator cancelled the command
	Failed   []byte `cbor:"13,keyasint,omitempty"` // bitmap: the version failed, and is not installed again
	// Without lists the selectors of later rollbacks. The next older assignment applies to
	// the agents that they select, except for those in the bitmap Kept. Those still have the version, because
	// their rollback has not finished or has failed.
	Without []api.Selector `cbor:"16,keyasint,omitempty"`
	Kept    []byte         `cbor:"17,keyasint,omitempty"`
	// FollowUps counts the follow-ups, and FollowUp is the latest one.
	FollowUps int    `cbor:"14,keyasint,omitempty"`
	FollowUp  string `cbor:"15,keyasint,omitempty"`
}

// assignment is an assignmentRow with decoded bitmaps.
type assignment struct {
	row                             assignmentRow
	reached, excluded, failed, kept *roaring.Bitmap
}

func (a *assignment) key() []byte {
	return binary.BigEndian.AppendUint64(append(idKey(keyAssignment, a.row.Artifact), 0), a.row.Index)
}

// covers reports whether the assignment is for an agent.
func (a *assignment) covers(ordinal uint32, agent *api.Agent) bool {
	return a.reaches(ordinal, agent) && !a.excluded.Contains(ordinal) && !a.left(ordinal, agent)
}

// reaches reports whether the rollout of the assignment has reached an agent.
func (a *assignment) reaches(ordinal uint32, agent *api.Agent) bool {
	return a.reached.Contains(ordinal) || (a.row.Open && a.row.Selector.Matches(agent))
}

// covered returns all agents for which covers returns true.
func (x *index) covered(a *assignment) *roaring.Bitmap {
	out := a.reached.Clone()
	if a.row.Open {
		out.Or(x.selected(a.row.Selector))
	}
	out.AndNot(a.excluded)
	for _, s := range a.row.Without {
		out.AndNot(roaring.AndNot(x.selected(s), a.kept))
	}
	return out
}

// compareAssignments sorts by artifact, and the newest assignment first.
func compareAssignments(a, b *assignment) int {
	return cmp.Or(cmp.Compare(a.row.Artifact, b.row.Artifact), cmp.Compare(b.row.Index, a.row.Index))
}

func (x *index) loadAssignments(r pebble.Reader) error {
	from, to := kindSpan(keyAssignment)
	err := scanRows(r, from, to, func(_, value []byte) (bool, error) {
		a := &assignment{}
		if err := unmarshal(value, &a.row); err != nil {
			return false, err
		}
		for into, encoded := range map[**roaring.Bitmap][]byte{&a.reached: a.row.Reached, &a.excluded: a.row.Excluded, &a.failed: a.row.Failed, &a.kept: a.row.Kept} {
			*into = roaring.New()
			if len(encoded) == 0 {
				continue
			}
			var err error
			if *into, err = decodeBitmap(encoded); err != nil {
				return false, err
			}
		}
		x.assignments = append(x.assignments, a)
		return true, nil
	})
	slices.SortFunc(x.assignments, compareAssignments)
	return err
}

// eachAssigned calls f with the assignment that applies to an agent, once per artifact.
func (x *index) eachAssigned(ordinal uint32, f func(*assignment)) {
	agent := &x.rows[ordinal].Agent
	if !agent.RevokedAt.IsZero() {
		return
	}
	found := ""
	for _, a := range x.assignments {
		if a.row.Artifact != found && a.covers(ordinal, agent) {
			found = a.row.Artifact
			f(a)
		}
	}
}

// assignmentOf returns the assignment that a rollout or its follow-up belongs to, or nil.
func (x *index) assignmentOf(r *rolloutRow) *assignment {
	id := cmp.Or(r.FollowUpOf, r.ID)
	for _, a := range x.assignments {
		if a.row.Rollout == id {
			return a
		}
	}
	return nil
}

// blocked returns why an agent does not get the version of an assignment now, or "".
func (x *index) blocked(a *assignment, agent *api.Agent) string {
	if r := x.byID[a.row.Rollout]; r != nil && r.state != api.RolloutRunning {
		return "rollout " + r.row.ID + " is " + string(r.state)
	}
	return x.returns(a, agent)
}

// putAssignment makes finish write an assignment. An entry can change the same one often: a bad
// version fails on many agents at once.
func (t *tx) putAssignment(a *assignment) { t.assigned[a] = true }

// putAssignments writes the assignments that the entry has changed.
func (t *tx) putAssignments() {
	for _, a := range t.machine.index.assignments {
		if !t.assigned[a] {
			continue
		}
		for _, set := range []struct {
			into *[]byte
			set  *roaring.Bitmap
		}{{&a.row.Reached, a.reached}, {&a.row.Excluded, a.excluded}, {&a.row.Failed, a.failed}, {&a.row.Kept, a.kept}} {
			*set.into = nil
			if set.set.IsEmpty() {
				continue
			}
			encoded, err := encodeBitmap(set.set)
			if err != nil {
				t.fail(err)
				return
			}
			*set.into = encoded
		}
		t.put(a.key(), a.row)
	}
}

// assign assigns the version of a rollout to the agents of a wave that opens.
func (t *tx) assign(r *activeRollout, wave *roaring.Bitmap) {
	if r.row.Kind != api.KindInstall || r.row.FollowUpOf != "" || !t.uses(levelAssignments) {
		return
	}
	x := t.machine.index
	a := x.assignmentOf(&r.row)
	if a == nil {
		a = newAssignment(&r.row)
		a.row.Since = t.now
		if t.uses(LevelEvidence) && r.row.Plan.Expiry > api.DefaultExpiry { // a follow-up may wait for an allowance too
			a.row.Plan.Expiry = r.row.Plan.Expiry
		}
		x.assignments = append(x.assignments, a)
		slices.SortFunc(x.assignments, compareAssignments)
	}
	if r.wave < len(r.waves) || r.row.limited() {
		a.reached = roaring.Or(a.reached, wave)
	} else {
		a.row.Open, a.reached = true, roaring.New()
		t.dropReplaced(a)
	}
	t.putAssignment(a)
}

func newAssignment(r *rolloutRow) *assignment {
	a := &assignment{reached: roaring.New(), excluded: roaring.New(), failed: roaring.New(), kept: roaring.New()}
	a.row = assignmentRow{
		Artifact: r.Artifact, Version: r.Version, Rollout: r.ID, Index: r.Index, Selector: r.Selector,
		CorrelationID: r.CorrelationID, CreatedBy: r.CreatedBy,
		Plan: api.Plan{
			Windows: r.Plan.Windows, Gates: r.Plan.Gates, Retries: r.Plan.Retries, Timeout: r.Plan.Timeout,
			FetchAhead: r.Plan.FetchAhead, FetchWindows: r.Plan.FetchWindows, PerSite: r.Plan.PerSite, PerLabel: r.Plan.PerLabel,
			OverrideHoldsAfter: r.Plan.OverrideHoldsAfter,
		},
	}
	return a
}

// dropReplaced deletes old assignments whose agents all have a newer one.
func (t *tx) dropReplaced(by *assignment) {
	kept := 0
	for _, a := range slices.Clone(t.machine.index.assignments) {
		if a.row.Artifact != by.row.Artifact || a.row.Index >= by.row.Index || !by.row.Selector.Contains(a.row.Selector) {
			continue
		}
		if kept++; kept > keptAssignments {
			t.deleteAssignment(a)
		}
	}
}

// rollBackAssignments changes the assignments when a rollback is created, as clusters below levelRollbacks
// do. It returns all agents to the assignments that applied before the current ones. This
// includes agents that match the rollback's selector later. An agent on which the
// newest version failed has an older version, and the rollback replaces that older version.
func (t *tx) rollBackAssignments(r *rolloutRow, members *roaring.Bitmap) {
	x := t.machine.index
	rest := members.Clone()
	for _, a := range slices.Clone(x.assignments) {
		if a.row.Artifact != r.Artifact {
			continue
		}
		covered := x.covered(a)
		concerned := roaring.And(rest, covered)
		rest.AndNot(roaring.AndNot(concerned, a.failed))
		switch all := concerned.Equals(roaring.And(members, covered)); {
		case concerned.IsEmpty():
		case a.row.Rollout == r.RollbackOf, all && !r.limited() && r.Selector.Contains(a.row.Selector):
			t.deleteAssignment(a)
		case r.limited() || !all:
			a.excluded = roaring.Or(a.excluded, concerned)
			t.putAssignment(a)
		default:
			a.row.Without = append(slices.Clip(a.row.Without), r.Selector)
			t.putAssignment(a)
		}
	}
}

func (t *tx) deleteAssignment(a *assignment) {
	t.delete(a.key())
	t.machine.index.assignments = slices.DeleteFunc(t.machine.index.assignments, func(b *assignment) bool { return a == b })
}

// stopAssigning limits the assignment of a rollout that is aborted to the agents on which it
// has succeeded.
func (t *tx) stopAssigning(r *activeRollout) {
	a := t.machine.index.assignmentOf(&r.row)
	if a == nil {
		return
	}
	if r.row.Kind == api.KindRollback {
		t.keep(&r.row, r.unfinishedSet())
		return
	}
	if r.row.FollowUpOf != "" { // otherwise the next polls would create another follow-up
		a.excluded = roaring.FastOr(a.excluded, r.pending, r.retries, r.open)
		t.putAssignment(a)
		return
	}
	if a.row.Open {
		members, err := getMembers(t.batch, r.row.ID)
		if err != nil {
			t.fail(err)
			return
		}
		a.row.Open, a.reached = false, members
	}
	a.reached = roaring.AndNot(a.reached, roaring.FastOr(r.pending, r.waiting, r.retries, r.open, r.outdated))
	t.putAssignment(a)
}

// settle updates the assignment of an agent whose command has finished.
func (t *tx) settle(c *command, row *executionRow) {
	if c.rollout.Kind == api.KindRollback {
		t.settleRollback(c, row)
		return
	}
	a := t.machine.index.assignmentOf(&c.rollout)
	if a == nil {
		return
	}
	changed := false
	switch {
	case succeeded(row.State):
		changed = a.failed.CheckedRemove(c.ordinal)
		changed = a.excluded.CheckedRemove(c.ordinal) || changed
		if !a.row.Open { // the rollout may have been aborted in the meantime
			changed = a.reached.CheckedAdd(c.ordinal) || changed
		}
	case row.State == api.StateCancelled && row.ReplacedBy != "": // the version applies again if the newer one is aborted
		changed = !a.row.Open && a.reached.CheckedRemove(c.ordinal) // unless it is still unproven
	case row.State == api.StateCancelled:
		changed = a.excluded.CheckedAdd(c.ordinal)
	case row.final(), t.timedOutStopped(c, row):
		changed = a.failed.CheckedAdd(c.ordinal)
	}
	if changed {
		t.putAssignment(a)
	}
}

// final reports whether a new try would most likely fail as well. A machine that was
// switched off, had no network or had a full disk gets the version once it can.
func (x *executionRow) final() bool {
	if x.State == api.StateFailed && x.Failure != nil {
		c := x.Failure.Class
		return c != api.ErrorNetwork && c != api.ErrorDisk && c != api.ErrorRefused
	}
	return x.State == api.StateFailed || x.State == api.StateRolledBack
}

// forgetResults lets an agent that enrolled again get every assigned version: what happened
// on its old machine does not count.
func (t *tx) forgetResults(ordinal uint32) {
	for _, a := range t.machine.index.assignments {
		excluded, failed, kept := a.excluded.CheckedRemove(ordinal), a.failed.CheckedRemove(ordinal), a.kept.CheckedRemove(ordinal)
		if excluded || failed || kept {
			t.putAssignment(a)
		}
	}
}
