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
	Plan          api.Plan     `cbor:"7,keyasint"` // for follow-ups: all but the waves and the urgency
	CorrelationID string       `cbor:"8,keyasint,omitempty"`
	CreatedBy     string       `cbor:"9,keyasint,omitempty"`
	// Open means that all waves have opened. From then on the assignment is for every
	// agent that matches Selector, also for those that enrol or get their labels later.
	// Before that, and while it is stopped, it is for those in the bitmap Reached: the agents of the open waves and
	// of follow-ups.
	Open     bool   `cbor:"10,keyasint,omitempty"`
	Reached  []byte `cbor:"11,keyasint,omitempty"`
	Excluded []byte `cbor:"12,keyasint,omitempty"` // bitmap: an operator or a newer version has cancelled the command
	Failed   []byte `cbor:"13,keyasint,omitempty"` // bitmap: the version failed, and is not installed again
	// Without lists the selectors of later rollbacks. The next older assignment applies to
	// the agents that they select, except for those in the bitmap Kept. Those still have the version, because
	// their rollback has not finished or has failed.
	Without []api.Selector `cbor:"16,keyasint,omitempty"`
	Kept    []byte         `cbor:"17,keyasint,omitempty"`
	// FollowUps counts the follow-ups, and FollowUp is the latest one.
	FollowUps int    `cbor:"14,keyasint,omitempty"`
	FollowUp  string `cbor:"15,keyasint,omitempty"`

	// Stops means that the assignment follows the rules of LevelStops, and has the fields below. All do at that level.
	Stops bool      `cbor:"18,keyasint,omitempty"`
	Stop  *stopRow  `cbor:"19,keyasint,omitempty"` // nil while the switch is on
	Late  lateTally `cbor:"20,keyasint,omitzero"`
	// UndoPlan is the plan of the latest rollback, for its follow-ups.
	UndoPlan *api.Plan `cbor:"21,keyasint,omitempty"`
	// Done is a bitmap of the agents on which a finished batch has installed the version.
	Done []byte `cbor:"22,keyasint,omitempty"`
	// Overlaid is a bitmap of the agents that have a patch set, and have since installed an earlier one or rolled one back.
	// It is empty from LevelBlocks on.
	Overlaid []byte `cbor:"23,keyasint,omitempty"`
	// UndoneAt is the log index of the latest rollback of the version, and RedoneAt that of the latest resume that has
	// overruled one; see rollout_undone.go.
	UndoneAt uint64 `cbor:"35,keyasint,omitempty"`
	RedoneAt uint64 `cbor:"36,keyasint,omitempty"`
	// Withdrawn means that the version was withdrawn. The assignment is aborted, and remains only for rollbacks.
	Withdrawn bool `cbor:"24,keyasint,omitempty"`
	// OfAgent means that the rollout is an update of the agent, and so are its follow-ups.
	OfAgent bool `cbor:"25,keyasint,omitempty"`

	// The fields below are for patch sets. Scope is that of the operator who has created the rollout.
	Scope *api.Selector `cbor:"40,keyasint,omitempty"`
	// Noted is a bitmap of the machines that have missed this patch day, and Unseen of those whose scan no run of the
	// policy has seen since. Awaited has those that wait for a run, by their deadline.
	Noted   []byte        `cbor:"41,keyasint,omitempty"`
	Unseen  []byte        `cbor:"42,keyasint,omitempty"`
	Awaited []*awaitedRun `cbor:"43,keyasint,omitempty"`
	// Skipped is a bitmap of the machines that have the set without an install: they had nothing to do, or a catch-up.
	Skipped []byte `cbor:"44,keyasint,omitempty"`
	// Lost is a bitmap of the machines that have lost the set at some time; see patch_lost.go.
	Lost []byte `cbor:"45,keyasint,omitempty"`
}

// assignment is an assignmentRow with decoded bitmaps.
type assignment struct {
	row                             assignmentRow
	reached, excluded, failed, kept *roaring.Bitmap
	done, overlaid, lateFailed      *roaring.Bitmap
	noted, unseen, skipped, lost    *roaring.Bitmap
	set                             *patchSet // nil unless the version is a described patch set
}

// bitmaps returns where an assignment has each of its sets: decoded, and in its row.
func (a *assignment) bitmaps() map[**roaring.Bitmap]*[]byte {
	all := map[**roaring.Bitmap]*[]byte{
		&a.reached: &a.row.Reached, &a.excluded: &a.row.Excluded, &a.failed: &a.row.Failed, &a.kept: &a.row.Kept,
		&a.done: &a.row.Done, &a.overlaid: &a.row.Overlaid, &a.lateFailed: &a.row.Late.Failed,
		&a.noted: &a.row.Noted, &a.unseen: &a.row.Unseen, &a.skipped: &a.row.Skipped, &a.lost: &a.row.Lost,
	}
	for _, run := range a.row.Awaited {
		all[&run.agents] = &run.Agents
	}
	return all
}

// decode sets the bitmaps from the row.
func (a *assignment) decode() (err error) {
	for into, encoded := range a.bitmaps() {
		if *into = roaring.New(); len(*encoded) > 0 {
			if *into, err = decodeBitmap(*encoded); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *assignment) key() []byte {
	return binary.BigEndian.AppendUint64(append(idKey(keyAssignment, a.row.Artifact), 0), a.row.Index)
}

// covers reports whether the assignment is for an agent.
func (a *assignment) covers(ordinal uint32, agent *api.Agent) bool {
	leftOut := a.excluded.Contains(ordinal) || a.set.leavesOut(ordinal)
	return a.reaches(ordinal, agent) && !leftOut && !a.left(ordinal, agent)
}

// reaches reports whether the rollout of the assignment has reached an agent.
func (a *assignment) reaches(ordinal uint32, agent *api.Agent) bool {
	if !a.row.Stops {
		return a.reached.Contains(ordinal) || (a.row.Open && a.row.Selector.Matches(agent))
	}
	return (a.inForce() || a.reached.Contains(ordinal)) && a.row.Selector.Matches(agent)
}

// mayHaveReached reports whether an agent may have got the version from the assignment, now or earlier.
func (a *assignment) mayHaveReached(ordinal uint32, agent *api.Agent) bool {
	return a.reached.Contains(ordinal) || ((a.row.Open || a.row.Stop.final()) && a.row.Selector.Matches(agent))
}

// covered returns all agents for which covers returns true.
func (x *index) covered(a *assignment) *roaring.Bitmap {
	out := a.reached.Clone()
	if a.inForce() {
		out.Or(x.selected(a.row.Selector))
	}
	if a.row.Stops {
		out.And(x.selected(a.row.Selector))
	}
	out.AndNot(a.excluded)
	if a.set != nil {
		out.AndNot(a.set.foreign)
	}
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
		x.assignments = append(x.assignments, a)
		return true, a.decode()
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

// withheld returns why an agent does not get the version of an assignment although its switch is on, or "".
func (x *index) withheld(a *assignment, agent *api.Agent) string {
	if r := x.byID[a.row.Rollout]; !a.row.Stops && r != nil && r.state != api.RolloutRunning {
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
		for set, into := range a.bitmaps() {
			if *into = nil; !(*set).IsEmpty() {
				encoded, err := encodeBitmap(*set)
				t.fail(err)
				*into = encoded
			}
		}
		t.put(a.key(), a.row)
	}
}

// assign assigns the version of a rollout to the agents of a wave that opens.
func (t *tx) assign(r *activeRollout, wave *roaring.Bitmap) {
	if !r.row.installs() || r.row.FollowUpOf != "" || !t.uses(levelAssignments) || (r.row.Stops && r.row.RetryOf != "") {
		return
	}
	x := t.machine.index
	a := x.assignmentOf(&r.row)
	if a == nil {
		a = newAssignment(&r.row)
		a.row.Since = t.now
		if r.row.Stops {
			a.row.Stops, a.row.Plan = true, latePlan(r.row.Plan)
		} else if t.uses(LevelEvidence) && r.row.Plan.Expiry > api.DefaultExpiry { // a follow-up may wait for an allowance too
			a.row.Plan.Expiry = r.row.Plan.Expiry
		}
		if a.addsUp() && t.uses(LevelBlocks) {
			a.set = x.setOf(&r.row)
			a.row.Scope = t.by.Scope
		}
		x.assignments = append(x.assignments, a)
		slices.SortFunc(x.assignments, compareAssignments)
	}
	if a.reached = roaring.Or(a.reached, wave); r.wave == len(r.waves) && !r.row.limited() {
		if a.row.Open = true; !a.row.Stops {
			a.reached = roaring.New()
		}
		t.dropReplaced(a)
	}
	t.putAssignment(a)
}

// latePlan returns the plan for the machines that come after a rollout.
func latePlan(plan api.Plan) api.Plan {
	plan.Waves, plan.RegionOrder, plan.Dynamic, plan.Urgent = nil, nil, false, false
	plan.IgnoreWindows = false
	plan.Expiry = max(plan.Expiry, api.DefaultExpiry)
	return plan
}

// newAssignment returns the assignment of a rollout, with the plan that follow-ups have below LevelStops.
func newAssignment(r *rolloutRow) *assignment {
	a := &assignment{}
	_ = a.decode() // there is nothing to decode yet
	a.row = assignmentRow{
		Artifact: r.Artifact, Version: r.Version, Rollout: r.ID, Index: r.Index, Selector: r.Selector,
		CorrelationID: r.CorrelationID, CreatedBy: r.CreatedBy, OfAgent: r.Assigns,
		Plan: api.Plan{
			Windows: r.Plan.Windows, Gates: r.Plan.Gates, Retries: r.Plan.Retries, Timeout: r.Plan.Timeout,
			FetchAhead: r.Plan.FetchAhead, FetchWindows: r.Plan.FetchWindows, PerSite: r.Plan.PerSite, PerLabel: r.Plan.PerLabel,
			OverrideHoldsAfter: r.Plan.OverrideHoldsAfter,
		},
	}
	return a
}

// dropReplaced deletes old assignments whose agents all have a newer one. Those to which no rollback can return do
// not count towards keptAssignments, and patch sets go by their age.
func (t *tx) dropReplaced(by *assignment) {
	kept := 0
	for _, a := range slices.Clone(t.machine.index.assignments) {
		if a.row.Artifact != by.row.Artifact || a.row.Index >= by.row.Index || !by.row.Selector.Contains(a.row.Selector) {
			continue
		}
		if a.addsUp() && t.isOldSet(a, by) || !a.addsUp() && kept >= keptAssignments {
			t.deleteAssignment(a)
		} else if !a.row.Stops || (a.row.Stop == nil && !a.rolledBack()) {
			kept++
		}
	}
}

func (t *tx) deleteAssignment(a *assignment) {
	t.delete(a.key())
	t.machine.index.assignments = slices.DeleteFunc(t.machine.index.assignments, func(b *assignment) bool { return a == b })
}

// stopAssigning keeps the agents of a rollout that is aborted from getting a follow-up.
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
	} else if !a.row.Stops {
		t.limitToSucceeded(a, r)
	}
}

// settle updates the assignment of an agent whose command has finished.
func (t *tx) settle(c *command, row *executionRow) {
	if succeeded(row.State) {
		t.settleSets(c, row)
	}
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
		if !a.row.Open || a.row.Stops { // the rollout may have been aborted in the meantime
			changed = a.reached.CheckedAdd(c.ordinal) || changed
		}
	case row.State == api.StateCancelled && row.Unselected: // if it returns, it is like a new machine
		changed = a.reached.CheckedRemove(c.ordinal)
	case row.State == api.StateCancelled && row.ReplacedBy != "" && !a.row.Stops: // the version applies again if the newer one is aborted
		changed = !a.row.Open && a.reached.CheckedRemove(c.ordinal) // unless it is still unproven
	case row.State == api.StateCancelled:
		changed = a.excluded.CheckedAdd(c.ordinal)
	case row.final(), t.timedOutStopped(c, row):
		if changed = a.failed.CheckedAdd(c.ordinal); changed {
			t.countLate(c, true)
		}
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
		results := []*roaring.Bitmap{a.excluded, a.failed, a.kept, a.done, a.overlaid, a.noted, a.skipped, a.lost}
		if a.row.Stops {
			results = append(results, a.reached)
		}
		for _, agents := range results {
			if agents.Contains(ordinal) {
				agents.Remove(ordinal)
				t.putAssignment(a)
			}
		}
	}
	for _, r := range t.machine.index.active {
		t.wipeSuccess(r, ordinal)
	}
	t.clearDown(ordinal)
}

// wipeSuccess notes that a machine no longer has what a rollout has installed, if the rollout has succeeded on it.
func (t *tx) wipeSuccess(r *activeRollout, ordinal uint32) {
	if !r.row.Stops || !r.succeeded.Contains(ordinal) {
		return
	}
	if r.soaking.Contains(ordinal) {
		t.endSoakUntried(r, ordinal)
	}
	if c := t.commandAt(r, ordinal); c.row != nil {
		row := *c.row
		row.Evidence.Wiped = true
		t.putEvidence(c, row)
	}
}

// noteDone records the agents on which a rollout has installed its version, in all assignments of that version.
func (t *tx) noteDone(r *rolloutRow, agents *roaring.Bitmap) {
	for _, a := range t.machine.index.assignments {
		if a.row.Stops && a.installedBy(r) && !agents.IsEmpty() {
			a.done = roaring.Or(a.done, agents)
			t.putAssignment(a)
		}
	}
}

func (a *assignment) installedBy(r *rolloutRow) bool {
	return r.installs() && r.Artifact == a.row.Artifact && r.Version == a.row.Version
}
