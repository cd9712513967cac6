package state

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// This file has the rules for assignments that LevelStops or an earlier level has replaced. Logs of released versions
// are still applied with them.

// rollBackAssignments changes which versions the agents should have (their assignments) when a rollback is created. It
// is used only while the cluster's log level is below levelRollbacks (older versions). Each agent returns to its
// previous assignment. So do agents that match the rollback's selector later. If the newest version failed on an agent,
// the rollback undoes the older version that the agent still has.
func (t *tx) rollBackAssignments(r *rolloutRow, members *roaring.Bitmap) {
	x := t.machine.index
	rest := members.Clone()
	for _, a := range slices.Clone(x.assignments) {
		if a.row.Artifact != r.Artifact {
			continue
		}
		covered := x.coveredAgents(a)
		concerned := roaring.And(rest, covered)
		rest.AndNot(roaring.AndNot(concerned, a.failed))
		switch all := concerned.Equals(roaring.And(members, covered)); {
		case concerned.IsEmpty():
		case a.row.Rollout == r.RollbackOf, all && !r.isOnlyForMembers() && r.Selector.Contains(a.row.Selector):
			t.deleteAssignment(a)
		case r.isOnlyForMembers() || !all:
			a.excluded = roaring.Or(a.excluded, concerned)
			t.putAssignment(a)
		default:
			a.row.Without = append(slices.Clip(a.row.Without), r.Selector)
			t.putAssignment(a)
		}
	}
}

// limitToSucceeded keeps the version of an aborted rollout assigned only to the agents on which the rollout has
// succeeded.
func (t *tx) limitToSucceeded(a *assignment, r *activeRollout) {
	if a.row.Open {
		members, err := getMembers(t.batch, r.row.ID)
		if err != nil {
			t.fail(err)
			return
		}
		a.row.Open = false
		a.reached = members
	}
	a.reached = roaring.AndNot(a.reached, roaring.FastOr(r.pending, r.waiting, r.retries, r.open, r.outdated))
	t.putAssignment(a)
}

// abortFollowUps aborts the follow-up rollouts that would install a rollout's version on more agents.
func (t *tx) abortFollowUps(of string) {
	for _, a := range slices.Clone(t.machine.index.active) {
		if of != "" && a.row.FollowUpOf == of && a.row.assignsVersion() && !a.state.Ended() {
			t.abortRollout(a, a.row)
		}
	}
}

// pauseEmptyWave pauses a rollout if a newer version has replaced all commands of its current wave. The reason is
// stored as text, so its wording must not change.
func (t *tx) pauseEmptyWave(a *activeRollout, by string) {
	p := t.progressOf(a.row.ID)
	if (p.Size <= 0 || a.hasNoWorkingAgents()) && t.refillWave(a, p) && a.state != api.RolloutHalted {
		t.setState(a, p, api.RolloutPaused, "replaced by "+by+replacedWave)
	}
}

const replacedWave = " on all agents of its wave; to resume would skip that wave"
