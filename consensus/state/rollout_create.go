package state

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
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
	// Plan must contain every default that does not belong to this package, so that
	// a later version with other defaults has the same effect.
	Plan *api.Plan `cbor:"8,keyasint,omitempty"`
	// RollbackOf is the rollout to undo for the agents of Members, a bitmap.
	RollbackOf string `cbor:"9,keyasint,omitempty"`
	Members    []byte `cbor:"10,keyasint,omitempty"`
	// RetryOf is a failed or cancelled command to repeat, for its agent only, or a
	// rollout to repeat for the agents of Members, on which it failed.
	RetryOf string `cbor:"11,keyasint,omitempty"`
	// Renews means that the operator has given an install no expiry, so that it waits for as long as it has work.
	Renews bool `cbor:"12,keyasint,omitempty"`
	// Reason is that of api.CreateRolloutRequest.
	Reason string `cbor:"13,keyasint,omitempty"`
}

// level implements withLevel.
func (e CreateRollout) level() int {
	if e.plan().IgnoreWindows {
		return protocol.LevelIgnoreWindows
	}
	if e.Reason != "" {
		return LevelAccess
	}
	if p := e.plan(); e.Renews || p.NoTurns || waits.HasNewWindows(p.Windows) || waits.HasNewWindows(p.FetchWindows) {
		return LevelStops
	}
	if needsEvidence(e.plan()) {
		return LevelEvidence
	}
	if e.Kind == api.KindRehearsePatches {
		return levelPatches
	}
	if plan := e.plan(); e.Selector.HasAlternatives() || plan.HasAlternatives() {
		return levelAlternatives
	}
	if e.Kind == api.KindPrefetchImage || e.Kind == api.KindPrefetchPatches {
		return levelImages
	}
	if plan := e.plan(); plan.HasLabelWaves() || e.retriesRollout() {
		return levelAssignments
	}
	return 1
}

// needsEvidence reports whether a plan has a part that nodes below LevelEvidence would ignore.
func needsEvidence(p api.Plan) bool {
	monthly := slices.ContainsFunc(p.Windows, func(w api.Window) bool { return w.Week != 0 })
	return monthly || p.Soak != 0 || p.FetchAhead || p.KeepEarlier || p.Urgent || p.TakesTurns() || p.OverrideHoldsAfter != 0
}

func (e CreateRollout) retriesRollout() bool { return isRollout(e.RetryOf) }

// isRollout reports whether RetryOf is a rollout.
func isRollout(retryOf string) bool {
	_, _, command := api.SplitCommandID(retryOf)
	return retryOf != "" && !command
}

func (CreateRollout) entryType() EntryType { return TypeCreateRollout }

func (e CreateRollout) apply(t *tx) []*api.Error { return single(e.create(t)) }

func (e CreateRollout) create(t *tx) *api.Error {
	if !t.uses(LevelAccess) {
		e.Reason = ""
	}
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
	members, err := e.members(t)
	if err != nil {
		return err
	}
	if err := e.dropForeign(t, members); err != nil {
		return err
	}
	if t.uses(LevelStops) && e.retriesRollout() && !t.narrowRetry(e.RetryOf, members) {
		return api.Errorf(api.CodeConflict, "rollout %s has failed on no agent that a retry may change: the others never began, or no longer match", e.RetryOf).
			WithHint("resume it, or create a new rollout, which has waves again")
	}
	switch {
	case members.IsEmpty() && e.RollbackOf != "" && !t.uses(levelRollbacks):
		return api.Errorf(api.CodeConflict, "no agent is left on which rollout %s succeeded", e.RollbackOf)
	case members.IsEmpty() && e.RollbackOf == "" && !e.plan().Dynamic:
		return api.Errorf(api.CodeInvalid, "no agent matches %q", e.Selector.String()).
			WithHint("redflag agents shows their regions and labels")
	}
	row := e.row(t, int(members.GetCardinality()))
	if row.Kind == api.KindRollback && t.uses(levelRollbacks) {
		row.PerAgent, row.Undoes = true, e.undoes(t)
	}
	if row.Steps, row.Canaries, err = t.machine.index.labelSteps(&row.Plan, members); err != nil {
		return err
	}
	if row.Steps == nil {
		row.Steps = t.machine.index.regionSteps(&row.Plan, members)
	}
	e.follows(t, &row)
	if row.Kind == api.KindRollback && !t.uses(levelRollbacks) {
		t.rollBackAssignments(&row, members)
	}
	if row.Stops {
		t.inherit(&row, members)
	}
	if undone := t.machine.index.decisionOf(&rolloutRow{ID: row.RollbackOf, Kind: api.KindInstall}); undone != nil && (members.IsEmpty() || !t.machine.index.onlyVersion(undone)) {
		t.blockEnded(undone, api.BlockRolledBack, t.by.Scope, t.index)
		t.abortAll(undone, true)
	} else if row.PerAgent {
		t.abortFollowUps(row.RollbackOf)
	}
	t.addRollout(row, members)
	t.noteRollback(&row)
	if row.RetryOf == "" {
		t.endLastSets(&row, members, t.by.Scope)
	}
	t.replaceMissed(&row)
	if members.IsEmpty() && row.PerAgent { // an agent that is still installing the version gets a follow-up
		t.leave(&row, members)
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
		return refusal(err)
	}
	if e.CorrelationID != "" && !api.ValidCorrelationID(e.CorrelationID) {
		return api.Errorf(api.CodeInvalid, "the correlation id is not a trace id")
	}
	if e.RollbackOf != "" && (e.Kind != api.KindRollback || e.plan().Dynamic) {
		return api.Errorf(api.CodeInvalid, "only a rollout of kind %s that is not dynamic can undo another", api.KindRollback)
	}
	return nil
}

// checkRetry checks that the command to repeat failed or was cancelled, and that
// this rollout does the same.
func (e CreateRollout) checkRetry(t *tx) *api.Error {
	if e.RetryOf == "" {
		return nil
	}
	if e.retriesRollout() {
		var of rolloutRow
		if !t.get(idKey(keyRollout, e.RetryOf), &of) {
			return api.Errorf(api.CodeNotFound, "rollout %.128q is not known", e.RetryOf)
		}
		return e.sameWork(&of)
	}
	_, agentID, ok := api.SplitCommandID(e.RetryOf)
	if !ok || len(e.Selector.Agents) != 1 || e.Selector.Agents[0] != agentID {
		return api.Errorf(api.CodeInvalid, "command %.300q does not belong to the agent that would repeat it", e.RetryOf)
	}
	c, err := t.command(agentID, e.RetryOf)
	if err != nil {
		return err
	}
	if s := c.state(); !s.Failed() && s != api.StateCancelled {
		return api.Errorf(api.CodeConflict, "command %s is %s: only failed and cancelled commands can be repeated", e.RetryOf, s)
	}
	if c.superseded() {
		return api.Errorf(api.CodeConflict, "command %s was already retried", e.RetryOf).
			WithHint("its latest try is %s", api.TryID(c.rollout.ID, agentID, c.row.try()))
	}
	return e.sameWork(&c.rollout)
}

func (e CreateRollout) sameWork(o *rolloutRow) *api.Error {
	if e.Kind != o.Kind || e.Artifact != o.Artifact || e.Version != o.Version {
		return api.Errorf(api.CodeConflict, "%s was to %s %s %s", e.RetryOf, o.Kind, o.Artifact, o.Version)
	}
	return nil
}

// follows makes a retry belong to the assignment of the rollout that it repeats, so that it
// does not assign the version a second time.
func (e CreateRollout) follows(t *tx, row *rolloutRow) {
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

// members returns the agents that the rollout is for.
func (e CreateRollout) members(t *tx) (*roaring.Bitmap, *api.Error) {
	id := e.RollbackOf
	if id == "" && e.retriesRollout() && e.Members != nil {
		id = e.RetryOf
	}
	if id == "" {
		return t.machine.index.selected(e.Selector), nil
	}
	var of rolloutRow
	if !t.get(idKey(keyRollout, id), &of) {
		return nil, api.Errorf(api.CodeNotFound, "rollout %.128q is not known", id)
	}
	if e.RollbackOf != "" && (!t.machine.CanRollBack(of.Kind) || of.Artifact != e.Artifact) {
		return nil, api.Errorf(api.CodeConflict, "rollout %s did not install %s", of.ID, e.Artifact)
	}
	named, err := decodeBitmap(e.Members)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "the members of the rollout are malformed")
	}
	can := func() (*roaring.Bitmap, error) { return getMembers(t.batch, of.ID) }
	if e.RollbackOf != "" && t.uses(levelRollbacks) {
		can = func() (*roaring.Bitmap, error) { return t.machine.index.mayHave(t.batch, &of) }
	}
	members, err := can()
	if err != nil {
		t.fail(err)
		return roaring.New(), nil
	}
	if named.AndCardinality(members) != named.GetCardinality() {
		return nil, api.Errorf(api.CodeConflict, "the rollout contains agents that were not part of rollout %s", of.ID)
	}
	named.And(t.machine.index.all) // agents revoked in the meantime belong to no region that could count them
	return named, nil
}

func (e CreateRollout) row(t *tx, agents int) rolloutRow {
	row := rolloutRow{
		ID: e.ID, Kind: e.Kind, Artifact: e.Artifact, Version: e.Version,
		Selector: e.Selector, CorrelationID: e.CorrelationID, CreatedBy: e.CreatedBy,
		CreatedAt: t.now, Index: t.index, Agents: agents,
		Plan: e.plan(), RollbackOf: e.RollbackOf, RetryOf: e.RetryOf, Stops: t.uses(LevelStops), Renews: e.Renews, Because: e.Reason,
	}
	row.Assigns = row.Kind == api.KindUpdateAgent && row.hasVersions() && t.uses(LevelAgentUpdates)
	row.ExpiresAt = t.now.Add(row.Plan.RolloutExpiry())
	if passesFreezes(row.Kind, &row.Plan) && t.uses(levelScopes) {
		row.UrgentWithin = t.by.Scope
	}
	return row
}

// matches reports whether row is the rollout that e creates.
func (e CreateRollout) matches(row *rolloutRow) bool {
	plan := e.plan()
	if row.Stops {
		plan = inherited(row, plan, &row.Plan)
	}
	return e.Kind == row.Kind && e.Artifact == row.Artifact && e.Version == row.Version && sameSelector(e.Selector, row.Selector) &&
		e.RollbackOf == row.RollbackOf && e.RetryOf == row.RetryOf && equal(plan, row.Plan)
}

func sameSelector(a, b api.Selector) bool {
	return a.All == b.All && slices.Equal(a.Regions, b.Regions) && slices.Equal(a.Agents, b.Agents) && maps.Equal(a.Labels, b.Labels)
}

// equal compares two values by their encoding, which is deterministic.
func equal(a, b any) bool {
	x, errX := marshal(a)
	y, errY := marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// hasArtifact reports whether a version is published. If version is "", a withdrawn one counts too, because machines
// can still roll it back.
func (t *tx) hasArtifact(name, version string) bool {
	if version != "" {
		return t.get(artifactKey(name, version), &api.Artifact{})
	}
	published, withdrawn := artifactKey(name, ""), withdrawnKey(name, "")
	return t.anyIn(published, prefixEnd(published)) || t.anyIn(withdrawn, prefixEnd(withdrawn))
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
	t.putBytes(row.deadline().key(keyDeadline), nil)
	t.progress[row.ID] = p
	a := newActive(&row)
	a.state, a.waiting, a.waves = p.State, members, waves(&row)
	t.machine.index.addRollout(a)
	t.openNextWave(a, p)
}

// deadline returns the rollout's position in the index of deadlines.
func (r *rolloutRow) deadline() position {
	return position{order: nanos(r.ExpiresAt), rollout: r.ID, whole: true}
}

func nanos(at time.Time) uint64 { return uint64(max(0, at.UnixNano())) }

// CancelRollout cancels a rollout: pending commands immediately, and the others by
// asking their agents. For the first rollout of an assignment that includes its follow-ups and retries, also
// after it has finished.
type CancelRollout struct {
	ID string `cbor:"1,keyasint"`
}

func (CancelRollout) entryType() EntryType { return TypeCancelRollout }

func (e CancelRollout) apply(t *tx) []*api.Error { return single(e.cancel(t)) }

func (e CancelRollout) cancel(t *tx) *api.Error {
	var row rolloutRow
	if !t.get(idKey(keyRollout, e.ID), &row) {
		return api.Errorf(api.CodeNotFound, "rollout %q is not known", e.ID)
	}
	if a := t.machine.index.decisionOf(&row); a != nil && row.FollowUpOf == "" {
		t.blockEnded(a, api.BlockAborted, t.by.Scope, t.index)
		t.abortAll(a, false)
		return nil
	}
	if !row.CancelledAt.IsZero() {
		return nil // repeated
	}
	active := t.machine.index.byID[e.ID]
	if active == nil {
		return api.Errorf(api.CodeConflict, "rollout %s is finished", e.ID)
	}
	t.abort(active, row)
	return nil
}

// abort cancels the commands of a rollout.
func (t *tx) abort(a *activeRollout, row rolloutRow) {
	row.CancelledAt = t.now
	p := t.progressOf(row.ID)
	t.setState(a, p, api.RolloutCancelled, "")
	p.endPending(api.StateCancelled)
	t.stopAssigning(a)
	t.closeRollout(a, row)
}

// closeRollout writes the row of a rollout that has no pending commands any more.
func (t *tx) closeRollout(a *activeRollout, row rolloutRow) {
	t.put(idKey(keyRollout, row.ID), row)
	t.delete(idKey(keyReleased, row.ID))
	t.delete(idKey(keyOffline, row.ID))
	t.delete(idKey(keyWave, row.ID))
	a.row, a.offline, a.current = row, roaring.New(), nil
	a.clearWaiting()
}
