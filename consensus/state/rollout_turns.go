package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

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
	// trouble says why the agent stops its groups. It is empty while the agent changes as it should.
	trouble  string
	finished bool
}

// watchTurn updates the turn of a member.
func (a *activeRollout) watchTurn(ordinal uint32, x *executionRow) {
	held := turn{groups: x.Groups, finished: x.State.Terminal()}
	switch {
	case x.State.Failed() || x.State == api.StatePending || x.Evidence.Concern == api.ConcernUnwell:
		held.trouble = "has failed"
	case x.Evidence.silent():
		held.trouble = "is silent"
	}
	if len(x.Groups) == 0 || (held.finished && held.trouble == "") {
		delete(a.turns, ordinal)
	} else {
		a.turns[ordinal] = held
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

// turnWait returns why an agent cannot take its turn now, or "". soon is true if it only waits for machines
// that are changing. Those count in all rollouts; a failure stops the rollouts of its own version.
func (x *index) turnWait(a *activeRollout, ordinal uint32, site string) (reason string, soon bool) {
	if _, has := a.turns[ordinal]; has || !a.row.Plan.TakesTurns() || !a.row.Kind.ChangesMachine() {
		return "", false
	}
	limits := x.limitsOf(&a.row.Plan, ordinal, site)
	for _, group := range slices.Sorted(maps.Keys(limits)) {
		var changing, troubled []string
		for _, r := range x.active {
			for other, held := range r.turns {
				switch id := x.agents[other].id; {
				case other == ordinal || !slices.Contains(held.groups, group) || (held.finished && !r.row.sameWork(&a.row)):
				case held.trouble != "":
					troubled = append(troubled, fmt.Sprintf("%s of %s %s; to go on without it: redflag rollout resume %s", id, group, held.trouble, r.row.ID))
				case !slices.Contains(changing, id):
					changing = append(changing, id)
				}
			}
		}
		if len(troubled) > 0 && !x.hasFailed(a, ordinal) {
			return slices.Min(troubled), false
		}
		if len(changing) >= limits[group] {
			reason = cmp.Or(reason, fmt.Sprintf("%s of %s has the turn", slices.Min(changing), group))
		}
	}
	return reason, reason != ""
}

// hasFailed reports whether an agent keeps a turn from a failure at the same work. It may try again although
// others of its group have failed too.
func (x *index) hasFailed(a *activeRollout, ordinal uint32) bool {
	return slices.ContainsFunc(x.active, func(r *activeRollout) bool { return r.turns[ordinal].finished && r.row.sameWork(&a.row) })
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
		if a.turns[c.ordinal].finished && a.row.sameWork(&c.rollout) && a != c.active {
			t.freeTurn(a, c.ordinal)
		}
	}
}

// forgiveTurns frees the turns of the agents that have failed or are silent.
func (t *tx) forgiveTurns(a *activeRollout) {
	for _, ordinal := range slices.Sorted(maps.Keys(a.turns)) {
		if a.turns[ordinal].trouble != "" {
			t.freeTurn(a, ordinal)
		}
	}
}

func (t *tx) freeTurn(a *activeRollout, ordinal uint32) {
	if c := t.commandAt(a, ordinal); c.row != nil {
		row := *c.row
		row.Groups = nil
		t.putEvidence(c, row)
	}
}
