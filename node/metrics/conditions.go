package metrics

import (
	"context"

	"redflag/api"
)

var descConditions = desc("machines", "Machines by their condition, such as up_to_date or needs_restart. The same on every node.", "condition")

func (c stateCollector) collectConditions(g gauges) {
	counts := map[api.ConditionCode]int{}
	for _, group := range c.Conditions.Counts(context.Background()) {
		counts[group.Code] = group.Agents
	}
	for _, code := range api.ConditionCodes {
		g.set(descConditions, float64(counts[code]), string(code))
	}
}
