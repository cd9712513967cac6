package compliance

import (
	"context"
	"time"

	"redflag/api"
)

// countPause, times the number of machines, is how long their counts are reused.
const countPause = 10 * time.Millisecond

// Count is the number of machines with a status and a cause.
type Count struct {
	Status   string
	Cause    api.CaveatCause
	Machines int
}

// Counts counts the machines as the history has them, for metrics. It returns nil if this node cannot know.
func (c *Compliance) Counts(ctx context.Context) []Count {
	c.counting.Lock()
	defer c.counting.Unlock()
	now := time.Now()
	if now.Before(c.countedUntil) {
		return c.counts
	}
	h, err := c.load(ctx, now)
	if err != nil || !c.Current() {
		return nil
	}
	limit := c.limitDays()
	exceptions, found, all := c.Replica.State().Exceptions(), map[Count]int{{Status: string(compliant)}: 0}, 0
	for a := range c.Replica.AgentsAfter("") {
		m := h.machine(a, exceptions)
		if s, _, _ := m.at(now.Unix(), limit); s != absent {
			found[Count{Status: string(s), Cause: m.caveat(now.Unix()).Cause}]++
			all++
		}
	}
	c.counts, c.countedUntil = nil, now.Add(time.Duration(all)*countPause)
	for count, n := range found {
		count.Machines = n
		c.counts = append(c.counts, count)
	}
	return c.counts
}
