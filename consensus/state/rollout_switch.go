package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// An operator decides once that some machines should get a version. The assignment stores that decision: the plan,
// the results of late machines, and whether it is stopped. Several rollouts can carry it out: the original one runs
// the waves, and follow-ups and retries come later. Pausing, halting or aborting the assignment stops them all, and
// lasts after they have finished. Rollbacks and other kinds of command have no assignment, and are stopped one by
// one.

// stopRow says why an assignment is paused, halted or aborted.
type stopRow struct {
	State  api.RolloutState `cbor:"1,keyasint"`           // paused, halted or cancelled
	Reason string           `cbor:"2,keyasint,omitempty"` // the operator's reason
	Halt   *haltRow         `cbor:"3,keyasint,omitempty"` // why it has stopped by itself
	Index  uint64           `cbor:"4,keyasint"`           // log index of the stop
	// RolledBack means that the assignment was cancelled by a rollback, and not by an abort.
	RolledBack bool `cbor:"5,keyasint,omitempty"`
}

func (s *stopRow) reason() string { return (&progressRow{Reason: s.Reason, Halt: s.Halt}).reason() }

func (s *stopRow) isAborted() bool { return s != nil && s.State == api.RolloutCancelled }

// stoppableAssignment returns the assignment (the record of a rollout's version) that is paused and resumed together
// with rollout r, or nil. The result is nil if the assignment was aborted, so a retry after an abort is paused and
// resumed on its own.
func (x *index) stoppableAssignment(r *rolloutRow) *assignment {
	if a := x.installAssignmentOf(r); a != nil && !a.row.Stop.isAborted() {
		return a
	}
	return nil
}

// installAssignmentOf returns the assignment (the lasting record of which version the agents should have) that rollout
// r carries out. It returns nil if r installs no assigned version.
func (x *index) installAssignmentOf(r *rolloutRow) *assignment {
	if a := x.assignmentOf(r); a != nil && r.assignsVersion() {
		return a
	}
	return nil
}

// activeRolloutsOf returns the unfinished rollouts that install the version of an assignment.
func (x *index) activeRolloutsOf(a *assignment) []*activeRollout {
	return slices.DeleteFunc(slices.Clone(x.active), func(r *activeRollout) bool { return x.installAssignmentOf(&r.row) != a })
}

// setAssignmentStop pauses, halts or aborts an assigned version, together with all rollouts that install it. A nil stop
// resumes the assignment and its rollouts. Only an operator's request may pass nil. No other function changes whether
// an assignment is stopped.
func (t *tx) setAssignmentStop(a *assignment, stop *stopRow) {
	a.row.Stop = stop
	if stop != nil {
		stop.Index = cmp.Or(stop.Index, t.index)
	}
	t.putAssignment(a)
	if stop == nil {
		t.releaseBlocks(a.row.Rollout)
	} else if stop.Index == t.index {
		t.blockStoppedSet(a, t.by.Scope)
		t.pauseOthersAfterHalt(a)
	}
	for _, r := range t.machine.index.activeRolloutsOf(a) {
		switch {
		case r.state == api.RolloutCancelled:
		case stop == nil:
			t.resume(r, t.progressOf(r.row.ID))
		case stop.isAborted():
			t.abortRollout(r, r.row)
		case r.state != stop.State || r.reason != stop.reason():
			t.stopSingleRollout(r, stop)
		}
	}
}

// stopRollout pauses or halts a rollout. The rollouts that belong with it stop too: the original rollout, its retries,
// and its follow-ups for machines that missed the version.
func (t *tx) stopRollout(r *activeRollout, stop stopRow) {
	if a := t.machine.index.stoppableAssignment(&r.row); a != nil {
		t.setAssignmentStop(a, &stop)
	} else {
		t.stopSingleRollout(r, &stop)
	}
}

func (t *tx) stopSingleRollout(r *activeRollout, stop *stopRow) {
	p := t.progressOf(r.row.ID)
	t.setState(r, p, stop.State, stop.Reason)
	p.Halt = stop.Halt
	r.reason = stop.reason()
}

// abortAssignment permanently aborts an assigned version, together with all rollouts that install it. Afterwards the
// version stays assigned only to the machines on which it has already succeeded or failed.
func (t *tx) abortAssignment(a *assignment, rolledBack bool) {
	x := t.machine.index
	tried := roaring.Or(a.done, a.failed)
	for _, r := range x.activeRolloutsOf(a) {
		tried.Or(r.succeeded)
	}
	a.row.Open = false
	a.reached = roaring.And(a.reached, tried)
	if a.row.Stop.isAborted() {
		rolledBack = a.row.Stop.RolledBack
	}
	t.setAssignmentStop(a, &stopRow{State: api.RolloutCancelled, RolledBack: rolledBack})
}

// stopMessage returns a message that says why a stopped assignment is paused, halted or aborted.
func (a *assignment) stopMessage() string {
	if a.row.Stop.isAborted() {
		return "rollout " + a.row.Rollout + " was aborted"
	}
	return withReason("rollout "+a.row.Rollout+" is "+string(a.row.Stop.State), a.row.Stop.reason())
}

// stopMessage returns a message that says why a rollout is paused or halted, or "" if it is neither.
func (a *activeRollout) stopMessage() string {
	if a.state != api.RolloutPaused && a.state != api.RolloutHalted {
		return ""
	}
	return withReason("the rollout is "+string(a.state), a.reason)
}

func withReason(text, reason string) string { return strings.TrimSuffix(text+": "+reason, ": ") }

// isInForce reports whether the assigned version applies to every machine that the selector matches. That is the case
// once all waves have opened, unless the assignment is paused, halted or aborted.
func (a *assignment) isInForce() bool { return a.row.Open && a.row.Stop == nil }

// isSuperseded reports whether a newer version of the artifact is assigned to all machines that this assignment
// selects. The result is always false for patch sets, because a newer set adds to older sets instead of replacing them.
func (x *index) isSuperseded(a *assignment) bool {
	return !a.isPatchSet() && slices.ContainsFunc(x.assignments, func(b *assignment) bool {
		return b.isInForce() && b.row.Artifact == a.row.Artifact && b.row.Index > a.row.Index && b.row.Selector.Contains(a.row.Selector)
	})
}

// showStop changes out so that a finished rollout is shown as paused, halted or cancelled while the assignment of its
// version is stopped. The stop still matters, because new and returning machines do not get the version.
func (x *index) showStop(row *rolloutRow, out *api.Rollout) {
	a := x.installAssignmentOf(row)
	if a == nil || a.row.Stop == nil || row.FollowUpOf != "" || out.State != api.RolloutDone {
		return
	}
	switch stop := a.row.Stop; {
	case stop.RolledBack:
		out.Reason = "it was rolled back"
	case stop.isAborted() || !x.isSuperseded(a):
		out.State = stop.State
		out.Reason = stop.reason()
		out.Cause = causeOf(stop.State, stop.Reason, stop.Halt)
	case stop.State == api.RolloutPaused:
		out.Reason = ""
	}
}
