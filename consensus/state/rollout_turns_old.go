package state

import (
	"cmp"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// Below LevelStops, a machine that has failed keeps its turn for as long as its rollout lasts. Logs of released
// versions are applied with these rules.

// oldTurnWait is waitForTurn below LevelStops. Machines that are changing count in all rollouts; a failure stops the rollouts of its own version.
func (x *index) oldTurnWait(a *activeRollout, ordinal uint32, site string) (why api.Wait) {
	if _, has := a.turns[ordinal]; has || !a.row.Plan.TakesTurns() || !a.row.Kind.ChangesMachine() {
		return why
	}
	limits, repairs := x.limitsOf(&a.row, ordinal, site), x.hasFailed(a, ordinal)
	for _, group := range slices.Sorted(maps.Keys(limits)) {
		var changing, silent []string
		failed := map[string]string{}
		for _, r := range x.active {
			for _, other := range r.holders[group] {
				switch held, id := r.turns[other], x.agents[other].id; {
				case other == ordinal || !r.affects(held, a):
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
		switch changing = slices.Compact(changing); {
		case len(failed) > 0:
			return behindBroken(a, group, failed)
		case len(silent) > 0:
			why = behind(waits.Turn, slices.Min(silent), group, "has the turn, and is silent")
		case len(changing) >= limits[group]:
			why = cmp.Or(why, behind(waits.Turn, changing[0], group, "has the turn"))
		}
	}
	return why
}

// affects reports whether a turn that is held in rollout a counts for another rollout, or for a itself.
func (a *activeRollout) affects(held turn, other *activeRollout) bool {
	return held.changing || a.row.sameWork(&other.row)
}

// hasFailed reports whether an agent keeps a turn from a failure at the same work. It may try again although
// others of its group have failed too.
func (x *index) hasFailed(a *activeRollout, ordinal uint32) bool {
	return slices.ContainsFunc(x.active, func(r *activeRollout) bool { return r.turns[ordinal].stuck != "" && r.row.sameWork(&a.row) })
}

// freeTurns frees the turns that an agent has kept after a failure, now that the same command of another
// rollout has succeeded on it.
func (t *tx) freeTurns(c *command) {
	for _, a := range t.machine.index.active {
		if held := a.turns[c.ordinal]; held.stuck != "" && !held.changing && a.row.sameWork(&c.rollout) && a != c.active {
			t.freeTurn(a, c.ordinal)
		}
	}
}

// forgiveTurns frees the turns of the failed and lost agents that can stop a rollout.
func (t *tx) forgiveTurns(stopped *activeRollout) {
	if !stopped.row.Plan.TakesTurns() {
		return
	}
	for _, a := range t.machine.index.active {
		for _, ordinal := range slices.Sorted(maps.Keys(a.turns)) {
			if held := a.turns[ordinal]; held.stuck != "" && a.affects(held, stopped) {
				t.freeTurn(a, ordinal)
			}
		}
	}
}

// stoppedGroups returns the groups in which a failed machine stops a rollout.
func (x *index) stoppedGroups(a *activeRollout) map[string]bool {
	stopped := map[string]bool{}
	if !a.row.Plan.TakesTurns() || !a.row.Kind.ChangesMachine() {
		return stopped
	}
	for _, r := range x.active {
		for _, held := range r.turns {
			if held.stuck != "" && r.affects(held, a) {
				for _, group := range held.groups {
					stopped[group] = true
				}
			}
		}
	}
	return stopped
}

// isNeighbour reports whether an agent is in one of the stopped groups, and has not failed itself. site is
// empty if the agent has never waited for its turn; then only its label says where it is.
func (x *index) isNeighbour(stopped map[string]bool, a *activeRollout, ordinal uint32, site string) bool {
	if _, has := a.turns[ordinal]; has || len(stopped) == 0 || x.hasFailed(a, ordinal) {
		return false
	}
	for group := range x.limitsOf(&a.row, ordinal, cmp.Or(site, x.rows[ordinal].Agent.Labels["site"])) {
		if stopped[group] {
			return true
		}
	}
	return false
}

// timedOutStopped reports whether a command has timed out while a failed machine stopped its site. No follow-up may
// then change the agent's version: only an operator decides that.
func (t *tx) timedOutStopped(c *command, row *executionRow) bool {
	x := t.machine.index
	return !c.rollout.Stops && row.State == api.StateTimedOut && c.rollout.Plan.TakesTurns() && x.isNeighbour(x.stoppedGroups(c.active), c.active, c.ordinal, row.Site)
}

// stoppedWithoutCommand returns the agents of stopped sites that do not have their command.
func (t *tx) stoppedWithoutCommand(a *activeRollout) *roaring.Bitmap {
	x, agents := t.machine.index, roaring.New()
	stopped := x.stoppedGroups(a)
	if len(stopped) == 0 {
		return agents
	}
	for _, ordinal := range roaring.FastOr(a.pending, a.waiting, a.retries).ToArray() {
		var row executionRow
		if a.retries.Contains(ordinal) { // the others have no row
			t.get(executionKey(a.row.ID, ordinal), &row)
		}
		if x.isNeighbour(stopped, a, ordinal, row.Site) {
			agents.Add(ordinal)
		}
	}
	return agents
}

// preventFollowUps leaves the agents of stopped sites with the version that they have, and returns them.
func (t *tx) preventFollowUps(a *activeRollout) *roaring.Bitmap {
	r, agents := &a.row, t.stoppedWithoutCommand(a)
	switch assigned := t.machine.index.assignmentOf(r); {
	case agents.IsEmpty():
	case r.Kind == api.KindRollback:
		t.keep(r, agents)
	case assigned != nil:
		assigned.failed.Or(agents)
		t.putAssignment(assigned)
	}
	return agents
}
