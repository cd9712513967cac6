package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// An operator decides once that some machines shall get a version, and how carefully. The assignment holds that
// decision: the plan, the tally of late machines, and the switch that stops it. Rollouts are batches of commands
// under it: the first runs the waves, and follow-ups and retries come later. A batch that finishes or expires
// leaves the switch as it is. Rollbacks and the other kinds of commands have no assignment, and stop on their own.

// stopRow says why the switch of an assignment is off.
type stopRow struct {
	State  api.RolloutState `cbor:"1,keyasint"`           // paused, halted or cancelled
	Reason string           `cbor:"2,keyasint,omitempty"` // that of an operator
	Halt   *haltRow         `cbor:"3,keyasint,omitempty"` // why it has stopped by itself
	Index  uint64           `cbor:"4,keyasint"`           // log index of the stop
	// RolledBack means that a rollback has cancelled the assignment of a rollout that had finished.
	RolledBack bool `cbor:"5,keyasint,omitempty"`
}

func (s *stopRow) reason() string { return (&progressRow{Reason: s.Reason, Halt: s.Halt}).reason() }

func (s *stopRow) final() bool { return s != nil && s.State == api.RolloutCancelled }

// switchOf returns the assignment whose switch stops a rollout, or nil. A retry after an abort stops on its own.
func (x *index) switchOf(r *rolloutRow) *assignment {
	if a := x.decisionOf(r); a != nil && !a.row.Stop.final() {
		return a
	}
	return nil
}

// decisionOf returns the assignment under which a rollout installs its version, or nil.
func (x *index) decisionOf(r *rolloutRow) *assignment {
	if a := x.assignmentOf(r); a != nil && a.row.Stops && r.installs() {
		return a
	}
	return nil
}

// batches returns the unfinished rollouts that install the version of an assignment.
func (x *index) batches(a *assignment) []*activeRollout {
	return slices.DeleteFunc(slices.Clone(x.active), func(r *activeRollout) bool { return x.decisionOf(&r.row) != a })
}

// setSwitch stops an assignment with all its batches, or with nil lets them go on. Nothing else changes the switch.
// Only an operator's entry may pass nil.
func (t *tx) setSwitch(a *assignment, stop *stopRow) {
	if a.row.Stop = stop; stop != nil {
		stop.Index = cmp.Or(stop.Index, t.index)
	}
	t.putAssignment(a)
	if stop == nil {
		t.releaseBlocks(a.row.Rollout)
	} else if stop.Index == t.index && t.uses(LevelBlocks) {
		t.blockStopped(a, t.by.Scope)
	}
	for _, r := range t.machine.index.batches(a) {
		switch {
		case r.state == api.RolloutCancelled:
		case stop == nil:
			t.resume(r, t.progressOf(r.row.ID))
		case stop.final():
			t.abort(r, r.row)
		case r.state != stop.State || r.reason != stop.reason():
			t.stopBatch(r, stop)
		}
	}
}

// stop pauses or halts a rollout, together with all others of its assignment.
func (t *tx) stop(r *activeRollout, stop stopRow) {
	if a := t.machine.index.switchOf(&r.row); a != nil {
		t.setSwitch(a, &stop)
	} else {
		t.stopBatch(r, &stop)
	}
}

func (t *tx) stopBatch(r *activeRollout, stop *stopRow) {
	p := t.progressOf(r.row.ID)
	t.setState(r, p, stop.State, stop.Reason)
	p.Halt, r.reason = stop.Halt, stop.reason()
}

// abortAll cancels an assignment for good. It stays with the machines on which it has succeeded or failed.
func (t *tx) abortAll(a *assignment, rolledBack bool) {
	x := t.machine.index
	tried := roaring.Or(a.done, a.failed)
	for _, r := range x.batches(a) {
		tried.Or(r.succeeded)
	}
	a.row.Open, a.reached = false, roaring.And(a.reached, tried)
	if a.row.Stop.final() {
		rolledBack = a.row.Stop.RolledBack
	}
	t.setSwitch(a, &stopRow{State: api.RolloutCancelled, RolledBack: rolledBack})
}

// stopped says that the switch of an assignment is off.
func (a *assignment) stopped() string {
	if a.row.Stop.final() {
		return "rollout " + a.row.Rollout + " was aborted"
	}
	return withReason("rollout "+a.row.Rollout+" is "+string(a.row.Stop.State), a.row.Stop.reason())
}

// stopped says that a rollout is paused or halted, and why. It is empty for any other.
func (a *activeRollout) stopped() string {
	if a.state != api.RolloutPaused && a.state != api.RolloutHalted {
		return ""
	}
	return withReason("the rollout is "+string(a.state), a.reason)
}

func withReason(text, reason string) string { return strings.TrimSuffix(text+": "+reason, ": ") }

// inForce reports whether an assignment applies to the machines that its selector matches from now on.
func (a *assignment) inForce() bool { return a.row.Open && a.row.Stop == nil }

// superseded reports whether a newer assignment is in force for all machines of an assignment. Patch sets add up.
func (x *index) superseded(a *assignment) bool {
	return !a.addsUp() && slices.ContainsFunc(x.assignments, func(b *assignment) bool {
		return b.inForce() && b.row.Artifact == a.row.Artifact && b.row.Index > a.row.Index && b.row.Selector.Contains(a.row.Selector)
	})
}

// showStop shows a finished rollout as stopped for as long as its switch keeps the version from machines.
func (x *index) showStop(row *rolloutRow, out *api.Rollout) {
	a := x.decisionOf(row)
	if a == nil || a.row.Stop == nil || row.FollowUpOf != "" || out.State != api.RolloutDone {
		return
	}
	switch stop := a.row.Stop; {
	case stop.RolledBack:
		out.Reason = "it was rolled back"
	case stop.final() || !x.superseded(a):
		out.State, out.Reason = stop.State, stop.reason()
		out.Cause = causeOf(stop.State, stop.Reason, stop.Halt)
	case stop.State == api.RolloutPaused:
		out.Reason = ""
	}
}
