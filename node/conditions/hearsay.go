package conditions

import (
	"context"
	"sync"
	"time"

	"redflag/api"
	"redflag/node/presence"
)

const (
	// askTimeout keeps a node that does not answer from holding up every view.
	askTimeout = 2 * time.Second
	// slowPause is the least time until the nodes are asked again after that.
	slowPause = time.Minute
)

// hearsay keeps something about agents that only the nodes which they poll can say.
type hearsay[T any] struct {
	asked   time.Time
	pause   time.Duration
	byAgent map[string]T
}

// onDemand returns a function that asks the nodes at its first call, unless their last answer is younger than life.
func (h *hearsay[T]) onDemand(ctx context.Context, life time.Duration, ask func(context.Context) map[string]T) func() map[string]T {
	return sync.OnceValue(func() map[string]T {
		if age := time.Now().Round(0).Sub(h.asked); age >= 0 && age < max(life, h.pause) {
			return h.byAgent
		}
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		h.byAgent = ask(ctx)
		h.asked = time.Now()
		h.pause = 0
		if ctx.Err() != nil {
			h.pause = slowPause
		}
		return h.byAgent
	})
}

func (c *Conditions) askPermissions(ctx context.Context) map[string]bool {
	lacking := map[string]bool{}
	for _, id := range c.Presence.MayNotPatch(ctx, api.Selector{All: true}) {
		lacking[id] = true
	}
	return lacking
}

func (c *Conditions) askLastPolls(ctx context.Context, agents []string) map[string]time.Time {
	last := map[string]time.Time{}
	for id, p := range c.Presence.Everywhere(ctx, presence.Query{Agents: agents}) {
		last[id] = p.LastPoll
	}
	return last
}
