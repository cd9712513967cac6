package conditions

import (
	"context"
	"slices"
	"time"

	"redflag/api"
)

// maxExamples is the number of machines that a group names.
const maxExamples = 20

// Groups returns the selected machines by their conditions, the most urgent first. It leaves out empty groups.
func (c *Conditions) Groups(ctx context.Context, selector api.Selector) []api.ConditionGroup {
	return c.groups(ctx, selector, answerLife)
}

// Counts is Groups for the metrics of the whole fleet.
func (c *Conditions) Counts(ctx context.Context) []api.ConditionGroup {
	return c.groups(ctx, api.Selector{All: true}, routineLife)
}

func (c *Conditions) groups(ctx context.Context, selector api.Selector, hearsayLife time.Duration) []api.ConditionGroup {
	of := c.lookup(ctx, hearsayLife)
	byCode := map[api.ConditionCode]*group{}
	for a := range c.Replica.AgentsAfter("") {
		if !selector.Matches(a) {
			continue
		}
		v := of(a)
		if byCode[v.Code] == nil {
			byCode[v.Code] = &group{}
		}
		byCode[v.Code].add(a.ID, v)
	}
	all := []api.ConditionGroup{}
	for _, code := range api.ConditionCodes {
		if g := byCode[code]; g != nil {
			all = append(all, g.public(code))
		}
	}
	return all
}

// group collects the machines with one condition.
type group struct {
	withEvent, withoutEvent sample
}

// sample counts machines, and keeps the first.
type sample struct {
	count int
	first []api.AgentCondition
}

func (g *group) add(agent string, v verdict) {
	s := &g.withoutEvent
	if v.hasEvent {
		s = &g.withEvent
	}
	s.count++
	if len(s.first) < maxExamples {
		s.first = append(s.first, api.AgentCondition{Agent: agent, Condition: v.Condition})
	}
}

func (g *group) public(code api.ConditionCode) api.ConditionGroup {
	examples := slices.Concat(g.withoutEvent.first, g.withEvent.first)
	return api.ConditionGroup{
		Code: code, Agents: g.withEvent.count + g.withoutEvent.count, WithoutEvent: g.withoutEvent.count,
		Examples: examples[:min(len(examples), maxExamples)],
	}
}
