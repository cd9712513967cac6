package state

import (
	"cmp"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// The rules in this file apply while the cluster's log level is below LevelStops (older versions). Under them, a
// machine that has failed keeps its slot under the concurrency limit until its rollout ends. Logs of released versions
// are applied with these rules.

// oldTurnWait returns a reason to wait if a concurrency limit keeps an agent from beginning. It is used only while the
// cluster's log level is below LevelStops (older versions). A machine that is being changed counts against the
// limits of all rollouts. A failed machine holds up only rollouts of the same version.
func (x *index) oldTurnWait(a *activeRollout, ordinal uint32, site string) (why api.Wait) {
	if _, has := a.turns[ordinal]; has || !a.row.Plan.TakesTurns() || !a.row.Kind.ChangesMachine() {
		return why
	}
	limits := x.concurrencyLimitsOf(&a.row, ordinal, site)
	repairs := x.holdsTurnAfterFailure(a, ordinal)
	for _, group := range slices.Sorted(maps.Keys(limits)) {
		var changing, silent []string
		failed := map[string]string{}
		for _, r := range x.active {
			for _, other := range r.holders[group] {
				switch held, id := r.turns[other], x.agents[other].id; {
				case other == ordinal || !r.turnCountsFor(held, a):
				case held.stuck != "" && !repairs:
					failed[id] = held.stuck
				case held.silent:
					silent = append(silent, id)
				case held.changing:
					changing = append(changing, id)
				}
			}
		}
		slices.Sort(changing)
		changing = slices.Compact(changing)
		switch {
		case len(failed) > 0:
			return waitBehindBroken(a, group, failed)
		case len(silent) > 0:
			why = waitBehindMachine(waits.Turn, slices.Min(silent), group, "has the turn, and is silent")
		case len(changing) >= limits[group]:
			why = cmp.Or(why, waitBehindMachine(waits.Turn, changing[0], group, "has the turn"))
		}
	}
	return why
}

// turnCountsFor reports whether a concurrency slot that is held in rollout a also counts against the other rollout's
// limit.
func (a *activeRollout) turnCountsFor(held turn, other *activeRollout) bool {
	return held.changing || a.row.hasSameKindAndVersion(&other.row)
}

// holdsTurnAfterFailure reports whether an agent still holds a concurrency slot because it failed with the same version
// as rollout a. Such an agent may try again, even if other machines of its site or label group have failed too.
func (x *index) holdsTurnAfterFailure(a *activeRollout, ordinal uint32) bool {
	return slices.ContainsFunc(x.active, func(r *activeRollout) bool {
		return r.turns[ordinal].stuck != "" && r.row.hasSameKindAndVersion(&a.row)
	})
}

// freeTurns frees the concurrency slots that an agent has held in other rollouts since it failed there. It is called
// when command c has succeeded on the agent, and frees only slots for the same version.
func (t *tx) freeTurns(c *command) {
	for _, a := range t.machine.index.active {
		if held := a.turns[c.ordinal]; held.stuck != "" && !held.changing && a.row.hasSameKindAndVersion(&c.rollout) && a != c.active {
			t.freeTurn(a, c.ordinal)
		}
	}
}

// freeTurnsOfFailed frees the concurrency slots of the failed and lost agents that hold up a rollout.
func (t *tx) freeTurnsOfFailed(stopped *activeRollout) {
	if !stopped.row.Plan.TakesTurns() {
		return
	}
	for _, a := range t.machine.index.active {
		for _, ordinal := range slices.Sorted(maps.Keys(a.turns)) {
			if held := a.turns[ordinal]; held.stuck != "" && a.turnCountsFor(held, stopped) {
				t.freeTurn(a, ordinal)
			}
		}
	}
}

// stoppedGroups returns the sites and label groups in which a failed machine keeps a rollout from continuing.
func (x *index) stoppedGroups(a *activeRollout) map[string]bool {
	stopped := map[string]bool{}
	if !a.row.Plan.TakesTurns() || !a.row.Kind.ChangesMachine() {
		return stopped
	}
	for _, r := range x.active {
		for _, held := range r.turns {
			if held.stuck != "" && r.turnCountsFor(held, a) {
				for _, group := range held.groups {
					stopped[group] = true
				}
			}
		}
	}
	return stopped
}

// isInStoppedGroup reports whether an agent is in a group that a failed machine has stopped, and has not failed
// itself. If site is empty, the agent's site label is used.
func (x *index) isInStoppedGroup(stopped map[string]bool, a *activeRollout, ordinal uint32, site string) bool {
	if _, has := a.turns[ordinal]; has || len(stopped) == 0 || x.holdsTurnAfterFailure(a, ordinal) {
		return false
	}
	for group := range x.concurrencyLimitsOf(&a.row, ordinal, cmp.Or(site, x.rows[ordinal].Agent.Labels["site"])) {
		if stopped[group] {
			return true
		}
	}
	return false
}

// timedOutBehindFailure reports whether a command timed out because a failed machine was holding up its site. That can happen
// only while the cluster's log level is below LevelStops (older versions). The agent's version must then not be
// changed automatically; an operator must decide.
func (t *tx) timedOutBehindFailure(c *command, row *executionRow) bool {
	x := t.machine.index
	return !c.rollout.Stops && row.State == api.StateTimedOut && c.rollout.Plan.TakesTurns() && x.isInStoppedGroup(x.stoppedGroups(c.active), c.active, c.ordinal, row.Site)
}

// unsentInStoppedGroups returns the agents that have not received their command, and whose site is held up by a
// failed machine.
func (t *tx) unsentInStoppedGroups(a *activeRollout) *roaring.Bitmap {
	x := t.machine.index
	agents := roaring.New()
	stopped := x.stoppedGroups(a)
	if len(stopped) == 0 {
		return agents
	}
	for _, ordinal := range roaring.FastOr(a.pending, a.waiting, a.retries).ToArray() {
		var row executionRow
		if a.retries.Contains(ordinal) { // the others have no row
			t.get(executionKey(a.row.ID, ordinal), &row)
		}
		if x.isInStoppedGroup(stopped, a, ordinal, row.Site) {
			agents.Add(ordinal)
		}
	}
	return agents
}

// preventFollowUps keeps automatic later rollouts (follow-ups) from changing the agents whose site is held up by a
// failed machine. It returns those agents.
func (t *tx) preventFollowUps(a *activeRollout) *roaring.Bitmap {
	r := &a.row
	agents := t.unsentInStoppedGroups(a)
	switch assigned := t.machine.index.assignmentOf(r); {
	case agents.IsEmpty():
	case r.Kind == api.KindRollback:
		t.keepVersion(r, agents)
	case assigned != nil:
		assigned.failed.Or(agents)
		t.putAssignment(assigned)
	}
	return agents
}
