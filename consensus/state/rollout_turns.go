package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// A plan can limit how many machines of a group change at a time. A group is a site, or the machines
// with one value of a label. An agent takes the turn of all its groups before it begins, and keeps it until
// it has succeeded. A machine that fails or falls silent meanwhile stops its groups: the other till of
// that shop must stay up.

// maxSite is the largest length of a site's name, in bytes.
const maxSite = 128

// turn is what an agent has of the groups of its execution row.
type turn struct {
	groups []string
	// changing means that the agent has its command, and silent that it does not poll meanwhile.
	changing, silent bool
	// stuck says why the agent stops its groups until somebody acts. It is empty while the agent may still succeed.
	stuck string
}

// watchTurn updates the turn of a member.
func (a *activeRollout) watchTurn(ordinal uint32, x *executionRow) {
	for _, group := range a.turns[ordinal].groups {
		if a.holders[group] = slices.DeleteFunc(a.holders[group], func(o uint32) bool { return o == ordinal }); len(a.holders[group]) == 0 {
			delete(a.holders, group)
		}
	}
	delete(a.turns, ordinal)
	held := turn{groups: x.Groups, changing: x.State == api.StateLeased || x.State == api.StateRunning, silent: x.Evidence.silent()}
	replaced := x.State == api.StateCancelled && x.ReplacedBy != "" // it has kept its groups only after a failed try
	switch {
	case x.State.Failed() || x.State == api.StatePending || replaced || x.Evidence.Concern == api.ConcernUnwell:
		held.stuck = "has failed"
	case x.Evidence.Concern == api.ConcernLost:
		held.stuck = "is lost"
	}
	if len(x.Groups) == 0 || (!held.changing && !held.silent && held.stuck == "") {
		return
	}
	a.turns[ordinal] = held
	for _, group := range held.groups {
		a.holders[group] = append(a.holders[group], ordinal)
	}
}

// limitsOf returns the groups of an agent in a plan, with the number of machines that each lets change at a time.
func (x *index) limitsOf(plan *api.Plan, ordinal uint32, site string) map[string]int {
	limits := map[string]int{}
	for key, n := range plan.PerLabel {
		if value, ok := x.rows[ordinal].Agent.Labels[key]; ok {
			limits[key+" "+value] = n
		}
	}
	if plan.PerSite > 0 {
		limits["site "+truncate(site, maxSite)] = plan.PerSite
	}
	return limits
}

// turnWait returns why an agent cannot take its turn now, or "". stuck is true if that needs an operator.
// Machines that are changing count in all rollouts; a failure stops the rollouts of its own version.
func (x *index) turnWait(a *activeRollout, ordinal uint32, site string) (reason string, stuck bool) {
	if _, has := a.turns[ordinal]; has || !a.row.Plan.TakesTurns() || !a.row.Kind.ChangesMachine() {
		return "", false
	}
	limits, repairs := x.limitsOf(&a.row.Plan, ordinal, site), x.hasFailed(a, ordinal)
	for _, group := range slices.Sorted(maps.Keys(limits)) {
		var changing, silent, failed []string
		for _, r := range x.active {
			for _, other := range r.holders[group] {
				switch held, id := r.turns[other], x.agents[other].id; {
				case other == ordinal || !r.affects(held, a):
				case held.stuck != "" && !repairs:
					failed = append(failed, fmt.Sprintf("%s of %s %s", id, group, held.stuck))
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
			return slices.Min(failed) + "; to go on without it: redflag rollout resume " + a.row.ID, true
		case len(silent) > 0:
			reason = fmt.Sprintf("%s of %s has the turn, and is silent", slices.Min(silent), group)
		case len(changing) >= limits[group]:
			reason = cmp.Or(reason, fmt.Sprintf("%s of %s has the turn", changing[0], group))
		}
	}
	return reason, false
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

func (r *rolloutRow) sameWork(o *rolloutRow) bool {
	return r.Kind == o.Kind && r.Artifact == o.Artifact && r.Version == o.Version
}

// takeTurn gives the agent of a command its turn, in row. It reports whether the agent may begin.
func (t *tx) takeTurn(c *command, row *executionRow, site string) bool {
	x := t.machine.index
	if reason, _ := x.turnWait(c.active, c.ordinal, site); reason != "" {
		return false
	}
	if len(row.Groups) == 0 && c.rollout.Plan.TakesTurns() && c.rollout.Kind.ChangesMachine() {
		row.Groups = slices.Sorted(maps.Keys(x.limitsOf(&c.rollout.Plan, c.ordinal, site)))
	}
	return true
}

func noTurn(commandID string) *api.Error {
	return api.Errorf(api.CodeConflict, "command %s is waiting for its turn", commandID)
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
	for group := range x.limitsOf(&a.row.Plan, ordinal, cmp.Or(site, x.rows[ordinal].Agent.Labels["site"])) {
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
	return row.State == api.StateTimedOut && c.rollout.Plan.TakesTurns() && x.isNeighbour(x.stoppedGroups(c.active), c.active, c.ordinal, row.Site)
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

// preventFollowUps leaves agents with the version that they have, although a rollout was to change it.
func (t *tx) preventFollowUps(r *rolloutRow, agents *roaring.Bitmap) {
	switch assigned := t.machine.index.assignmentOf(r); {
	case agents.IsEmpty():
	case r.Kind == api.KindRollback:
		t.keep(r, agents)
	case assigned != nil:
		assigned.failed.Or(agents)
		t.putAssignment(assigned)
	}
}

func (t *tx) freeTurn(a *activeRollout, ordinal uint32) {
	if c := t.commandAt(a, ordinal); c.row != nil {
		row := *c.row
		row.Groups = nil
		t.putEvidence(c, row)
	}
}
