package state

import (
	"cmp"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// A rollback returns agents to their previous version. An agent's assignment changes once that agent has rolled back;
// until then, or if it cannot, it keeps the version. As soon as the first agent has rolled back, all other agents
// that the rollback selects are assigned the previous version, including those that enrol later. An agent that still
// turns up with the rolled-back version gets a follow-up.

// CanRollBack reports whether a rollback can undo the rollouts of a kind.
func CanRollBack(kind api.Kind) bool {
	return kind == api.KindInstall || kind == api.KindUpdateAgent
}

// isRolledBackFor reports whether an agent should no longer have the assigned version, because of a rollback.
func (a *assignment) isRolledBackFor(ordinal uint32, agent *api.Agent) bool {
	return !a.kept.Contains(ordinal) && a.hasRollbackFor(ordinal, agent)
}

// hasRollbackFor reports whether a rollback of the assigned version selects an agent, or has taken the version from it.
func (a *assignment) hasRollbackFor(ordinal uint32, agent *api.Agent) bool {
	return a.undone.Contains(ordinal) || slices.ContainsFunc(a.row.Without, func(s api.Selector) bool { return s.Matches(agent) })
}

// isFullyRolledBack reports whether a rollback has ended the assignment of this version for all agents that the
// assignment selects.
func (a *assignment) isFullyRolledBack() bool {
	return slices.ContainsFunc(a.row.Without, func(s api.Selector) bool { return s.Contains(a.row.Selector) })
}

// isOnlyVersion reports whether the rollout of the assigned version has finished, and there is no earlier version to
// return to. A rollback leaves such a version assigned. If no machine can roll back, new machines need the same version
// as all the others.
func (x *index) isOnlyVersion(a *assignment) bool {
	return a.isInForce() && !a.isPatchSet() && x.byID[a.row.Rollout] == nil && !slices.ContainsFunc(x.assignments, func(b *assignment) bool {
		return b.row.Artifact == a.row.Artifact && b.row.Index < a.row.Index && b.row.Version != a.row.Version
	})
}

// versionToUndo returns the version that a rollback removes, or "" if it removes whichever version each agent
// has.
func (e CreateRollout) versionToUndo(t *tx) string {
	var of rolloutRow
	switch id, _, command := api.SplitCommandID(e.RetryOf); {
	case e.RollbackOf != "" && t.get(idKey(keyRollout, e.RollbackOf), &of):
		return of.Version
	case command && t.get(idKey(keyRollout, id), &of), e.RetryOf != "" && !command && t.get(idKey(keyRollout, e.RetryOf), &of):
		return of.Undoes
	}
	return ""
}

// rolloutToUndo returns the ID of the rollout that is undone when an operator rolls back rollout id. If id is a
// follow-up (a rollout for agents that missed a version), the result is the original rollout.
func (t *tx) rolloutToUndo(id string) string {
	var of rolloutRow
	if t.get(idKey(keyRollout, id), &of) {
		return cmp.Or(of.FollowUpOf, id)
	}
	return id
}

// agentsThatMayHave returns the agents on which a rollout may have installed its version.
func (x *index) agentsThatMayHave(r pebble.Reader, of *rolloutRow) (*roaring.Bitmap, error) {
	members, err := getMembers(r, of.ID)
	if err != nil {
		return nil, err
	}
	members.Or(x.selectAgents(of.Selector))
	if a := x.assignmentOf(of); a != nil {
		members.Or(a.reached)
	}
	return members, nil
}

// Holders is what one node knows from polls. Seen has the agents that have polled the node. Have has the agents in Seen
// that have a given version, and First those in Have that have kept nothing to return to. All are encoded bitmaps; see
// Machine.AgentSet.
type Holders struct {
	Have  []byte `json:"have"`
	Seen  []byte `json:"seen"`
	First []byte `json:"first,omitempty"`
}

// uniteHolders returns the union of one bitmap over all nodes.
func uniteHolders(observed []Holders, field func(Holders) []byte) (*roaring.Bitmap, error) {
	all := roaring.New()
	for _, o := range observed {
		if len(field(o)) == 0 {
			continue
		}
		some, err := decodeBitmap(field(o))
		if err != nil {
			return nil, err
		}
		all.Or(some)
	}
	return all, nil
}

// HoldersIn returns the agents that have a version according to the nodes.
func HoldersIn(observed []Holders) (*roaring.Bitmap, error) {
	return uniteHolders(observed, func(o Holders) []byte { return o.Have })
}

// RollbackReach says what a rollback would find on its machines.
type RollbackReach struct {
	// Holders have the version. Stuck are those of them that have no earlier version, neither on disk nor to download.
	Holders, Stuck *roaring.Bitmap
	// Busy means that more machines are about to get the version.
	Busy bool
}

// ReachOf returns what a new rollback would find on its machines inside a scope. observed is what the nodes have seen in
// polls. An agent that no node has seen is a holder if the rollout succeeded on that agent and no other version is
// assigned to it.
func (m *Machine) ReachOf(back CreateRollout, scope *api.Selector, observed ...Holders) (RollbackReach, error) {
	have, errHave := HoldersIn(observed)
	seen, errSeen := uniteHolders(observed, func(o Holders) []byte { return o.Seen })
	first, errFirst := uniteHolders(observed, func(o Holders) []byte { return o.First })
	if err := cmp.Or(errHave, errSeen, errFirst); err != nil {
		return RollbackReach{}, err
	}
	unseen := roaring.New()
	installs, working := m.installsOf(back.RollbackOf)
	for _, id := range installs {
		encoded, _, err := m.SucceededOf(id)
		if err != nil {
			return RollbackReach{}, err
		}
		succeeded, err := decodeBitmap(encoded)
		if err != nil {
			return RollbackReach{}, err
		}
		unseen.Or(roaring.AndNot(succeeded, seen))
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	x := m.index
	var of rolloutRow
	if !m.readLocked(idKey(keyRollout, back.RollbackOf), &of) {
		return RollbackReach{}, api.Errorf(api.CodeNotFound, "there is no rollout %.128q", back.RollbackOf)
	}
	for _, ordinal := range unseen.ToArray() {
		if a := x.assignmentFor(ordinal, of.Artifact); a == nil || a.row.Version == of.Version {
			have.Add(ordinal)
		}
	}
	can, err := x.agentsThatMayHave(m.db, &of)
	if err != nil {
		return RollbackReach{}, err
	}
	if back.OnlySelected {
		can = x.selectAgents(back.Selector)
	}
	can.And(x.selectAgents(*cmp.Or(scope, &api.Selector{All: true})))
	reach := RollbackReach{Holders: roaring.And(have, can), Stuck: roaring.New(), Busy: working.Intersects(can)}
	planned := rolloutRow{Artifact: of.Artifact, Undoes: of.Version, Index: math.MaxUint64}
	for _, ordinal := range roaring.And(first, reach.Holders).ToArray() {
		setMembership(reach.Stuck, ordinal, x.rollbackTarget(&planned, ordinal) == "")
	}
	return reach, nil
}

// installsOf returns the IDs of a rollout and of its follow-ups, which install the same version on agents that missed
// it. working has the agents that have received a command from these rollouts and have not finished it.
func (m *Machine) installsOf(rolloutID string) (ids []string, working *roaring.Bitmap) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	working = roaring.New()
	for _, id := range m.rolloutIDsLocked() {
		var row rolloutRow
		if !m.readLocked(idKey(keyRollout, id), &row) || !CanRollBack(row.Kind) || (id != rolloutID && row.FollowUpOf != rolloutID) {
			continue
		}
		ids = append(ids, id)
		if a := m.index.byID[id]; a != nil {
			working.Or(a.open)
		}
	}
	return ids, working
}

// ObservedHolders returns the IDs of up to limit agents that have a version according to observed, in the order in
// which the agents enrolled. all is the total number of such agents. If among is not nil, only agents in among are
// considered.
func (m *Machine) ObservedHolders(among *roaring.Bitmap, limit int, observed ...Holders) (ids []string, all int, err error) {
	have, err := HoldersIn(observed)
	if err != nil {
		return nil, 0, err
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

// RolloutToUndo returns the ID of the rollout that is undone when an operator rolls back rollout id. If id is a
// follow-up, the result is the original rollout, because a follow-up only installs the original's version on agents
// that missed it.
func (m *Machine) RolloutToUndo(id string) string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var of rolloutRow
	if m.readLocked(idKey(keyRollout, id), &of) {
		return cmp.Or(of.FollowUpOf, id)
	}
	return id
}

// settleRollback updates which version an agent should have (its assignment), after the agent's rollback command has
// finished.
func (t *tx) settleRollback(c *command, row *executionRow) {
	r := &c.rollout
	agent := roaring.BitmapOf(c.ordinal)
	wentBack := row.Failure != nil && row.Failure.Class == api.ErrorHook
	stays := row.State == api.StateCancelled || (row.isPermanentFailure() && !wentBack)
	switch {
	case !r.PerAgent:
		// This is a migrated rollback, which changed the assignments when it was created.
	case r.FollowUpOf != "" && stays:
		t.keepVersion(r, agent)
	case r.FollowUpOf != "":
		t.rememberUndone(r, r.Undoes, agent)
	case !stays:
		// This includes an agent that was offline. A later rollout (a follow-up) rolls that agent back.
		t.unassignRolledBack(r, agent)
	case row.isPermanentFailure():
		// The rollback has failed, so the patch set that the agent has now is stopped. That set may differ from the one
		// that the agent had when the rollback was created.
		t.stopLastSets(r, agent, &r.Selector)
	}
}

// unassignRolledBack records that the given agents should no longer have the version that rollback r undoes. The
// version that was assigned to them before then applies again.
func (t *tx) unassignRolledBack(r *rolloutRow, agents *roaring.Bitmap) {
	x := t.machine.index
	if r.Undoes == "" {
		for it := agents.Iterator(); it.HasNext(); {
			t.unassignLatest(r, it.Next())
		}
		return
	}
	elsewhere := roaring.AndNot(agents, x.selectAgents(r.Selector)) // agents whose labels have changed
	for _, a := range x.assignments {
		if a.isUndoneBy(r) {
			t.unassign(a, r)
			a.kept = roaring.AndNot(a.kept, agents)
			if !t.hasNewRules() {
				a.excluded = roaring.Or(a.excluded, elsewhere)
			}
		}
	}
	t.rememberUndone(r, r.Undoes, agents)
}

// rememberUndone keeps a version from the agents that rollback r has taken it from, in all earlier rollouts of that version.
// That includes rollouts that do not select the agents now, because a label can change that.
func (t *tx) rememberUndone(r *rolloutRow, version string, agents *roaring.Bitmap) {
	if !t.hasNewRules() || agents.IsEmpty() {
		return
	}
	rollback := r
	if own := t.machine.index.assignmentOf(r); own != nil { // a follow-up is younger than the rollback that it completes
		rollback = &rolloutRow{Index: own.row.UndoneAt}
	}
	for _, a := range t.machine.index.assignments {
		if a.row.Artifact == r.Artifact && a.row.Version == version && a.isOlderThan(rollback) {
			a.undone = roaring.Or(a.undone, agents)
			a.kept = roaring.AndNot(a.kept, agents)
			t.recordRollbackIndex(a, rollback)
		}
	}
}

// unassignLatest ends the assignment of an agent's newest version after a rollback, so that the previous version
// applies again. If the newest version failed on the agent, the agent has in fact rolled back an older version. The
// assignment of that older version then ends too.
func (t *tx) unassignLatest(r *rolloutRow, ordinal uint32) {
	x := t.machine.index
	latest := true
	for _, a := range x.assignments {
		if a.row.Artifact != r.Artifact || a.row.Index > r.Index || !a.appliesTo(ordinal, &x.rows[ordinal].Agent) {
			continue
		}
		if a.skipped.Contains(ordinal) || (r.undoesLastSets() && t.hasNotBegunSet(a, ordinal)) {
			// This patch set has not changed the machine, so the rollback undoes an earlier set.
			continue
		}
		if !a.isOlderThan(r) { // an operator has resumed the assignment since the rollback
			return
		}
		if !a.failed.Contains(ordinal) || a.row.OfAgent {
			t.unassignSameVersion(a, r, ordinal, latest)
		}
		if latest {
			t.unassign(a, r)
			a.kept.Remove(ordinal)
			t.undoSkipped(a, ordinal)
		}
		if a.appliesTo(ordinal, &x.rows[ordinal].Agent) {
			a.excluded.Add(ordinal)
		}
		t.putAssignment(a)
		if !a.failed.Contains(ordinal) {
			t.rememberUndone(r, a.row.Version, roaring.BitmapOf(ordinal))
			return
		}
		latest = false
	}
}

// isUndoneBy reports whether an assignment is for the version that a rollback undoes.
func (a *assignment) isUndoneBy(r *rolloutRow) bool {
	return a.row.Artifact == r.Artifact && a.row.Version == r.Undoes && a.isOlderThan(r)
}

// unassign stops assigning a version to the agents that rollback r selects. Members of r that have not rolled back yet
// keep the version for now (a.kept).
func (t *tx) unassign(a *assignment, r *rolloutRow) {
	t.putAssignment(a)
	t.recordRollbackIndex(a, r)
	if r.RetryOf == "" {
		t.noteUndoPlan(a, r)
	}
	if slices.ContainsFunc(a.row.Without, func(s api.Selector) bool { return sameSelector(s, r.Selector) }) {
		return
	}
	if r.undoesLastSets() && a.isFullyRolledBack() {
		return
	}
	members, err := getMembers(t.batch, r.ID)
	if err != nil {
		t.fail(err)
		return
	}
	if r.Undoes == "" { // the rollback names no rollout, so block the set only for the rollback's selector
		t.blockEndedSet(a, api.BlockRolledBack, new(r.Selector), r.Index)
	}
	a.row.Without = append(slices.Clip(a.row.Without), r.Selector)
	a.kept = roaring.Or(a.kept, members)
}

// undoPlan returns the plan for machines that roll back later than rollback r, for example because they were offline.
// Unlike the plan for late installs, this plan stays urgent if r is urgent. But the machines keep their windows, because
// they may turn up months later.
func undoPlan(r *rolloutRow) *api.Plan {
	plan := planForLateAgents(r.Plan)
	plan.Urgent = r.Plan.Urgent
	plan.AtOnce = false
	return &plan
}

// keepVersion lets agents keep the version that a rollback should have undone.
func (t *tx) keepVersion(r *rolloutRow, agents *roaring.Bitmap) {
	for _, a := range t.machine.index.assignments {
		if a.isUndoneBy(r) {
			a.kept = roaring.Or(a.kept, agents)
			t.putAssignment(a)
		}
	}
}

// rolledBackAssignment returns the assignment (the record of a rollout's version) for a version that an agent should
// have rolled back but still has, or nil. The result is nil if a newer assignment applies to the agent. A newer
// assignment is ignored if its version failed on the agent, or is a different patch set.
func (x *index) rolledBackAssignment(ordinal uint32, artifact, version string) *assignment {
	agent := &x.rows[ordinal].Agent
	for _, a := range x.assignments {
		switch {
		case a.row.Artifact != artifact, a.isPatchSet() && a.row.Version != version:
		case a.appliesTo(ordinal, agent) && !a.failed.Contains(ordinal):
			return nil
		case a.row.Version == version && a.mayHaveReached(ordinal, agent) && !a.excluded.Contains(ordinal) && a.isRolledBackFor(ordinal, agent):
			if x.isRedone(a, ordinal) {
				return nil
			}
			return a
		}
	}
	return nil
}

// rollbackTarget returns the version to which a rollback returns an agent, or "" if none is known. The agent needs this
// version number if it no longer has its previous version on disk.
func (x *index) rollbackTarget(r *rolloutRow, ordinal uint32) string {
	agent := &x.rows[ordinal].Agent
	leaves := r.Undoes
	older := false
	for _, a := range x.assignments {
		if a.row.Artifact != r.Artifact || a.row.Index > r.Index {
			continue
		}
		works := a.appliesTo(ordinal, agent) && !a.failed.Contains(ordinal)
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

// whyRollbackWaits returns the reason why agents cannot roll back the assigned version now, or "" if they can. Agents
// must wait while a rollback of that version is paused or halted.
func (x *index) whyRollbackWaits(a *assignment) string {
	for _, r := range x.active {
		if r.row.Kind == api.KindRollback && a.isUndoneBy(&r.row) && r.stopMessage() != "" {
			return "rollout " + r.row.ID + " is " + string(r.state)
		}
	}
	return ""
}

// rollbackInProgress returns a message if an active rollback is undoing an assignment's version for an agent, and
// otherwise "".
func (x *index) rollbackInProgress(a *assignment, agent *api.Agent) string {
	for _, r := range x.active {
		if r.row.Kind == api.KindRollback && r.row.PerAgent && a.isUndoneBy(&r.row) && r.row.Selector.Matches(agent) {
			return "rollout " + r.row.ID + " rolls it back"
		}
	}
	return ""
}
