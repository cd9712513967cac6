package agents

import (
	"maps"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/wire/waits"
	"redflag/node/nodes"
)

// readinessCounts counts machines by region, and by a word of api.Conditions.
type readinessCounts map[string]map[string]int

func (c readinessCounts) add(region, condition string, n int) {
	if c[region] == nil {
		c[region] = map[string]int{}
	}
	c[region][condition] += n
}

// SummarizeReadiness counts the machines that match a selector by their readiness.
func (ag *Agents) SummarizeReadiness(r *http.Request, selector api.Selector) (any, error) {
	ag.warnOfOffline(r.Context(), selector)
	all := ag.readinessHere(selector)
	for _, a := range nodes.Ask[readinessCounts](r.Context(), ag.nodes, nodes.Request{Path: "/v1/mesh/readiness", Body: selector}) {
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

func (ag *Agents) readinessHere(selector api.Selector) readinessCounts {
	out := readinessCounts{}
	isShut := ag.windowShut(selector)
	ag.presence.EachOnline(selector, func(a *api.Agent, p *api.Presence) {
		r := p.Readiness
		if r != nil && isShut(a, p) {
			shut := *r
			shut.WindowOpen, r = new(false), &shut
		}
		for _, c := range r.Conditions() {
			out.add(a.Region, c, 1)
		}
	})
	return out
}

// windowShut returns a function that reports whether the settings of a selected agent keep installs from it now.
func (ag *Agents) windowShut(selector api.Selector) func(*api.Agent, *api.Presence) bool {
	st, now := ag.replica.State(), time.Now()
	type key struct {
		settings *api.Settings
		zone     string
	}
	settings, known := map[string]*api.Settings{}, map[key]bool{}
	for _, group := range st.GroupByMaintenance(st.Selected(selector)) {
		for _, a := range st.AgentsOf(group.Agents) {
			settings[a.ID] = &group.Settings
		}
	}
	return func(a *api.Agent, p *api.Presence) bool {
		k := key{settings[a.ID], p.Machine.Zone}
		if _, ok := known[k]; !ok && k.settings != nil {
			known[k] = !waits.NewCalendar(api.KindInstall, false, nil, *k.settings, api.Machine{Zone: k.zone}).Open(now)
		}
		return known[k]
	}
}
