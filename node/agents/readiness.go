package agents

import (
	"maps"
	"net/http"
	"slices"

	"redflag/api"
	"redflag/node/nodes"
)

// conditions counts machines by region and condition, such as ready.
type conditions map[string]map[string]int

func (c conditions) add(region, condition string, n int) {
	if c[region] == nil {
		c[region] = map[string]int{}
	}
	c[region][condition] += n
}

// SummarizeReadiness counts the machines that match a selector by their readiness.
func (ag *Agents) SummarizeReadiness(r *http.Request, selector api.Selector) (any, error) {
	ag.warnOfOffline(r.Context(), selector)
	all := ag.readinessHere(selector)
	for _, a := range nodes.Ask[conditions](r.Context(), ag.nodes, nodes.Request{Path: "/v1/mesh/readiness", Body: selector}) {
		for region, counts := range a.Value {
			for condition, c := range counts {
				all.add(region, condition, c)
			}
		}
	}
	out := []api.ReadinessCounts{}
	for _, region := range slices.Sorted(maps.Keys(all)) {
		out = append(out, api.ReadinessCounts{Region: region, Counts: all[region]})
	}
	return out, nil
}

// MeshReadiness returns the result of readinessHere to another node.
func (ag *Agents) MeshReadiness(_ *http.Request, selector api.Selector) (any, error) {
	return ag.readinessHere(selector), nil
}

func (ag *Agents) readinessHere(selector api.Selector) conditions {
	out := conditions{}
	ag.presence.EachOnline(selector, func(a *api.Agent, p *api.Presence) {
		for _, c := range p.Readiness.Conditions() {
			out.add(a.Region, c, 1)
		}
	})
	return out
}
