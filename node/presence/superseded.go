package presence

import (
	"context"
	"slices"

	"redflag/api"
)

// maxQueried is the number of agents whose polls one request asks for.
const maxQueried = 500

// Superseded returns the polls that EachOnline still counts at some node, although their agents have since polled another.
func (g *Registry) Superseded(ctx context.Context, selector api.Selector) (old []*api.Presence) {
	idle := g.pollIdle()
	for ids := range slices.Chunk(duplicates(g.OnlineIDs(ctx)), maxQueried) {
		q := Query{Agents: ids}
		byNode := append(g.ask(ctx, q), g.find(q))
		for _, id := range ids {
			a, ok := g.replica.State().Agent(id)
			if !ok || !selector.Matches(&a) {
				continue
			}
			for _, p := range earlierPolls(byNode, id) {
				if isOnline(p, idle(&a)) {
					old = append(old, p)
				}
			}
		}
	}
	return old
}

// duplicates returns the IDs that occur more than once.
func duplicates(ids []string) (out []string) {
	seen := make(map[string]int, len(ids))
	for _, id := range ids {
		seen[id]++
		if seen[id] == 2 {
			out = append(out, id)
		}
	}
	return out
}

// earlierPolls returns all polls of an agent but the latest.
func earlierPolls(byNode []map[string]*api.Presence, id string) (polls []*api.Presence) {
	for _, there := range byNode {
		if p := there[id]; p != nil {
			polls = append(polls, p)
		}
	}
	slices.SortFunc(polls, func(a, b *api.Presence) int { return a.LastPoll.Compare(b.LastPoll) })
	return polls[:max(0, len(polls)-1)]
}
