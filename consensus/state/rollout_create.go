package state

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// CreateRollout creates a rollout to the agents that match Selector. Repeating it
// with the same content is accepted.
type CreateRollout struct {
	ID            string       `cbor:"1,keyasint"`
	Kind          api.Kind     `cbor:"2,keyasint"`
	Artifact      string       `cbor:"3,keyasint"`
	Version       string       `cbor:"4,keyasint,omitempty"`
	Selector      api.Selector `cbor:"5,keyasint"`
	CorrelationID string       `cbor:"6,keyasint,omitempty"`
	CreatedBy     string       `cbor:"7,keyasint,omitempty"`
	// Plan must already contain the defaults of retries and time limits, so that a later version with other defaults
	// applies the entry in the same way. The rest is filled in if Defaults is set.
	Plan *api.Plan `cbor:"8,keyasint,omitempty"`
	// RollbackOf is the rollout to undo for the agents of Members, a bitmap.
	RollbackOf string `cbor:"9,keyasint,omitempty"`
	Members    []byte `cbor:"10,keyasint,omitempty"`
	// RetryOf is the ID of what to repeat. For a failed or cancelled command, only its agent is retried. For a rollout,
	// the failed agents in Members are.
	RetryOf string `cbor:"11,keyasint,omitempty"`
	// Renews means that the rollout is extended for as long as it has work, because the operator gave the install no
	// expiry.
	Renews bool `cbor:"12,keyasint,omitempty"`
	// Reason is the operator's reason for the rollout.
	Reason string `cbor:"13,keyasint,omitempty"`
	// OnlySelected means that a rollback is for the agents of Selector, and not for those of the rollout that it undoes.
	OnlySelected bool `cbor:"14,keyasint,omitempty"`
	// Anyway lets a retry pass a stop or a rollback of its version.
	Anyway bool `cbor:"15,keyasint,omitempty"`
	// Defaults makes the state complete the plan; see rollout_defaults.go.
	Defaults bool `cbor:"16,keyasint,omitempty"`
	// Preferred has bitmaps of the agents from which default waves are drawn first, those whose windows open soonest in
	// front. The proposing node works them out, because the state knows no time zones.
	Preferred [][]byte `cbor:"17,keyasint,omitempty"`
}

func (e CreateRollout) level() int {
	if e.OnlySelected || e.Anyway || e.Defaults || e.plan().AtOnce || e.plan().NoFailures || e.plan().Force {
		return Level
	}
	return Floor
}

func (e CreateRollout) retriesRollout() bool { return isRolloutID(e.RetryOf) }

// isRolloutID reports whether the value of a RetryOf field is the ID of a rollout. The field can also be empty, or hold
// the ID of a single command.
func isRolloutID(retryOf string) bool {
	_, _, command := api.SplitCommandID(retryOf)
	return retryOf != "" && !command
}

func (CreateRollout) entryType() EntryType { return TypeCreateRollout }

func (e CreateRollout) apply(t *tx) []*api.Error { return singleResult(e.create(t)) }

func (e CreateRollout) create(t *tx) *api.Error {
	if err := e.validate(); err != nil {
		return err
	}
	var have rolloutRow
	if t.get(idKey(keyRollout, e.ID), &have) {
		if !e.matches(&have) {
			return api.Errorf(api.CodeConflict, "rollout %s exists with other content", e.ID)
		}
		return nil
	}
	if e.Kind.NeedsPublished() && t.isWithdrawn(e.Artifact, e.Version) {
		return api.Errorf(api.CodeConflict, "%s %s was withdrawn", e.Artifact, e.Version).WithHint("redflag artifacts lists the versions that can be rolled out")
	}
	if e.Kind.NeedsPublished() && (e.Artifact != "" || e.Kind.NeedsArtifact()) && !t.hasArtifact(e.Artifact, e.Version) {
		return NotPublished(e.Artifact, e.Version)
	}
	if err := e.checkRetry(t); err != nil {
		return err
	}
	members, err := e.resolveMembers(t)
	if err != nil {
		return err
	}
	if err := e.dropOtherReleases(t, members); err != nil {
		return err
	}
	if e.retriesRollout() && !t.narrowRetry(e.RetryOf, members) {
		return api.Errorf(api.CodeConflict, "rollout %s has failed on no agent that a retry may change: the others never began, or no longer match", e.RetryOf).
			WithHint("resume it, or create a new rollout, which has waves again")
	}
	if err := e.checkRetryPassesNoStop(t, members); err != nil {
		return err
	}
	if members.IsEmpty() && e.RollbackOf == "" && !e.plan().Dynamic {
		return api.Errorf(api.CodeInvalid, "no agent matches %q", e.Selector.String()).
			WithHint("redflag agents shows their regions and labels")
	}
	row := e.row(t, int(members.GetCardinality()))
	if row.Kind == api.KindRollback {
		row.PerAgent = true
		row.Undoes = e.versionToUndo(t)
	}
	e.linkRetryToOriginal(t, &row)
	t.inheritPlan(&row, members)
	if e.Defaults {
		row.Asked, row.Preferred = new(e.plan()), e.Preferred
		t.machine.index.completePlan(&row, members)
	}
	if row.Steps, row.Canaries, err = t.machine.index.labelSteps(&row.Plan, members); err != nil {
		return err
	}
	if row.Steps == nil {
		row.Steps = t.machine.index.regionSteps(&row.Plan, members)
	}
	if err := row.checkSoaksFit(); err != nil && e.Defaults {
		return err
	}
	inPart := e.OnlySelected && !t.selectsWholeRollout(&row)
	if row.PerAgent && !inPart {
		t.endUndoneRollout(&row, members, e.OnlySelected)
	}
	t.addRollout(row, members)
	if inPart {
		t.endForSelected(&row)
	}
	t.noteRollback(&row)
	if row.RetryOf == "" {
		t.stopLastSets(&row, members, t.by.Scope)
	}
	t.cancelMissedSets(&row)
	if members.IsEmpty() && row.PerAgent {
		// No agent has the version yet. An agent that is still installing the version is rolled back later, by a
		// follow-up rollout.
		t.unassignRolledBack(&row, members)
	}
	return nil
}

// NotPublished returns the error for a version that does not exist.
func NotPublished(artifact, version string) *api.Error {
	return api.Errorf(api.CodeNotFound, "artifact %s %s is not published", artifact, version).WithHint("redflag publish uploads and signs it")
}

func (e CreateRollout) plan() api.Plan {
	if e.Plan == nil {
		return api.Plan{}
	}
	return *e.Plan
}

func (e CreateRollout) validate() *api.Error {
	asked := api.CreateRolloutRequest{
		ID: e.ID, Kind: e.Kind, Artifact: e.Artifact, Version: e.Version, Selector: e.Selector, Plan: e.plan(), Reason: e.Reason,
		AllowUnknownKind: true, // the proposing node may have a newer version
	}
	asked.Plan.Expiry = cmp.Or(asked.Plan.Expiry, api.DefaultExpiry) // only the proposing node may choose a longer default
	if err := checkRollout(&asked); err != nil {
		return toAPIError(err)
	}
	if e.CorrelationID != "" && !api.ValidCorrelationID(e.CorrelationID) {
		return api.Errorf(api.CodeInvalid, "the correlation id is not a trace id")
	}
	if len(e.Preferred) > maxPreferred {
		return api.Errorf(api.CodeInvalid, "the rollout prefers too many sets of agents")
	}
	if e.RollbackOf != "" && (e.Kind != api.KindRollback || e.plan().Dynamic) {
		return api.Errorf(api.CodeInvalid, "only a rollout of kind %s that is not dynamic can undo another", api.KindRollback)
	}
	return nil
}

// checkRetry checks that a retry has the same kind, artifact and version as the rollout or command that it repeats. A
// single command can be repeated only if it has failed or was cancelled.
func (e CreateRollout) checkRetry(t *tx) *api.Error {
	if e.RetryOf == "" {
		return nil
	}
	if e.retriesRollout() {
		var of rolloutRow
		if !t.get(idKey(keyRollout, e.RetryOf), &of) {
			return api.Errorf(api.CodeNotFound, "rollout %.128q is not known", e.RetryOf)
		}
		return e.checkSameKindAndVersion(&of)
	}
	_, agentID, ok := api.SplitCommandID(e.RetryOf)
	if !ok || len(e.Selector.Agents) != 1 || e.Selector.Agents[0] != agentID {
		return api.Errorf(api.CodeInvalid, "command %.300q does not belong to the agent that would repeat it", e.RetryOf)
	}
	c, err := t.loadCommand(agentID, e.RetryOf)
	if err != nil {
		return err
	}
	if s := c.state(); !s.Failed() && s != api.StateCancelled {
		return api.Errorf(api.CodeConflict, "command %s is %s: only failed and cancelled commands can be repeated", e.RetryOf, s)
	}
	if c.isEarlierTry() {
		return api.Errorf(api.CodeConflict, "command %s was already retried", e.RetryOf).
			WithHint("its latest try is %s", api.TryID(c.rollout.ID, agentID, c.row.try()))
	}
	return e.checkSameKindAndVersion(&c.rollout)
}

func (e CreateRollout) checkSameKindAndVersion(o *rolloutRow) *api.Error {
	if e.Kind != o.Kind || e.Artifact != o.Artifact || e.Version != o.Version {
		return api.Errorf(api.CodeConflict, "%s was to %s %s %s", e.RetryOf, o.Kind, o.Artifact, o.Version)
	}
	return nil
}

// linkRetryToOriginal makes a retry share the original rollout's assignment, the record of which version the agents
// should have. Otherwise the retry would assign the version a second time.
func (e CreateRollout) linkRetryToOriginal(t *tx, row *rolloutRow) {
	id, _, command := api.SplitCommandID(e.RetryOf)
	if !command {
		id = e.RetryOf
	}
	var of rolloutRow
	if id == "" || !t.get(idKey(keyRollout, id), &of) {
		return
	}
	row.OnlyNewer = of.OnlyNewer
	if a := t.machine.index.assignmentOf(&of); a != nil {
		row.FollowUpOf = a.row.Rollout
	}
}

// resolveMembers returns the agents that the new rollout is for.
func (e CreateRollout) resolveMembers(t *tx) (*roaring.Bitmap, *api.Error) {
	id := e.RollbackOf
	if id == "" && e.retriesRollout() && e.Members != nil {
		id = e.RetryOf
	}
	if id == "" {
		return t.machine.index.selectAgents(e.Selector), nil
	}
	var of rolloutRow
	if !t.get(idKey(keyRollout, id), &of) {
		return nil, api.Errorf(api.CodeNotFound, "rollout %.128q is not known", id)
	}
	if e.RollbackOf != "" && (!CanRollBack(of.Kind) || of.Artifact != e.Artifact) {
		return nil, api.Errorf(api.CodeConflict, "rollout %s did not install %s", of.ID, e.Artifact)
	}
	named, err := decodeBitmap(e.Members)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "the members of the rollout are malformed")
	}
	can := func() (*roaring.Bitmap, error) { return getMembers(t.batch, of.ID) }
	if e.RollbackOf != "" {
		can = func() (*roaring.Bitmap, error) { return t.machine.index.agentsThatMayHave(t.batch, &of) }
	}
	if e.OnlySelected {
		can = func() (*roaring.Bitmap, error) { return t.machine.index.selectAgents(e.Selector), nil }
	}
	members, err := can()
	if err != nil {
		t.fail(err)
		return roaring.New(), nil
	}
	if named.AndCardinality(members) != named.GetCardinality() {
		return nil, api.Errorf(api.CodeConflict, "the rollout contains agents that were not part of rollout %s", of.ID)
	}
	named.And(t.machine.index.all) // drop revoked agents, because no region's counts would include them
	return named, nil
}

func (e CreateRollout) row(t *tx, agents int) rolloutRow {
	row := rolloutRow{
		ID: e.ID, Kind: e.Kind, Artifact: e.Artifact, Version: e.Version,
		Selector: e.Selector, CorrelationID: e.CorrelationID, CreatedBy: e.CreatedBy,
		CreatedAt: t.now, Index: t.index, Agents: agents,
		Plan: e.plan(), RollbackOf: e.RollbackOf, RetryOf: e.RetryOf, Stops: true, Renews: e.Renews, Because: e.Reason,
	}
	row.Assigns = row.Kind == api.KindUpdateAgent && row.replacesOlderVersions()
	row.ExpiresAt = t.now.Add(row.Plan.RolloutExpiry())
	if overridesFreezes(row.Kind, &row.Plan) {
		row.UrgentWithin = t.by.Scope
	}
	return row
}

// matches reports whether row is the rollout that e creates.
func (e CreateRollout) matches(row *rolloutRow) bool {
	plan, have := e.plan(), &row.Plan
	if row.Asked != nil {
		have = row.Asked
	} else if !row.endedBeforeStops() {
		plan = withInheritedPlan(row, plan, &row.Plan)
	}
	return e.Kind == row.Kind && e.Artifact == row.Artifact && e.Version == row.Version && sameSelector(e.Selector, row.Selector) &&
		e.RollbackOf == row.RollbackOf && e.RetryOf == row.RetryOf && equalEncoded(&plan, have)
}

func sameSelector(a, b api.Selector) bool {
	return a.All == b.All && slices.Equal(a.Regions, b.Regions) && slices.Equal(a.Agents, b.Agents) && maps.Equal(a.Labels, b.Labels)
}

// equalEncoded compares two values by their encoding, which is deterministic.
func equalEncoded(a, b any) bool {
	x, errX := marshal(a)
	y, errY := marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// hasArtifact reports whether a version of an artifact is published. If version is "", any version counts. That
// includes withdrawn versions, because machines can still roll those back.
func (t *tx) hasArtifact(name, version string) bool {
	if version != "" {
		return t.get(artifactKey(name, version), &api.Artifact{})
	}
	published := artifactKey(name, "")
	withdrawn := withdrawnKey(name, "")
	return t.hasRowInRange(published, prefixEnd(published)) || t.hasRowInRange(withdrawn, prefixEnd(withdrawn))
}

func (t *tx) addRollout(row rolloutRow, members *roaring.Bitmap) {
	encoded, err := encodeBitmap(members)
	if err != nil {
		t.fail(err)
		return
	}
	p := &progressRow{State: api.RolloutRunning, Regions: map[string]*regionRow{}}
	for region, agents := range t.machine.index.byRegion {
		if n := members.AndCardinality(agents); n > 0 {
			p.Regions[region] = &regionRow{Counts: map[api.State]int{api.StatePending: int(n)}}
		}
	}
	t.put(idKey(keyRollout, row.ID), row)
	t.putBytes(idKey(keyMembers, row.ID), encoded)
	t.putBytes(orderKey(row.Index), []byte(row.ID))
	t.putBytes(row.deadlinePosition().key(keyDeadline), nil)
	t.progress[row.ID] = p
	a := newActive(&row)
	a.state = p.State
	a.waiting = members
	a.waves = waveTotals(&row)
	t.machine.index.addRollout(a)
	t.openNextWave(a, p)
}

// deadlinePosition returns the rollout's position in the index of deadlines.
func (r *rolloutRow) deadlinePosition() position {
	return position{order: unixNanos(r.ExpiresAt), rollout: r.ID, whole: true}
}

func unixNanos(at time.Time) uint64 { return uint64(max(0, at.UnixNano())) }

// CancelRollout cancels a rollout. Pending commands are cancelled immediately, and agents are asked to cancel the
// others. Cancelling an original rollout also cancels its follow-ups and retries, even if it has finished itself,
// and other rollouts of its version; see abortedWith.
type CancelRollout struct {
	ID string `cbor:"1,keyasint"`
}

func (CancelRollout) entryType() EntryType { return TypeCancelRollout }

func (e CancelRollout) apply(t *tx) []*api.Error { return singleResult(e.cancel(t)) }

func (e CancelRollout) cancel(t *tx) *api.Error {
	var row rolloutRow
	if !t.get(idKey(keyRollout, e.ID), &row) {
		return api.Errorf(api.CodeNotFound, "rollout %q is not known", e.ID)
	}
	if a := t.machine.index.installAssignmentOf(&row); a != nil && row.FollowUpOf == "" {
		t.blockEndedSet(a, api.BlockAborted, t.by.Scope, t.index)
		t.abortOthers(a, nil)
		t.abortAssignment(a, false)
		return nil
	}
	if !row.CancelledAt.IsZero() {
		return nil // already cancelled, so there is nothing to do
	}
	active := t.machine.index.byID[e.ID]
	if active == nil {
		return api.Errorf(api.CodeConflict, "rollout %s is finished", e.ID)
	}
	t.abortRollout(active, row)
	return nil
}

// abortRollout marks a rollout as cancelled, and cancels its pending commands.
func (t *tx) abortRollout(a *activeRollout, row rolloutRow) {
	row.CancelledAt = t.now
	p := t.progressOf(row.ID)
	t.setState(a, p, api.RolloutCancelled, "")
	p.endPending(api.StateCancelled)
	t.stopAssigning(a)
	t.closeRollout(a, row)
}

// closeRollout writes the row of a cancelled or expired rollout, and drops the data that tracks its waves.
func (t *tx) closeRollout(a *activeRollout, row rolloutRow) {
	t.put(idKey(keyRollout, row.ID), row)
	t.delete(idKey(keyReleased, row.ID))
	t.delete(idKey(keyOffline, row.ID))
	t.delete(idKey(keyWave, row.ID))
	a.row = row
	a.offline = roaring.New()
	a.current = nil
	a.clearWaiting()
}

// abortFollowUps aborts the follow-up rollouts that would install a rollout's version on more agents.
func (t *tx) abortFollowUps(of string) {
	for _, a := range slices.Clone(t.machine.index.active) {
		if of != "" && a.row.FollowUpOf == of && a.row.assignsVersion() && !a.state.Ended() {
			t.abortRollout(a, a.row)
		}
	}
}
