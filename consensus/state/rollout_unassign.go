package state

import (
	"slices"

	"redflag/api"
)

// Unassign removes the assignment of a rollout's version. The machines keep the version that they have, and the next
// older assignment applies to them.
type Unassign struct {
	Rollout string `cbor:"1,keyasint"`
}

func (Unassign) entryType() EntryType { return TypeUnassign }

func (e Unassign) apply(t *tx) []*api.Error {
	x := t.machine.index
	i := slices.IndexFunc(x.assignments, func(a *assignment) bool { return a.row.Rollout == e.Rollout })
	if i < 0 {
		return singleResult(api.Errorf(api.CodeNotFound, "rollout %.128q has no assignment", e.Rollout).WithHint("redflag desired lists what is assigned"))
	}
	if r := x.byID[e.Rollout]; r != nil && !r.state.Ended() && (r.state != api.RolloutRunning || !r.awaitsNoOnlineAgent()) {
		return singleResult(api.Errorf(api.CodeConflict, "rollout %s is %s", e.Rollout, r.state).WithHint("redflag rollout abort %s stops it", e.Rollout))
	}
	t.abortAssignment(x.assignments[i], false)
	t.deleteAssignment(x.assignments[i])
	return singleResult(nil)
}
