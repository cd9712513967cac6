package state

import (
	"strconv"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// FollowUp sends an agent the assigned version of an artifact that it does not have, for example because it was
// offline, enrolled later, lost the files, or got other labels. The agent joins a follow-up of the rollout that
// assigned the version. A follow-up is a rollout without waves, which is created when the first agent needs it.
type FollowUp struct {
	AgentID  string `cbor:"1,keyasint"`
	Artifact string `cbor:"2,keyasint"`
	// Undoes is a version that the agent still has although it was rolled back for that agent. The follow-up
	// rolls it back.
	Undoes string `cbor:"3,keyasint,omitempty"`
	// Rollout selects the assignment if several apply to the agent, as with patch sets. The default is the newest.
	Rollout string `cbor:"4,keyasint,omitempty"`
}

func (FollowUp) entryType() EntryType { return TypeFollowUp }

func (e FollowUp) apply(t *tx) []*api.Error { return singleResult(e.addAgentToFollowUp(t)) }

func (e FollowUp) addAgentToFollowUp(t *tx) *api.Error {
	x := t.machine.index
	ordinal, ok := x.ordinals[e.AgentID]
	if !ok {
		return api.Errorf(api.CodeNotFound, "agent %.128q is not known", e.AgentID)
	}
	kind := api.KindInstall
	a := x.assignmentFor(ordinal, e.Artifact)
	if e.Undoes != "" {
		kind = api.KindRollback
		a = x.rolledBackAssignment(ordinal, e.Artifact, e.Undoes)
	} else if e.Rollout != "" && a != nil && a.row.Rollout != e.Rollout {
		a = x.earlierSet(a, ordinal, e.Rollout)
	}
	switch {
	case a == nil && e.Undoes != "":
		return api.Errorf(api.CodeConflict, "%.128s %.128s was not rolled back on agent %s", e.Artifact, e.Undoes, e.AgentID)
	case a == nil:
		return api.Errorf(api.CodeConflict, "no version of %.128s is assigned to agent %s", e.Artifact, e.AgentID)
	case kind == api.KindInstall && a.failed.Contains(ordinal):
		return api.Errorf(api.CodeConflict, "%s %s failed on agent %s", e.Artifact, a.row.Version, e.AgentID)
	}
	switch why := x.verdict(candidate{ordinal: ordinal, assignment: a, undoes: kind == api.KindRollback}); {
	case why.Code != "":
		return api.Errorf(api.CodeConflict, "%s", why.Reason)
	case x.conflictingRollout(ordinal, a) != nil:
		return api.Errorf(api.CodeConflict, "agent %s already has a command for %s", e.AgentID, e.Artifact)
	}
	r := x.byID[a.row.FollowUp]
	plan := &a.row.Plan
	if kind == api.KindRollback {
		plan = a.undoPlanFor(&x.rows[ordinal].Agent)
		if r != nil && t.hasNewRules() && !equalEncoded(&r.row.Plan, plan) {
			r = nil
		}
	}
	if r == nil || r.row.assignsVersion() != (kind == api.KindInstall) || r.state != api.RolloutRunning || !r.row.closedAt().IsZero() || t.isMemberOf(r, ordinal) {
		r = t.createFollowUp(a, kind, plan)
	}
	if kind == api.KindInstall && a.reached.CheckedAdd(ordinal) {
		t.putAssignment(a)
	}
	if t.err == nil {
		t.addMember(r, &x.rows[ordinal].Agent, ordinal)
	}
	return nil
}

// assignmentFor returns the assignment that says which version of an artifact an agent should have, or nil.
func (x *index) assignmentFor(ordinal uint32, artifact string) *assignment {
	var found *assignment
	x.eachAssigned(ordinal, func(a *assignment) {
		if a.row.Artifact == artifact {
			found = a
		}
	})
	return found
}

// conflictingRollout returns a rollout whose command an agent must finish before it can get a new command for the
// assigned version a, or nil. Commands in waves that have not opened are ignored. So are commands for other patch sets,
// and commands for earlier versions, which the new command would replace.
func (x *index) conflictingRollout(ordinal uint32, a *assignment) *activeRollout {
	for _, r := range x.active {
		if r.row.Artifact != a.row.Artifact || (!r.pending.Contains(ordinal) && !r.retries.Contains(ordinal) && !r.open.Contains(ordinal)) {
			continue
		}
		if x.isUndone(r, ordinal) && !r.begun.Contains(ordinal) {
			continue
		}
		passes := r.row.Version != a.row.Version && (a.isPatchSet() || x.decisionIndex(&r.row) < a.row.Index)
		if r.row.Kind == api.KindRollback || (r.row.assignsVersion() && !passes) {
			return r
		}
	}
	return nil
}

func (t *tx) createFollowUp(a *assignment, kind api.Kind, plan *api.Plan) *activeRollout {
	id := ""
	for id == "" || t.get(idKey(keyRollout, id), &rolloutRow{}) {
		a.row.FollowUps++
		suffix := "." + strconv.Itoa(a.row.FollowUps)
		id = a.row.Rollout[:min(len(a.row.Rollout), maxID-len(suffix))] + suffix
	}
	a.row.FollowUp = id
	t.putAssignment(a)
	row := rolloutRow{
		ID: id, Kind: kind, Artifact: a.row.Artifact, Version: a.row.Version, Selector: a.row.Selector,
		CorrelationID: a.row.CorrelationID, CreatedBy: a.row.CreatedBy, CreatedAt: t.now, Index: t.index,
		Plan: *plan, FollowUpOf: a.row.Rollout, Stops: true, Renews: kind == api.KindInstall,
	}
	if kind == api.KindRollback {
		row.Version = ""
		row.Undoes = a.row.Version
		row.PerAgent = true
	}
	if kind == api.KindInstall {
		// This rollout needs no failure limit of its own, because the assignment counts the failures of all its
		// follow-up rollouts together.
		row.Plan.DropFailureLimit()
	}
	if kind == api.KindInstall && a.row.OfAgent {
		row.Kind = api.KindUpdateAgent
		row.Assigns = true
		row.OnlyNewer = true
	}
	row.ExpiresAt = t.now.Add(row.Plan.RolloutExpiry())
	t.addRollout(row, roaring.New())
	return t.machine.index.byID[id]
}
