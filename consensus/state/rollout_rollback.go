package state

import (
	"cmp"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// A rollback returns agents to their previous version. An agent's assignment changes once the agent has
// rolled back. Until then, or if it cannot roll back, the agent keeps the version. All other agents
// that the rollback selects, including those that enrol later, are assigned the previous version as soon
// as the first agent has rolled back. If an agent turns up that still has the rolled-back version,
// because it was off or finished an install late, it gets a follow-up.

// CanRollBack reports whether a rollback can undo the rollouts of a kind.
func (m *Machine) CanRollBack(kind api.Kind) bool {
	return kind == api.KindInstall || kind == api.KindUpdateAgent && m.Level() >= LevelAgentUpdates
}

// left reports whether a rollback has taken an agent off the assignment's version.
func (a *assignment) left(ordinal uint32, agent *api.Agent) bool {
	return !a.kept.Contains(ordinal) && slices.ContainsFunc(a.row.Without, func(s api.Selector) bool { return s.Matches(agent) })
}

// rolledBack reports whether a rollback has taken all agents off the assignment's version.
func (a *assignment) rolledBack() bool {
	return slices.ContainsFunc(a.row.Without, func(s api.Selector) bool { return s.Contains(a.row.Selector) })
}

// onlyVersion reports whether an assignment has finished its rollout, and has no earlier one to return to. A rollback
// does not abort it: if no machine can roll back, new ones need the version that all others have.
func (x *index) onlyVersion(a *assignment) bool {
	return a.inForce() && !a.addsUp() && x.byID[a.row.Rollout] == nil && !slices.ContainsFunc(x.assignments, func(b *assignment) bool {
		return b.row.Artifact == a.row.Artifact && b.row.Index < a.row.Index && b.row.Version != a.row.Version
	})
}

// undoes returns the version that a rollback removes, or "" if it removes whichever version each agent
// has.
func (e CreateRollout) undoes(t *tx) string {
	var of rolloutRow
	switch id, _, command := api.SplitCommandID(e.RetryOf); {
	case e.RollbackOf != "" && t.get(idKey(keyRollout, e.RollbackOf), &of):
		return of.Version
	case command && t.get(idKey(keyRollout, id), &of), e.RetryOf != "" && !command && t.get(idKey(keyRollout, e.RetryOf), &of):
		return of.Undoes
	}
	return ""
}

// undoneWith is Machine.UndoneWith within a transaction.
func (t *tx) undoneWith(id string) string {
	var of rolloutRow
	if t.uses(levelRollbacks) && t.get(idKey(keyRollout, id), &of) {
		return cmp.Or(of.FollowUpOf, id)
	}
	return id
}

// mayHave returns the agents on which a rollout may have installed its version.
func (x *index) mayHave(r pebble.Reader, of *rolloutRow) (*roaring.Bitmap, error) {
	members, err := getMembers(r, of.ID)
	if err != nil {
		return nil, err
	}
	members.Or(x.selected(of.Selector))
	if a := x.assignmentOf(of); a != nil {
		members.Or(a.reached)
	}
	return members, nil
}

// Holders says which agents a node has seen, and which of those have a version of an artifact.
// Both are bitmaps, see Machine.AgentSet.
type Holders struct {
	Have []byte `json:"have"`
	Seen []byte `json:"seen"`
}

// HoldersOf returns the agents of a rollout that have its version, as a bitmap for
// CreateRollout.Members, and their number. An agent that no node has seen counts if the rollout
// succeeded on it and the version is still assigned to it. busy reports whether more agents are
// about to get the version.
func (m *Machine) HoldersOf(rolloutID string, observed ...Holders) (members []byte, agents int, busy bool, err error) {
	if m.Level() < levelRollbacks {
		members, agents, err = m.SucceededOf(rolloutID)
		return members, agents, false, err
	}
	have, seen := roaring.New(), roaring.New()
	for _, o := range observed {
		for _, set := range []struct {
			into    *roaring.Bitmap
			encoded []byte
		}{{have, o.Have}, {seen, o.Seen}} {
			some, err := decodeBitmap(set.encoded)
			if err != nil {
				return nil, 0, false, err
			}
			set.into.Or(some)
		}
	}
	unseen := roaring.New()
	installs, busy := m.installsOf(rolloutID)
	for _, id := range installs {
		encoded, _, err := m.SucceededOf(id)
		if err != nil {
			return nil, 0, false, err
		}
		succeeded, err := decodeBitmap(encoded)
		if err != nil {
			return nil, 0, false, err
		}
		unseen.Or(roaring.AndNot(succeeded, seen))
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	var of rolloutRow
	if !m.readLocked(idKey(keyRollout, rolloutID), &of) {
		return nil, 0, false, api.Errorf(api.CodeNotFound, "there is no rollout %.128q", rolloutID)
	}
	for it := unseen.Iterator(); it.HasNext(); {
		ordinal := it.Next()
		if a := m.index.assigned(ordinal, of.Artifact); a == nil || a.row.Version == of.Version {
			have.Add(ordinal)
		}
	}
	can, err := m.index.mayHave(m.db, &of)
	if err != nil {
		return nil, 0, false, err
	}
	have.And(can)
	have.And(m.index.all)
	members, err = encodeBitmap(have)
	return members, int(have.GetCardinality()), busy, err
}

// installsOf returns the IDs of a rollout and its follow-ups, and whether any agent has an open command
// from one of them.
func (m *Machine) installsOf(rolloutID string) (ids []string, busy bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, id := range m.rolloutIDsLocked() {
		var row rolloutRow
		if !m.readLocked(idKey(keyRollout, id), &row) || !m.CanRollBack(row.Kind) || (id != rolloutID && row.FollowUpOf != rolloutID) {
			continue
		}
		ids = append(ids, id)
		if a := m.index.byID[id]; a != nil {
			busy = busy || !a.open.IsEmpty()
		}
	}
	return ids, busy
}

// Observed returns the IDs of up to limit agents that have a version, in the order in which they
// enrolled, and the total number of such agents. Unless among is nil, only its agents count.
func (m *Machine) Observed(among *roaring.Bitmap, limit int, observed ...Holders) (ids []string, all int, err error) {
	have := roaring.New()
	for _, o := range observed {
		some, err := decodeBitmap(o.Have)
		if err != nil {
			return nil, 0, err
		}
		have.Or(some)
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	have.And(m.index.all)
	if among != nil {
		have.And(among)
	}
	for it := have.Iterator(); it.HasNext() && len(ids) < limit; {
		ids = append(ids, m.index.agents[it.Next()].id)
	}
	return ids, int(have.GetCardinality()), nil
}

// UndoneWith returns the rollout that is undone when an operator rolls back the given rollout. For a
// follow-up this is the original rollout, because the follow-up only installed what that rollout assigned.
func (m *Machine) UndoneWith(id string) string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var of rolloutRow
	if m.Level() >= levelRollbacks && m.readLocked(idKey(keyRollout, id), &of) {
		return cmp.Or(of.FollowUpOf, id)
	}
	return id
}

// settleRollback updates the assignments of an agent whose rollback has finished.
func (t *tx) settleRollback(c *command, row *executionRow) {
	r, agent := &c.rollout, roaring.BitmapOf(c.ordinal)
	wentBack := t.uses(LevelEvidence) && row.Failure != nil && row.Failure.Class == api.ErrorHook
	stays := row.State == api.StateCancelled || (row.final() && !wentBack)
	switch {
	case !r.PerAgent: // the assignments changed when the rollout was created
	case t.timedOutStopped(c, row), r.FollowUpOf != "" && stays:
		t.keep(r, agent)
	case r.FollowUpOf == "" && !stays: // an agent that was off or had no network gets a follow-up
		t.leave(r, agent)
	case r.FollowUpOf == "" && row.final(): // it may have installed another set since the rollback was created
		t.endLastSets(r, agent, &r.Selector)
	}
}

// leave returns agents to the assignments that applied before the assignment that a rollback undoes.
func (t *tx) leave(r *rolloutRow, agents *roaring.Bitmap) {
	x := t.machine.index
	if r.Undoes == "" {
		for it := agents.Iterator(); it.HasNext(); {
			t.leaveLatest(r, it.Next())
		}
		return
	}
	elsewhere := roaring.AndNot(agents, x.selected(r.Selector)) // agents whose labels have changed
	for _, a := range x.assignments {
		if a.assigns(r) {
			t.unassign(a, r)
			a.kept = roaring.AndNot(a.kept, agents)
			a.excluded = roaring.Or(a.excluded, elsewhere)
		}
	}
}

// leaveLatest returns an agent to the assignment before its newest one. An agent on which the
// newest version failed is running an older version, and leaves that version's assignment as well.
func (t *tx) leaveLatest(r *rolloutRow, ordinal uint32) {
	x := t.machine.index
	latest := true
	for _, a := range x.assignments {
		if a.row.Artifact != r.Artifact || a.row.Index > r.Index || !a.covers(ordinal, &x.rows[ordinal].Agent) {
			continue
		}
		if a.skipped.Contains(ordinal) || t.undoesLastSets(r) && t.hasNotBegun(a, ordinal) { // the agent undoes the last set that has changed its machine
			continue
		}
		if !a.precedes(r) { // it was resumed meanwhile
			return
		}
		if !a.failed.Contains(ordinal) || a.row.OfAgent {
			t.leaveRepeated(a, r, ordinal, latest)
		}
		if latest {
			t.unassign(a, r)
			a.kept.Remove(ordinal)
			t.undoSkipped(a, ordinal)
		}
		if a.covers(ordinal, &x.rows[ordinal].Agent) {
			a.excluded.Add(ordinal)
		}
		t.putAssignment(a)
		if !a.failed.Contains(ordinal) {
			return
		}
		latest = false
	}
}

// assigns reports whether an assignment is for the version that a rollback undoes.
func (a *assignment) assigns(r *rolloutRow) bool {
	return a.row.Artifact == r.Artifact && a.row.Version == r.Undoes && a.precedes(r)
}

// unassign ends an assignment for the agents of a rollback, except for those that have not
// rolled back yet.
func (t *tx) unassign(a *assignment, r *rolloutRow) {
	t.putAssignment(a)
	t.noteUndone(a, r)
	if a.row.Stops && r.RetryOf == "" {
		a.row.UndoPlan = undoPlan(r)
	}
	if slices.ContainsFunc(a.row.Without, func(s api.Selector) bool { return sameSelector(s, r.Selector) }) {
		return
	}
	if t.undoesLastSets(r) && a.rolledBack() {
		return
	}
	members, err := getMembers(t.batch, r.ID)
	if err != nil {
		t.fail(err)
		return
	}
	if r.Undoes == "" { // no rollout is undone, so the set goes on elsewhere
		t.blockEnded(a, api.BlockRolledBack, new(r.Selector), r.Index)
	}
	a.row.Without = append(slices.Clip(a.row.Without), r.Selector)
	a.kept = roaring.Or(a.kept, members)
}

// undoPlan returns the plan for the machines that come after a rollback.
func undoPlan(r *rolloutRow) *api.Plan {
	plan := latePlan(r.Plan)
	plan.Urgent = r.Plan.Urgent
	return &plan
}

// keep lets agents keep the version that a rollback should have undone.
func (t *tx) keep(r *rolloutRow, agents *roaring.Bitmap) {
	for _, a := range t.machine.index.assignments {
		if a.assigns(r) {
			a.kept = roaring.Or(a.kept, agents)
			t.putAssignment(a)
		}
	}
}

// undone returns the assignment of a version that an agent still has although it was rolled back for
// that agent, or nil. A newer assignment takes precedence, unless its version failed or is another patch set.
func (x *index) undone(ordinal uint32, artifact, version string) *assignment {
	agent := &x.rows[ordinal].Agent
	for _, a := range x.assignments {
		switch {
		case a.row.Artifact != artifact, a.addsUp() && a.row.Version != version:
		case a.covers(ordinal, agent) && !a.failed.Contains(ordinal):
			return nil
		case a.row.Version == version && a.mayHaveReached(ordinal, agent) && !a.excluded.Contains(ordinal) && a.left(ordinal, agent):
			if x.isRedone(a, ordinal) {
				return nil
			}
			return a
		}
	}
	return nil
}

// returnTo returns the version that a rollback installs on an agent that has not kept its previous
// version, or "".
func (x *index) returnTo(r *rolloutRow, ordinal uint32) string {
	agent, leaves := &x.rows[ordinal].Agent, r.Undoes
	older := false
	for _, a := range x.assignments {
		if a.row.Artifact != r.Artifact || a.row.Index > r.Index {
			continue
		}
		works := a.covers(ordinal, agent) && !a.failed.Contains(ordinal)
		if leaves == "" && works {
			leaves = a.row.Version
		}
		if older && works && a.row.Version != leaves && a.row.Stop == nil {
			return a.row.Version
		}
		older = older || (leaves != "" && a.row.Version == leaves)
	}
	return ""
}

// undoWaits returns why the follow-up of a rollback must wait, or "": the rollback or another follow-up is stopped.
func (x *index) undoWaits(a *assignment) string {
	for _, r := range x.active {
		if a.row.Stops && r.row.Kind == api.KindRollback && a.assigns(&r.row) && r.stopped() != "" {
			return "rollout " + r.row.ID + " is " + string(r.state)
		}
	}
	return ""
}

// returns explains why an assignment's version is withheld while a rollback undoes it. Otherwise the result is "".
func (x *index) returns(a *assignment, agent *api.Agent) string {
	for _, r := range x.active {
		if r.row.Kind == api.KindRollback && r.row.PerAgent && a.assigns(&r.row) && r.row.Selector.Matches(agent) {
			return "rollout " + r.row.ID + " rolls it back"
		}
	}
	return ""
}
