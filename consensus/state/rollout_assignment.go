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

// keptAssignments is how many superseded assignments of an artifact are kept, so that a rollback can return to them.
const keptAssignments = 4

// assignmentRow records which version of an artifact the agents of a rollout should have, also after the rollout has
// ended. The rollout adds its agents wave by wave. The CBOR key 23 is in stored rows, and must not be used again.
type assignmentRow struct {
	Artifact      string       `cbor:"1,keyasint"`
	Rollout       string       `cbor:"2,keyasint"`
	Index         uint64       `cbor:"3,keyasint"` // log index of the rollout; the newest assignment takes precedence
	Version       string       `cbor:"4,keyasint"`
	Selector      api.Selector `cbor:"5,keyasint"`
	Since         time.Time    `cbor:"6,keyasint"`
	Plan          api.Plan     `cbor:"7,keyasint"` // the plan for follow-ups: the rollout's plan without waves and urgency
	CorrelationID string       `cbor:"8,keyasint,omitempty"`
	CreatedBy     string       `cbor:"9,keyasint,omitempty"`
	// Open means that all waves have opened. The assignment then applies to every agent that matches Selector, including
	// those that enrol or get their labels later. Before that, and while the assignment is stopped, it applies only to
	// the bitmap Reached: the agents of the opened waves and of follow-ups.
	Open     bool   `cbor:"10,keyasint,omitempty"`
	Reached  []byte `cbor:"11,keyasint,omitempty"`
	Excluded []byte `cbor:"12,keyasint,omitempty"` // bitmap of the agents whose command an operator or a newer version has cancelled
	Failed   []byte `cbor:"13,keyasint,omitempty"` // bitmap of the agents on which the version failed; it is not installed there again
	// Without lists the selectors of later rollbacks. The next older assignment applies to
	// the agents that they select, except for those in the bitmap Kept. Those still have the version, because
	// their rollback has not finished or has failed.
	Without []api.Selector `cbor:"16,keyasint,omitempty"`
	Kept    []byte         `cbor:"17,keyasint,omitempty"`
	// Undone is a bitmap of the agents that a rollback has taken the version from. Unlike Without, it holds whatever their
	// labels become.
	Undone []byte `cbor:"27,keyasint,omitempty"`
	// FollowUps is the number of follow-up rollouts, and FollowUp is the ID of the latest one.
	FollowUps int    `cbor:"14,keyasint,omitempty"`
	FollowUp  string `cbor:"15,keyasint,omitempty"`

	// Stops is always true. Nodes at the level Floor need it, and all nodes must store the same row.
	Stops bool      `cbor:"18,keyasint,omitempty"`
	Stop  *stopRow  `cbor:"19,keyasint,omitempty"` // why the assignment is paused, halted or aborted; nil if it is not
	Late  lateTally `cbor:"20,keyasint,omitzero"`
	// UndoPlan is the plan of the latest rollback. Machines that roll back later use it too.
	UndoPlan *api.Plan `cbor:"21,keyasint,omitempty"`
	// PartPlans has the plans of rollbacks for only some of the machines, the latest first. They take precedence.
	PartPlans []partPlan `cbor:"37,keyasint,omitempty"`
	// Done is a bitmap of the agents on which a finished rollout has installed the version.
	Done []byte `cbor:"22,keyasint,omitempty"`
	// UndoneAt is the log index of the latest rollback of the version. RedoneAt is the log index of the latest resume
	// that overruled a rollback; see rollout_undone.go.
	UndoneAt uint64 `cbor:"35,keyasint,omitempty"`
	RedoneAt uint64 `cbor:"36,keyasint,omitempty"`
	// Withdrawn means that the version was withdrawn. The assignment is aborted, and remains only for rollbacks.
	Withdrawn bool `cbor:"24,keyasint,omitempty"`
	// OfAgent means that the rollout and its follow-ups update the RedFlag agent itself.
	OfAgent bool `cbor:"25,keyasint,omitempty"`

	// Level is the log level at which the rollout was created, or 0 for levels below 14.
	Level int `cbor:"26,keyasint,omitempty"`
	// Scope is the scope of the operator who created the rollout. Without Level, only patch sets have it.
	Scope *api.Selector `cbor:"40,keyasint,omitempty"`

	// The fields below are only for patch sets.
	// Noted is a bitmap of the machines that have missed this regular patch set of a policy. Unseen has the noted
	// machines whose scan no run of the policy has seen since. Awaited has the noted machines that wait for a run,
	// grouped by deadline.
	Noted   []byte        `cbor:"41,keyasint,omitempty"`
	Unseen  []byte        `cbor:"42,keyasint,omitempty"`
	Awaited []*awaitedRun `cbor:"43,keyasint,omitempty"`
	// Skipped is a bitmap of the machines that count as having the set without installing it: they had nothing to
	// update, or got a catch-up set.
	Skipped []byte `cbor:"44,keyasint,omitempty"`
	// Lost is a bitmap of the machines that have lost the set's updates at some time; see patch_lost.go.
	Lost []byte `cbor:"45,keyasint,omitempty"`
}

// assignment is an assignmentRow with decoded bitmaps.
type assignment struct {
	row                             assignmentRow
	reached, excluded, failed, kept *roaring.Bitmap
	done, lateFailed, undone        *roaring.Bitmap
	noted, unseen, skipped, lost    *roaring.Bitmap
	set                             *patchSet // nil unless the version is a patch set whose contents are known
}

// bitmapFields maps each decoded bitmap of an assignment to the field of its row that stores the encoded form.
func (a *assignment) bitmapFields() map[**roaring.Bitmap]*[]byte {
	all := map[**roaring.Bitmap]*[]byte{
		&a.reached: &a.row.Reached, &a.excluded: &a.row.Excluded, &a.failed: &a.row.Failed, &a.kept: &a.row.Kept,
		&a.done: &a.row.Done, &a.lateFailed: &a.row.Late.Failed, &a.undone: &a.row.Undone,
		&a.noted: &a.row.Noted, &a.unseen: &a.row.Unseen, &a.skipped: &a.row.Skipped, &a.lost: &a.row.Lost,
	}
	for _, run := range a.row.Awaited {
		all[&run.agents] = &run.Agents
	}
	return all
}

// decodeBitmaps decodes the assignment's bitmaps from its row.
func (a *assignment) decodeBitmaps() (err error) {
	for into, encoded := range a.bitmapFields() {
		*into = roaring.New()
		if len(*encoded) > 0 {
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

// appliesTo reports whether an agent should have the assigned version. That is the case if the rollout has reached the
// agent, the agent is not left out, and the version was not rolled back for the agent.
func (a *assignment) appliesTo(ordinal uint32, agent *api.Agent) bool {
	leftOut := a.excluded.Contains(ordinal) || a.set.isForOtherRelease(ordinal)
	return a.hasReached(ordinal, agent) && !leftOut && !a.isRolledBackFor(ordinal, agent)
}

// hasReached reports whether the rollout of the assigned version has got as far as an agent: either the agent's wave
// has opened, or the version now applies to all agents that match the selector.
func (a *assignment) hasReached(ordinal uint32, agent *api.Agent) bool {
	return (a.takesLaterMachines() || a.reached.Contains(ordinal)) && a.row.Selector.Matches(agent)
}

// mayHaveReached reports whether an agent may have got the version from the assignment, now or earlier.
func (a *assignment) mayHaveReached(ordinal uint32, agent *api.Agent) bool {
	return a.reached.Contains(ordinal) || ((a.row.Open || a.row.Stop.isAborted()) && a.row.Selector.Matches(agent))
}

// coveredAgents returns all agents that should have the assigned version. These are the agents for which a.appliesTo
// returns true.
func (x *index) coveredAgents(a *assignment) *roaring.Bitmap {
	out := a.reached.Clone()
	if a.takesLaterMachines() {
		out.Or(x.selectAgents(a.row.Selector))
	}
	out.And(x.selectAgents(a.row.Selector))
	out.AndNot(a.excluded)
	if a.set != nil {
		out.AndNot(a.set.foreign)
	}
	out.AndNot(roaring.AndNot(a.undone, a.kept))
	for _, s := range a.row.Without {
		out.AndNot(roaring.AndNot(x.selectAgents(s), a.kept))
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
		return true, a.decodeBitmaps()
	})
	slices.SortFunc(x.assignments, compareAssignments)
	return err
}

// eachAssigned calls f once for each artifact that an agent should have. f gets the newest assignment (the record of a
// rollout's version) that applies to the agent.
func (x *index) eachAssigned(ordinal uint32, f func(*assignment)) {
	agent := &x.rows[ordinal].Agent
	if !agent.RevokedAt.IsZero() {
		return
	}
	found := ""
	for _, a := range x.assignments {
		if a.row.Artifact != found && a.appliesTo(ordinal, agent) {
			found = a.row.Artifact
			f(a)
		}
	}
}

// assignmentOf returns a rollout's assignment, the lasting record of which version its agents should have, or nil. A
// follow-up (a rollout for agents that missed the version) shares the assignment of its original rollout.
func (x *index) assignmentOf(r *rolloutRow) *assignment {
	id := cmp.Or(r.FollowUpOf, r.ID)
	for _, a := range x.assignments {
		if a.row.Rollout == id {
			return a
		}
	}
	return nil
}

// putAssignment marks an assignment as changed, so that it is written once, after the current log entry has been
// applied. One entry can change an assignment many times, for example when a bad version fails on many agents.
func (t *tx) putAssignment(a *assignment) { t.assigned[a] = true }

// putAssignments writes to the store the assignments that the current log entry has changed.
func (t *tx) putAssignments() {
	for _, a := range t.machine.index.assignments {
		if !t.assigned[a] {
			continue
		}
		for set, into := range a.bitmapFields() {
			*into = nil
			if !(*set).IsEmpty() {
				encoded, err := encodeBitmap(*set)
				t.fail(err)
				*into = encoded
			}
		}
		t.put(a.key(), a.row)
	}
}

// assignWave records that the agents of a newly opened wave should have the rollout's version. The record (an
// assignment) is created when the first wave opens.
func (t *tx) assignWave(r *activeRollout, wave *roaring.Bitmap) {
	if !r.row.assignsVersion() || r.row.FollowUpOf != "" || r.row.RetryOf != "" || !t.keepsAssignments() {
		return
	}
	x := t.machine.index
	a := x.assignmentOf(&r.row)
	if a == nil {
		a = newAssignment(&r.row)
		a.row.Since = t.now
		if a.isPatchSet() {
			a.set = x.patchSetOf(&r.row)
			a.row.Scope = t.by.Scope
		}
		if t.hasNewRules() {
			a.row.Level, a.row.Scope = t.machine.Level(), t.by.Scope
		}
		x.assignments = append(x.assignments, a)
		slices.SortFunc(x.assignments, compareAssignments)
	}
	a.reached = roaring.Or(a.reached, wave)
	if r.wave == len(r.waves) && !r.row.isOnlyForMembers() {
		a.row.Open = true
		t.deleteSupersededAssignments(a)
	}
	t.putAssignment(a)
}

// planForLateAgents returns the plan for machines that get a version after its rollout: the same plan without waves
// or urgency.
func planForLateAgents(plan api.Plan) api.Plan {
	plan.Waves = nil
	plan.DefaultWaves = false
	plan.RegionOrder = nil
	plan.Dynamic = false
	plan.Urgent = false
	plan.IgnoreWindows = false
	plan.Expiry = max(plan.Expiry, api.DefaultExpiry)
	return plan
}

// newAssignment returns a new assignment, the lasting record of which version a rollout's agents should have.
func newAssignment(r *rolloutRow) *assignment {
	a := &assignment{}
	_ = a.decodeBitmaps() // cannot fail: the row is empty, so this only creates empty bitmaps
	a.row = assignmentRow{
		Artifact: r.Artifact, Version: r.Version, Rollout: r.ID, Index: r.Index, Selector: r.Selector,
		CorrelationID: r.CorrelationID, CreatedBy: r.CreatedBy, OfAgent: r.Assigns,
		Plan: planForLateAgents(r.Plan), Stops: true,
	}
	return a
}

// deleteSupersededAssignments deletes the older assignments (records of a rollout's version) whose agents are all
// covered by the newer assignment by. It keeps up to keptAssignments of the latest ones, so that a rollback can return
// to their versions. Assignments of patch sets are deleted by age instead.
func (t *tx) deleteSupersededAssignments(by *assignment) {
	kept := 0
	for _, a := range slices.Clone(t.machine.index.assignments) {
		if a.row.Artifact != by.row.Artifact || a.row.Index >= by.row.Index || !by.row.Selector.Contains(a.row.Selector) {
			continue
		}
		if (a.isPatchSet() && t.isOldSet(a, by)) || (!a.isPatchSet() && kept >= keptAssignments) {
			t.deleteAssignment(a)
		} else if a.row.Stop == nil && !a.isFullyRolledBack() {
			kept++
		}
	}
}

func (t *tx) deleteAssignment(a *assignment) {
	t.delete(a.key())
	t.machine.index.assignments = slices.DeleteFunc(t.machine.index.assignments, func(b *assignment) bool { return a == b })
}

// stopAssigning updates the record of which version an aborted rollout's agents should have (the assignment). Otherwise
// a follow-up rollout would send the cancelled commands again.
func (t *tx) stopAssigning(r *activeRollout) {
	a := t.machine.index.assignmentOf(&r.row)
	if a == nil {
		return
	}
	if r.row.Kind == api.KindRollback {
		t.keepVersion(&r.row, r.unfinishedSet())
		return
	}
	if r.row.FollowUpOf != "" {
		// The agents of an aborted follow-up are excluded. Otherwise their next polls would create another follow-up.
		a.excluded = roaring.FastOr(a.excluded, r.pending, r.retries, r.open)
		t.putAssignment(a)
	}
}

// updateAssignmentAfter records the result of an agent's finished command in the assignment, which says what version
// the agent should have. row is the command's final row.
func (t *tx) updateAssignmentAfter(c *command, row *executionRow) {
	if isSuccess(row.State) {
		t.updateInstalledSets(c, row)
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
	case isSuccess(row.State):
		changed = a.failed.CheckedRemove(c.ordinal)
		changed = a.excluded.CheckedRemove(c.ordinal) || changed
		// The agent is added again, because an abort may have removed it while its command was running.
		changed = a.reached.CheckedAdd(c.ordinal) || changed
		t.noteReinstall(c)
	case row.State == api.StateCancelled && row.Unselected: // if the agent matches the selector again later, it is treated like a new machine
		changed = a.reached.CheckedRemove(c.ordinal)
	case row.State == api.StateCancelled:
		changed = a.excluded.CheckedAdd(c.ordinal)
	case row.isPermanentFailure():
		changed = a.failed.CheckedAdd(c.ordinal)
		if changed {
			t.countLate(c, true)
		}
	}
	if changed {
		t.putAssignment(a)
	}
}

// isPermanentFailure reports whether a command has failed in a way that a new try would most likely repeat. Network
// errors, a full disk and refusals are temporary: such a machine gets the version once it can.
func (x *executionRow) isPermanentFailure() bool {
	if x.State == api.StateFailed && x.Failure != nil {
		c := x.Failure.Class
		return c != api.ErrorNetwork && c != api.ErrorDisk && c != api.ErrorRefused
	}
	return x.State == api.StateFailed || x.State == api.StateRolledBack
}

// forgetResults clears an agent's install results when the agent enrols again, so that it gets every assigned version.
// Results from the agent's previous machine do not count.
func (t *tx) forgetResults(ordinal uint32) {
	for _, a := range t.machine.index.assignments {
		for _, agents := range []*roaring.Bitmap{a.reached, a.excluded, a.failed, a.kept, a.undone, a.done, a.noted, a.skipped, a.lost} {
			if agents.Contains(ordinal) {
				agents.Remove(ordinal)
				t.putAssignment(a)
			}
		}
	}
	for _, r := range t.machine.index.active {
		t.forgetSuccess(r, ordinal)
	}
	t.clearBroken(ordinal)
}

// forgetSuccess records that a machine no longer has the version that a rollout installed. It does nothing unless the
// rollout had succeeded on that machine.
func (t *tx) forgetSuccess(r *activeRollout, ordinal uint32) {
	if !r.succeeded.Contains(ordinal) {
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

// markInstalled records that a rollout has installed its version on the given agents. It updates every assignment (the
// record of a rollout's version) that has the same version.
func (t *tx) markInstalled(r *rolloutRow, agents *roaring.Bitmap) {
	for _, a := range t.machine.index.assignments {
		if a.installedBy(r) && !agents.IsEmpty() {
			a.done = roaring.Or(a.done, agents)
			t.putAssignment(a)
		}
	}
}

func (a *assignment) installedBy(r *rolloutRow) bool {
	return r.assignsVersion() && r.Artifact == a.row.Artifact && r.Version == a.row.Version
}
