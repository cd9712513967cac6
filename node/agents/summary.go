package agents

import (
	"maps"
	"net/http"
	"slices"

	"redflag/api"
	"redflag/node/presence"
)

// SummarizeAgents returns the number of agents that match a selector, by region.
func (ag *Agents) SummarizeAgents(r *http.Request, selector api.Selector) (any, error) {
	s := summary(ag.replica.CountAgents(selector), ag.presence.CountEverywhere(r.Context(), selector))
	s.Conditions = ag.Conditions.Groups(r.Context(), selector)
	return s, nil
}

// summary combines the enrolled agents with the online ones. An agent that has just changed its
// node may be online at two nodes: therefore the number of enrolled agents limits that of online
// ones.
func summary(counts map[string]int, all presence.Counts) api.AgentSummary {
	s := api.AgentSummary{Regions: []api.AgentCounts{}}
	for _, region := range slices.Sorted(maps.Keys(counts)) {
		online := 0
		for _, c := range all[region] {
			online += c
		}
		c := api.AgentCounts{Region: region, Agents: counts[region], Online: min(online, counts[region]), Activities: all[region]}
		s.Agents, s.Online, s.Regions = s.Agents+c.Agents, s.Online+c.Online, append(s.Regions, c)
	}
	return s
}
