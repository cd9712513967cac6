package state

import (
	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// NoteLate records that an agent has missed a patch day and is online now; see patch_catch_up.go. Repeating it for
// the same agent and patch day is accepted and has no effect.
type NoteLate struct {
	AgentID string `cbor:"1,keyasint"`
	Rollout string `cbor:"2,keyasint"` // ID of the patch day's rollout
}

func (NoteLate) entryType() EntryType { return TypeNoteLate }

func (e NoteLate) apply(t *tx) []*api.Error { return singleResult(e.markLate(t)) }

func (e NoteLate) markLate(t *tx) *api.Error {
	x := t.machine.index
	ordinal, ok := x.ordinals[e.AgentID]
	if !ok {
		return api.Errorf(api.CodeNotFound, "agent %.128q is not known", e.AgentID)
	}
	day := x.missedPatchDay(e.Rollout, ordinal)
	if day == nil {
		return nil
	}
	day.noted.Add(ordinal)
	day.unseen.Add(ordinal)
	t.putAssignment(day)
	if !x.shouldAwaitCatchUp(day, ordinal) {
		return nil
	}
	until := t.now.Truncate(awaitStep).Add(runAwaitedFor)
	if runs := day.row.Awaited; len(runs) == 0 || until.After(runs[len(runs)-1].Until) {
		day.row.Awaited = append(day.row.Awaited, &awaitedRun{Until: until, agents: roaring.New()})
	}
	day.row.Awaited[len(day.row.Awaited)-1].agents.Add(ordinal)
	return nil
}

// SeeLate records that a run of a policy has seen the scans of late machines, so that they no longer wait for one.
type SeeLate struct {
	Rollout string   `cbor:"1,keyasint"` // ID of the patch day's rollout
	Agents  []string `cbor:"2,keyasint,omitempty"`
}

func (SeeLate) entryType() EntryType { return TypeSeeLate }

func (e SeeLate) apply(t *tx) []*api.Error { return singleResult(e.markSeen(t)) }

func (e SeeLate) markSeen(t *tx) *api.Error {
	x := t.machine.index
	day := x.assignmentOf(&rolloutRow{ID: e.Rollout})
	if day == nil || day.policyName() == "" {
		return api.Errorf(api.CodeNotFound, "rollout %.128q is not a patch day of a policy", e.Rollout).WithHint("run the policy again")
	}
	seen := x.selectAgents(api.Selector{Agents: e.Agents})
	for _, a := range x.assignments {
		if a.policyName() != day.policyName() || !a.unseen.Intersects(seen) {
			continue
		}
		a.unseen.AndNot(seen)
		for _, run := range a.row.Awaited {
			run.agents.AndNot(seen)
		}
		t.putAssignment(a)
	}
	return nil
}
