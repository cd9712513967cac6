package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// A plan can limit how many machines of a group change at a time. A group is a site, or the machines
// with one value of a label. An agent takes the turn of all its groups before it begins, and keeps it until
// it has succeeded and soaked. A machine that fails or is lost meanwhile is down, and stops its groups: the other
// till of that shop must stay up. See rollout_down.go.

// maxSite is the largest length of a site's name, in bytes.
const maxSite = 128

// Site is the site of an agent, as its node knows it.
type Site struct {
	// Name is empty while the node has not put the agent into a site.
	Name string
	// Machines has the agents of a site that is not named by a label. Its name changes with its address, so the
	// groups in earlier rows may have another.
	Machines []string
}

const siteGroup = "site "

// turn is what an agent has of the groups of its execution row.
type turn struct {
	groups []string
	// changing means that the agent has its command, and silent that it does not poll meanwhile.
	changing, silent bool
	soaking, lost    bool
	// stuck says why the agent stops its groups below LevelStops. It is empty while the agent may still succeed.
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
	held.soaking, held.lost = a.row.Stops && x.Evidence.soaks(), x.Evidence.Concern == api.ConcernLost
	replaced := x.State == api.StateCancelled && x.ReplacedBy != "" // it has kept its groups only after a failed try
	switch {
	case a.row.Stops:
		held.silent = held.silent && (held.changing || held.soaking)
	case x.State.Failed() || x.State == api.StatePending || replaced || x.Evidence.Concern == api.ConcernUnwell:
		held.stuck = "has failed"
	case x.Evidence.Concern == api.ConcernLost:
		held.stuck = "is lost"
	}
	if len(x.Groups) == 0 || (!held.changing && !held.soaking && !held.silent && held.stuck == "") {
		return
	}
	a.turns[ordinal] = held
	for _, group := range held.groups {
		a.holders[group] = append(a.holders[group], ordinal)
	}
}

// limitsOf returns the groups of an agent in a rollout, with the number of machines that each lets change at a time.
// What an agent claims about its network cannot free it from the site of its label.
func (x *index) limitsOf(r *rolloutRow, ordinal uint32, site string) map[string]int {
	limits, plan, labels := map[string]int{}, &r.Plan, x.rows[ordinal].Agent.Labels
	for key, n := range plan.PerLabel {
		if value, ok := labels[key]; ok {
			limits[key+" "+value] = n
		}
	}
	if plan.PerSite > 0 {
		limits[siteGroup+truncate(site, maxSite)] = plan.PerSite
		if label, ok := labels["site"]; ok && r.Stops {
			limits[siteGroup+label] = plan.PerSite
		}
	}
	return limits
}

// waitForTurn returns why a machine cannot take its turn now, if it needs one.
func (x *index) waitForTurn(c candidate) (why api.Wait) {
	a := c.rollout
	switch {
	case c.site == nil:
		return why
	case !a.row.Stops:
		return x.oldTurnWait(a, c.ordinal, c.site.Name)
	case !a.row.takesTurns() || a.turns[c.ordinal].changing:
		return why
	case a.row.Plan.PerSite > 0 && c.site.Name == "":
		return waits.Because(waits.Turn, "its site is not known yet")
	}
	limits := x.limitsOf(&a.row, c.ordinal, c.site.Name)
	for _, group := range slices.Sorted(maps.Keys(limits)) {
		var neighbours []uint32
		if group == siteGroup+c.site.Name {
			neighbours = x.ordinalsOf(c.site.Machines)
		}
		switch in := x.lookAt(a, c.ordinal, group, neighbours); {
		case len(in.broken) > 0:
			return behindBroken(a, group, in.broken)
		case len(in.silent) > 0:
			why = behind(waits.Turn, slices.Min(in.silent), group, "has the turn, and is silent")
		case len(in.busy) >= limits[group]:
			why = cmp.Or(why, behind(waits.Turn, slices.Min(slices.Collect(maps.Keys(in.busy))), group, "has the turn"))
		}
	}
	return why
}

func (r *rolloutRow) takesTurns() bool { return r.Plan.TakesTurns() && r.Kind.ChangesMachine() }

// behind returns the wait for another machine of a group.
func behind(code api.WaitCode, machine, group, what string) api.Wait {
	why := waits.Because(code, fmt.Sprintf("%s of %s %s", machine, group, what))
	why.Machine = machine
	return why
}

// behindBroken returns the wait for the first of a group's broken machines. broken says what has happened to each.
func behindBroken(a *activeRollout, group string, broken map[string]string) api.Wait {
	first := slices.Min(slices.Collect(maps.Keys(broken)))
	return behind(waits.Broken, first, group, broken[first]+"; to go on without it: redflag rollout resume "+a.row.ID)
}

// groupState has the other machines of a group that an agent waits for.
type groupState struct {
	broken map[string]string // with what has happened to each
	silent []string
	busy   map[string]bool
}

// lookAt returns the state of a group for an agent of a rollout. neighbours are further machines of a site.
//
// A machine that is changing counts in all rollouts, and one in its soak only for its own version. An agent that is
// down itself does not wait for others that are, and a rollback only for those that it is meant to repair.
func (x *index) lookAt(a *activeRollout, ordinal uint32, group string, neighbours []uint32) groupState {
	in := groupState{broken: map[string]string{}, busy: map[string]bool{}}
	artifact := a.row.Artifact
	repairs := x.repairs(a, ordinal)
	inGroup := func(groups []string) bool {
		return slices.ContainsFunc(groups, func(g string) bool {
			return g == group || (len(neighbours) > 0 && strings.HasPrefix(g, siteGroup))
		})
	}
	broken := func(other uint32, d downRow) {
		if !repairs && (a.row.Kind != api.KindRollback || d.Rollback || a.unfinished(other)) {
			in.broken[x.agents[other].id] = x.wordsFor(other, d)
		}
	}
	for _, other := range slices.Concat(x.down.inGroup(artifact, group), neighbours) {
		if d := x.down.rows[artifact][other]; inGroup(d.Groups) {
			broken(other, d)
		}
	}
	for _, r := range x.active {
		soaks := r.row.sameWork(&a.row) && r.row.closedAt().IsZero()
		for _, other := range slices.Concat(r.holders[group], neighbours) {
			switch held, id := r.turns[other], x.agents[other].id; {
			case other == ordinal || !inGroup(held.groups):
			case held.lost && held.changing: // also if it is down for another artifact
				broken(other, downRow{Lost: true})
			case held.lost || (!held.changing && !soaks):
			case held.silent:
				in.silent = append(in.silent, id)
			default:
				in.busy[id] = true
			}
		}
	}
	return in
}

func (x *index) ordinalsOf(ids []string) (all []uint32) {
	for _, id := range ids {
		if ordinal, ok := x.ordinals[id]; ok {
			all = append(all, ordinal)
		}
	}
	return all
}

func (r *rolloutRow) sameWork(o *rolloutRow) bool {
	return r.Kind == o.Kind && r.Artifact == o.Artifact && r.Version == o.Version
}

// takeTurn gives the agent of a command its turn, in row.
func (t *tx) takeTurn(c *command, row *executionRow, site string) {
	if len(row.Groups) == 0 && c.rollout.takesTurns() {
		row.Groups = slices.Sorted(maps.Keys(t.machine.index.limitsOf(&c.rollout, c.ordinal, site)))
	}
}

func (t *tx) freeTurn(a *activeRollout, ordinal uint32) {
	if c := t.commandAt(a, ordinal); c.row != nil {
		row := *c.row
		row.Groups = nil
		t.putEvidence(c, row)
	}
}
