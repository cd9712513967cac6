package metrics

import (
	"context"
	"time"

	"redflag/api"
)

var descConditions = desc("machines", "Machines by their condition, such as up_to_date or needs_restart. The same on every node.", "condition")

// conditionsTimeout keeps a node that does not answer from failing a scrape.
const conditionsTimeout = 3 * time.Second

func (c stateCollector) collectConditions(g gauges) {
	ctx, cancel := context.WithTimeout(context.Background(), conditionsTimeout)
	defer cancel()
	counts := map[api.ConditionCode]int{}
	for _, group := range c.Conditions.Counts(ctx) {
		counts[group.Code] = group.Agents
	}
	for _, code := range api.ConditionCodes {
		g.set(descConditions, float64(counts[code]), string(code))
	}
}
