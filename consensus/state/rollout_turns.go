package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// A plan can set a concurrency limit: how many machines of a group may change at a time. A group is a site, or the
// machines with the same value of a label. Before it begins, an agent takes a turn in each of its groups, and holds
// it until it has succeeded and soaked. A machine that fails or is lost meanwhile stops its groups, so that a shop's
// second till stays up when the first has broken. See rollout_broken.go.
//
// The built-in limits are milder; see rollout_turns_short.go.

// maxSite is the largest length of a site's name, in bytes.
const maxSite = 128

// Site is the site of an agent, as its node knows it.
type Site struct {
	// Name is empty while the node has not put the agent into a site.
	Name string
	// Machines lists the agents of a site that has no label. Such a site is named after its network address, so rows
	// that were stored earlier may use another name for it.
	Machines []string
	// Size is the number of the site's machines, or 0 if that is not known.
	Size int
	// Voter means that the agent's machine runs a voting node, and that other machines run others. Absent then names a
	// voting node on another machine that is not up, if there is one.
	Voter  bool
	Absent string
}

// level returns the log level that an entry with the site's facts needs.
func (s *Site) level() int {
	if s.Size > 0 || s.Voter {
		return Level
	}
	return Floor
}

const siteGroup = "site "

// turn is an agent's slot under a concurrency limit, with the groups that it occupies.
type turn struct {
	groups []string
	// changing means that the agent has its command. silent means that it has stopped polling.
	changing, silent bool
	soaking, lost    bool
	// settling means that the machine has changed, and its short turn has not ended.
	settling bool
}

// updateTurn records whether an agent holds a slot (a turn) under the rollout's concurrency limits. x is the current
// row of the agent's command.
func (a *activeRollout) updateTurn(ordinal uint32, x *executionRow) {
	a.holders.remove(ordinal, a.turns[ordinal].groups)
	a.shortHolders.remove(ordinal, a.turns[ordinal].groups)
	delete(a.turns, ordinal)
	held := turn{groups: x.Groups, changing: x.State == api.StateLeased || x.State == api.StateRunning, silent: x.Evidence.isSilent()}
	held.soaking = x.Evidence.isSoaking()
	held.settling = held.soaking && !x.Evidence.TurnUntil.IsZero()
	held.lost = x.Evidence.Concern == api.ConcernLost
	held.silent = held.silent && (held.changing || held.soaking)
	if len(x.Groups) == 0 || (!held.changing && !held.soaking) {
		return
	}
	a.turns[ordinal] = held
	a.holders.add(ordinal, held.groups)
	if held.holdsShortTurn() {
		a.shortHolders.add(ordinal, held.groups)
	}
}

// groupSets has a set of agents for each group that has any.
type groupSets map[string]*roaring.Bitmap

func (s groupSets) add(ordinal uint32, groups []string) {
	for _, group := range groups {
		if s[group] == nil {
			s[group] = roaring.New()
		}
		s[group].Add(ordinal)
	}
}

func (s groupSets) remove(ordinal uint32, groups []string) {
	for _, group := range groups {
		if set := s[group]; set != nil && set.CheckedRemove(ordinal) && set.IsEmpty() {
			delete(s, group)
		}
	}
}

// of returns a copy of a group's set.
func (s groupSets) of(group string) *roaring.Bitmap {
	if s[group] == nil {
		return roaring.New()
	}
	return s[group].Clone()
}

// concurrencyLimitsOf returns the groups that an agent belongs to in a rollout, each with the number of machines that
// may change at a time. A group is a site, or the machines with the same value of a label. An agent with the label
// "site" always belongs to that site too, whatever the agent reports about its network.
func (x *index) concurrencyLimitsOf(r *rolloutRow, ordinal uint32, site *Site) map[string]int {
	limits := map[string]int{}
	plan := &r.Plan
	labels := x.rows[ordinal].Agent.Labels
	for key, n := range plan.PerLabel {
		if value, ok := labels[key]; ok {
			limits[key+" "+value] = n
		}
	}
	if plan.PerSite > 0 {
		limits[siteGroup+truncate(site.Name, maxSite)] = plan.PerSite
		if label, ok := labels["site"]; ok {
			limits[siteGroup+label] = plan.PerSite
		}
	}
	x.addBuiltInLimits(limits, r, ordinal, site)
	return limits
}

// waitForTurn returns a reason to wait if a concurrency limit, or a broken machine in the same group, keeps a machine
// from beginning now.
func (x *index) waitForTurn(c candidate) (why api.Wait) {
	a := c.rollout
	switch {
	case c.site == nil || !a.row.hasConcurrencyLimit() || a.turns[c.ordinal].changing:
		return why
	case a.row.awaitsSite(c.site):
		return waits.Because(waits.Turn, "its site is not known yet")
	}
	limits := x.concurrencyLimitsOf(&a.row, c.ordinal, c.site)
	for _, group := range slices.Sorted(maps.Keys(limits)) {
		var neighbours []uint32
		if group == siteGroup+c.site.Name {
			neighbours = x.ordinalsOf(c.site.Machines)
		}
		if a.row.hasShortTurns(group) {
			short := x.waitForShortTurn(c, group, neighbours, limits[group])
			if short.Code == waits.Broken {
				return short
			}
			why = cmp.Or(why, short)
			continue
		}
		switch in := x.inspectGroup(a, c.ordinal, group, neighbours); {
		case len(in.broken) > 0:
			return waitBehindBroken(a, group, in.broken)
		case len(in.silent) > 0:
			why = waitBehindMachine(waits.Turn, slices.Min(in.silent), group, "has the turn, and is silent")
		case len(in.busy) >= limits[group]:
			why = cmp.Or(why, waitBehindMachine(waits.Turn, slices.Min(slices.Collect(maps.Keys(in.busy))), group, "has the turn"))
		}
	}
	return why
}

func (r *rolloutRow) hasConcurrencyLimit() bool {
	return (r.Plan.TakesTurns() || r.Plan.Completed) && r.Kind.ChangesMachine()
}

// awaitsSite reports whether a rollout limits sites, and the node has not put an agent into one yet.
func (r *rolloutRow) awaitsSite(site *Site) bool {
	return site.Name == "" && (r.Plan.PerSite > 0 || r.Plan.HalfSite)
}

// waitBehindMachine returns a reason to wait that names another machine of the same group, and what it is doing.
func waitBehindMachine(code api.WaitCode, machine, group, what string) api.Wait {
	why := waits.Because(code, fmt.Sprintf("%s of %s %s", machine, group, what))
	why.Machine = machine
	return why
}

// waitBehindBroken returns a reason to wait that names the first broken machine of a group. broken maps machines to
// what has happened to them.
func waitBehindBroken(a *activeRollout, group string, broken map[string]string) api.Wait {
	first := slices.Min(slices.Collect(maps.Keys(broken)))
	return waitBehindMachine(waits.Broken, first, group, broken[first]+"; to go on without it: redflag rollout resume "+a.row.ID)
}

// groupState has the other machines of a group that an agent waits for.
type groupState struct {
	broken map[string]string // with what has happened to each
	silent []string
	busy   map[string]bool
}

// inspectGroup returns the machines of a group (a site or a label value) that an agent may have to wait for: those that
// are broken, have stopped polling, or are busy with a change. neighbours lists further machines of the same site.
//
// A machine that is being changed is busy for all rollouts. A machine that is being observed after a change (soaking)
// is busy only for rollouts of the same version. An agent that is itself broken does not wait for other broken
// machines.
func (x *index) inspectGroup(a *activeRollout, ordinal uint32, group string, neighbours []uint32) groupState {
	in := groupState{broken: map[string]string{}, busy: map[string]bool{}}
	artifact := a.row.Artifact
	repairs := x.needsRepair(a, ordinal)
	inGroup := func(groups []string) bool { return includesGroup(groups, group, neighbours) }
	broken := func(other uint32, d brokenRow) {
		if !repairs && a.waitsForBroken(other, d) {
			in.broken[x.agents[other].id] = x.describeBroken(other, d)
		}
	}
	for _, other := range slices.Concat(x.down.inGroup(artifact, group), neighbours) {
		if d := x.down.rows[artifact][other]; inGroup(d.Groups) {
			broken(other, d)
		}
	}
	for _, r := range x.active {
		soaks := r.row.hasSameKindAndVersion(&a.row) && r.row.closedAt().IsZero()
		for _, other := range slices.Concat(r.holders.of(group).ToArray(), neighbours) {
			switch held, id := r.turns[other], x.agents[other].id; {
			case other == ordinal || !inGroup(held.groups):
			case held.lost && held.changing:
				// A machine that stopped responding during a change counts as broken, even if the change was for
				// another artifact.
				broken(other, brokenRow{Lost: true})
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

// includesGroup reports whether the groups of a machine include one. If the machine may be among neighbours, any site
// counts, because its name may have changed.
func includesGroup(groups []string, group string, neighbours []uint32) bool {
	return slices.ContainsFunc(groups, func(g string) bool {
		return g == group || (len(neighbours) > 0 && strings.HasPrefix(g, siteGroup))
	})
}

// waitsForBroken reports whether a broken machine holds up the rollout. A rollback waits for it only if the rollback is
// meant to repair that machine, or if a rollback broke it.
func (a *activeRollout) waitsForBroken(ordinal uint32, d brokenRow) bool {
	return a.row.Kind != api.KindRollback || d.Rollback || a.hasUnfinishedCommand(ordinal)
}

func (x *index) ordinalsOf(ids []string) (all []uint32) {
	for _, id := range ids {
		if ordinal, ok := x.ordinals[id]; ok {
			all = append(all, ordinal)
		}
	}
	return all
}

func (r *rolloutRow) hasSameKindAndVersion(o *rolloutRow) bool {
	return r.Kind == o.Kind && r.Artifact == o.Artifact && r.Version == o.Version
}

// takeTurn records in row that an agent occupies a slot under the rollout's concurrency limit, in its site and in each
// of its label groups. It does nothing if the rollout has no such limit.
func (t *tx) takeTurn(c *command, row *executionRow, site *Site) {
	if len(row.Groups) == 0 && c.rollout.hasConcurrencyLimit() {
		row.Groups = slices.Sorted(maps.Keys(t.machine.index.concurrencyLimitsOf(&c.rollout, c.ordinal, site)))
	}
}

func (t *tx) freeTurn(a *activeRollout, ordinal uint32) {
	if c := t.commandAt(a, ordinal); c.row != nil {
		row := *c.row
		row.Groups = nil
		t.putEvidence(c, row)
	}
}
