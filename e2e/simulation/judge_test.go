package simulation

import (
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/e2e/simtest"
)

// grace is how long after an operator's command a machine may still begin on an earlier answer of its node.
const grace = 90 * time.Second

// rejoin is how long the node of a ship may take to catch up once its link is back.
const rejoin = 5 * time.Minute

// judge compares the records of the machines with what the operator has typed and was told.
type judge struct {
	*operator
	machines []*machine
	commands []api.Command
	breaches []breach
}

// machine is the record of a machine.
type machine struct {
	*simtest.Record
	site    string
	changes []*change
}

// change is a change of a machine, with the order that has caused it.
type change struct {
	*simtest.Change
	on    *machine
	order *order // nil if there is none
}

// newJudge reads the records. The node must be running.
func (s *story) newJudge() *judge {
	s.watch()
	j := &judge{operator: &s.operator, commands: must(api.List[api.Command](s.T.Context(), s.Node.Operator, "/v1/commands", nil, 0))}
	for _, m := range s.Machines {
		record := &machine{Record: m.Record(), site: m.Site}
		for i := range record.Changes {
			c := &change{Change: &record.Changes[i], on: record}
			c.order = j.causeOf(c)
			record.changes = append(record.changes, c)
		}
		j.machines = append(j.machines, record)
	}
	return j
}

// causeOf returns the latest order for a change. It prefers one whose command the machine was running, then one whose
// command it held, and then one that has selected it. Of two commands that it holds, the first does the work.
func (j *judge) causeOf(c *change) (cause *order) {
	const selected, held, running = 1, 2, 3
	best := 0
	for _, o := range j.orders {
		if o.release != c.Release || (o.undoes != nil) != c.Rollback || o.at.After(c.Began) {
			continue
		}
		rank := 0
		if j.matches(o.to, c.on.Name, o.at) || j.matches(o.to, c.on.Name, c.Began) {
			rank = selected
		}
		for _, x := range j.commandsOf(o, c.on) {
			if x.LeasedAt.IsZero() || !(simtest.Spans{{From: x.LeasedAt, To: x.EndedAt}}).Has(c.Began) {
				continue
			}
			rank = max(rank, held)
			if x.State != api.StateCancelled && between([]time.Time{x.EndedAt}, c.Ended, c.Ended.Add(noticing)) {
				rank = running
			}
		}
		if rank > best || (rank == best && rank < held) {
			cause, best = o, rank
		}
	}
	return cause
}

// check returns the breaches of all rules so far, but for those that only the end can show.
func (j *judge) check() []breach {
	for _, m := range j.machines {
		for _, c := range m.changes {
			switch {
			case c.Resumed:
			case c.order == nil && c.Rollback && j.mayBeBroken(m, c.Release.Artifact, c.Began): // it repairs itself
			case c.order == nil:
				j.began(ruleOnce, c, "which nobody has ordered")
			default:
				for _, check := range checksOfAChange {
					check(j, c)
				}
			}
		}
		j.checkRollbacksCome(m)
		j.checkPromptness(m)
		j.checkRestarts(m)
	}
	for _, o := range j.orders {
		j.checkRepeats(o)
	}
	j.checkPauses()
	j.breaches = slices.Concat(j.breaches, j.uncoded, j.unasked)
	j.checkDataCaps()
	j.checkTotals()
	return j.breaches
}

// checksOfAChange each ask whether a change was allowed to begin.
var checksOfAChange = []func(*judge, *change){
	(*judge).checkWindows, (*judge).checkFreezes, (*judge).checkHolds, (*judge).checkGates, (*judge).checkStart, (*judge).checkOnce,
	(*judge).checkStop, (*judge).checkWave, (*judge).checkLateFailures, (*judge).checkSelector, (*judge).checkLateSoak,
	(*judge).checkTurn, (*judge).checkHalf, (*judge).checkBrokenNeighbour, (*judge).checkForecast, (*judge).checkReturn, (*judge).checkSelected,
	(*judge).checkBlocks, (*judge).checkStandIn, (*judge).checkCatchUp, (*judge).checkRelease, (*judge).checkExclusions,
}

func (j *judge) breach(r rule, format string, args ...any) {
	j.breaches = append(j.breaches, breach{r, fmt.Sprintf(format, args...)})
}

// began reports a change that should not have begun.
func (j *judge) began(r rule, c *change, format string, args ...any) {
	j.breach(r, "%s began %s %s", c.on.Name, describe(c.Change), fmt.Sprintf(format, args...))
}

// pollGap returns the longest time between two polls of a machine, also after polls that have failed.
func (j *judge) pollGap(m *machine, at time.Time) time.Duration {
	return j.pollIdle(m, at)*3/2 + 3*time.Minute
}

// pollIdle returns the longest interval of polls that a machine has been given.
func (j *judge) pollIdle(m *machine, at time.Time) time.Duration {
	gap := time.Minute
	for _, s := range j.settings {
		if s.key == api.SettingPollIdle && s.value != "" && s.at.Before(at) && s.layer.Covers(api.SettingsTarget{Agent: m.Name, Labels: j.labelsOf(m.Name, at)}) {
			gap = max(gap, must(api.ParseDuration(s.value)))
		}
	}
	return gap
}

// linked reports whether a machine had a way to its node throughout a period.
func (j *judge) linked(m *machine, from, to time.Time) bool {
	return !m.Cut.Touch(from, to) && !m.AtSea.Touch(from.Add(-rejoin), to) && !j.outages.Touch(from, to)
}

// online is linked for a machine that was also on.
func (j *judge) online(m *machine, from, to time.Time) bool {
	return j.linked(m, from, to) && !m.Off.Touch(from, to)
}

// heard reports whether a machine must know at a time what the node has known since an earlier one: it can ask
// then, or it has had time to poll in between.
func (j *judge) heard(m *machine, since, at time.Time) bool {
	gap := j.pollGap(m, at)
	if at.Sub(since) <= grace {
		return false
	}
	for from := since; from.Add(gap).Before(at); from = from.Add(gap) {
		if j.online(m, from, from.Add(gap)) && j.linked(m, from.Add(-gap), from) {
			return true
		}
	}
	return j.linked(m, at.Add(-gap), at)
}

// heardOfStop is heard for a stop, which a node passes on even while it is cut off.
func (j *judge) heardOfStop(m *machine, since, at time.Time) bool {
	if j.heard(m, since, at) {
		return true
	}
	if m.site != simtest.Ship {
		return false
	}
	from, to := since.Add(-rejoin), since.Add(grace)
	nodeKnows := at.After(to) && !m.AtSea.Touch(from, to) && !j.outages.Touch(from, to)
	return nodeKnows && !m.Cut.Touch(at.Add(-j.pollGap(m, at)), at)
}

// setUpBetween reports whether a machine was set up or wiped in a period.
func (m *machine) setUpBetween(from, to time.Time) bool { return between(m.Set, from, to) }

// before returns the machine's changes of an artifact that have begun before a time, and since it was last set up.
func (m *machine) before(artifact string, at time.Time) []*change {
	return slices.DeleteFunc(slices.Clone(m.changes), func(c *change) bool {
		return c.Release.Artifact != artifact || !c.Began.Before(at) || m.setUpBetween(c.Began, at)
	})
}

// latest returns the last change that before returns, or nil.
func (m *machine) latest(artifact string, at time.Time) *change {
	if all := m.before(artifact, at); len(all) > 0 {
		return all[len(all)-1]
	}
	return nil
}

// neighbours returns the other machines of a machine's site.
func (j *judge) neighbours(m *machine) []*machine {
	return slices.DeleteFunc(slices.Clone(j.machines), func(o *machine) bool { return o == m || o.site != m.site })
}

// commandsOf returns the commands of an order for a machine, with those of follow-ups and retries.
func (j *judge) commandsOf(o *order, m *machine) []api.Command {
	return slices.DeleteFunc(slices.Clone(j.commands), func(c api.Command) bool { return c.AgentID != m.Name || j.orderOf(c.RolloutID) != o })
}

// retried reports whether the operator has retried an order on a machine in a period.
func (j *judge) retried(o *order, m *machine, from, to time.Time) bool {
	return slices.ContainsFunc(j.commandsOf(o, m), func(c api.Command) bool {
		at, retry := o.retries[c.RolloutID]
		return retry && between([]time.Time{at}, from, to)
	})
}

// late reports whether a change cannot have come from the rollout itself, but only from a follow-up or a retry.
func (j *judge) late(c *change) bool {
	o := c.order
	return !j.matches(o.to, c.on.Name, o.at) || (!o.ended.IsZero() && c.Began.After(o.ended.Add(grace)) && j.linked(c.on, o.at, c.Began))
}

// blame returns the rule that a change breaks if it ignores a part of its plan.
func (j *judge) blame(c *change, usual rule) rule {
	switch {
	case !j.late(c):
		return usual
	case c.Rollback:
		return ruleRollback
	}
	return ruleFollowUps
}
