package state

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// Several rollouts can install one version. What halts or ends one of them is the version's fault, so the others stop
// too, as far as they are inside the scope of the stopped rollout's creator. Patch sets are left out, because blocks stop
// their package versions in all sets; see patch_block.go.

// othersOfVersion returns the other assignments of a's version that stop together with a, and are not aborted. scope is
// that of the operator who asks, if there is one.
func (x *index) othersOfVersion(a *assignment, scope *api.Selector) []*assignment {
	creator := a.row.Scope
	if a.row.Level == 0 { // the scope is not known, but it has contained the selector
		creator = &a.row.Selector
	}
	return slices.DeleteFunc(slices.Clone(x.assignments), func(b *assignment) bool {
		within := x.belongsToScope(b.row.Selector, creator) && x.belongsToScope(b.row.Selector, scope)
		return b == a || a.isPatchSet() || !b.sameVersion(a) || b.row.Stop.isAborted() || !within
	})
}

// pauseOthersAfterHalt pauses the other rollouts of a version that has just halted for failures. They do not halt, because
// a resume accepts the open wave of a halted rollout, and their own waves have proved nothing yet.
func (t *tx) pauseOthersAfterHalt(a *assignment) {
	if !t.hasNewRules() || !a.row.Stop.isHaltForFailures() {
		return
	}
	for _, b := range t.machine.index.othersOfVersion(a, nil) {
		if b.row.Stop == nil {
			t.setAssignmentStop(b, &stopRow{State: api.RolloutPaused, Halt: &haltRow{Cause: haltOfOther, By: a.row.Rollout}})
		}
	}
}

// resumeOthers resumes the rollouts that the halt of an assignment has paused. Those that another halt would pause stay
// paused until that one is resumed too.
func (t *tx) resumeOthers(a *assignment) {
	x := t.machine.index
	for _, b := range x.othersOfVersion(a, t.by.Scope) {
		stop := b.row.Stop
		if stop == nil || !stop.Halt.isOfOther() || stop.Halt.By != a.row.Rollout {
			continue
		}
		i := slices.IndexFunc(x.assignments, func(c *assignment) bool {
			return c.row.Stop.isHaltForFailures() && slices.Contains(x.othersOfVersion(c, nil), b)
		})
		if i < 0 {
			t.resumeAssignment(b)
			continue
		}
		t.setAssignmentStop(b, &stopRow{State: stop.State, Index: stop.Index, Halt: &haltRow{Cause: haltOfOther, By: x.assignments[i].row.Rollout}})
	}
}

// abortedWith returns the other assignments that an abort of a ends. It spares earlier rollouts that have finished, such
// as one for the canaries. It also spares those that were created while a was stopped, because their operator knew that.
func (x *index) abortedWith(a *assignment, scope *api.Selector) []*assignment {
	return slices.DeleteFunc(x.othersOfVersion(a, scope), func(b *assignment) bool {
		if b.row.Index < a.row.Index {
			return x.hasFinished(b)
		}
		return a.row.Stop != nil && b.row.Index > a.row.Stop.Index
	})
}

// abortOthers aborts the other rollouts of a version. If within is not nil, it aborts only those that can reach no machine
// outside of it. Call it before a itself is aborted.
func (t *tx) abortOthers(a *assignment, within *api.Selector) {
	if !t.hasNewRules() || a.row.Stop.isAborted() {
		return
	}
	for _, b := range t.machine.index.abortedWith(a, t.by.Scope) {
		if within == nil || within.Contains(b.row.Selector) {
			t.abortAssignment(b, false)
		}
	}
}

// hasFinished reports whether the rollout of an assignment waits for no wave, and for no machine that is online.
func (x *index) hasFinished(a *assignment) bool {
	r := x.byID[a.row.Rollout]
	return r == nil || (a.row.Open && r.hasNoWorkingAgents())
}

// OthersOfVersion returns the IDs of the other rollouts that assign the version of a rollout, and are not aborted.
func (m *Machine) OthersOfVersion(rolloutID string, scope *api.Selector) (ids []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if a := m.index.assignmentOf(&rolloutRow{ID: rolloutID}); a != nil {
		for _, b := range m.index.othersOfVersion(a, scope) {
			ids = append(ids, b.row.Rollout)
		}
	}
	return ids
}

// rolloutsUnderWay returns the IDs of the rollouts that a pause of an artifact is for, the newest version first. These are
// the rollouts of its newest version that is not aborted or rolled back, and of each version that has an unfinished rollout,
// catch-up or retry. Older versions stay assigned, so that new machines get one. Rollbacks go on.
func (x *index) rolloutsUnderWay(artifact string, scope *api.Selector) (ids []string) {
	own := slices.DeleteFunc(slices.Clone(x.assignments), func(a *assignment) bool {
		return a.row.Artifact != artifact || a.row.Stop.isAborted() || !x.belongsToScope(a.row.Selector, scope)
	})
	versions := map[string]bool{}
	newest := slices.IndexFunc(own, func(a *assignment) bool { return !a.isFullyRolledBack() })
	for i, a := range own {
		catchesUp := slices.ContainsFunc(x.activeRolloutsOf(a), func(r *activeRollout) bool { return !r.hasNoWorkingAgents() })
		if i == newest || catchesUp || !x.hasFinished(a) {
			versions[a.row.Version] = true
		}
	}
	for _, a := range own {
		if versions[a.row.Version] {
			ids = append(ids, a.row.Rollout)
		}
	}
	for _, r := range x.active {
		standsAlone := x.stoppableAssignment(&r.row) == nil && r.row.Kind != api.KindRollback && r.row.Kind.ChangesMachine()
		if r.row.Artifact == artifact && standsAlone && !r.state.Ended() && x.belongsToScope(r.row.Selector, scope) {
			ids = append(ids, r.row.ID)
		}
	}
	return ids
}

// RolloutsUnderWay returns the IDs of the rollouts that an operator with this scope pauses by the name of an artifact.
func (m *Machine) RolloutsUnderWay(artifact string, scope *api.Selector) []string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.rolloutsUnderWay(artifact, scope)
}

// pauseArtifact pauses the rollouts of the artifact that e names. Those that have halted stay so.
func (e ChangeRollout) pauseArtifact(t *tx) *api.Error {
	x := t.machine.index
	ids := x.rolloutsUnderWay(e.ID, t.by.Scope)
	if len(ids) == 0 || e.Action != api.RolloutPause {
		return api.Errorf(api.CodeConflict, "no rollout of %.128s is under way", e.ID)
	}
	for _, id := range ids {
		if a := x.assignmentOf(&rolloutRow{ID: id}); a != nil && !a.row.Stop.isAborted() {
			_ = e.pauseOrResumeAssignment(t, a) // it refuses only a rollout that has halted
		} else if r := x.byID[id]; r.state == api.RolloutRunning {
			t.setState(r, t.progressOf(id), api.RolloutPaused, truncate(e.Reason, maxReason))
		}
	}
	return nil
}

// derivePause derives the pause of a rollout, or of an artifact if no rollout has that name.
func derivePause(r requested[api.ChangeRolloutRequest], got ChangeRollout) (ChangeRollout, bool) {
	want := ChangeRollout{ID: r.id, Action: api.RolloutPause, Reason: r.body.Reason}
	want.OfArtifact = got.OfArtifact && r.tx.hasNewRules() && !r.tx.get(idKey(keyRollout, r.id), &rolloutRow{})
	return want, want.OfArtifact || r.mayControl(r.id)
}

// checkRetryPassesNoStop refuses a retry that would pass a stop or a rollback, unless the operator has asked for that.
// members are the agents of the retry.
func (e CreateRollout) checkRetryPassesNoStop(t *tx, members *roaring.Bitmap) *api.Error {
	if e.RetryOf == "" || e.Anyway || !t.hasNewRules() || e.Kind == api.KindRollback || !e.Kind.ChangesMachine() {
		return nil
	}
	var of rolloutRow
	id, _, ofCommand := api.SplitCommandID(e.RetryOf)
	if !ofCommand {
		id = e.RetryOf
	}
	t.get(idKey(keyRollout, id), &of)
	var p progressRow
	t.get(idKey(keyProgress, id), &p)
	why := t.machine.index.whyStopped(&of, &p, members)
	if why == "" {
		return nil
	}
	return api.Errorf(api.CodeConflict, "nothing was retried, because %s", why).
		WithHint("if the version is not to blame, repeat the command with --anyway; the rollout itself stays as it is")
}

// whyStopped says what keeps the version of a rollout from one of some agents, or returns "".
func (x *index) whyStopped(of *rolloutRow, p *progressRow, agents *roaring.Bitmap) string {
	a := x.installAssignmentOf(of)
	if a == nil {
		switch r := x.byID[of.ID]; {
		case r != nil && r.stopMessage() != "":
			return r.stopMessage()
		case !of.CancelledAt.IsZero():
			return "rollout " + of.ID + " was aborted"
		case p.Halt != nil:
			return withReason("rollout "+of.ID+" has halted", p.Halt.text())
		case of.ExpiredStopped:
			return "rollout " + of.ID + " was stopped when it expired"
		}
		return ""
	}
	undone := a.row.Stop != nil && a.row.Stop.RolledBack
	blocked := false
	for _, ordinal := range agents.ToArray() {
		agent := &x.rows[ordinal].Agent
		undone = undone || a.isRolledBackFor(ordinal, agent) || x.rollbackInProgress(a, agent) != ""
		if a.isPatchSet() {
			b := x.firstBlockFor(a.delivery(), ordinal)
			blocked = blocked || (b != nil && b.Set == a.row.Version) // the block of another set holds a retry back too
		}
	}
	switch {
	case undone:
		return a.row.Artifact + " " + a.row.Version + " was rolled back"
	case a.row.Stop != nil:
		return a.stopMessage()
	case blocked:
		return "another rollout of the set " + a.row.Version + " was stopped"
	}
	return ""
}
