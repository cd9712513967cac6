// Package view narrows what a node knows to what the reader of a request may see: the agents of a scope, and the
// rollouts that touch them.
//
// It must never tell a reader that something outside of the scope exists: that is not found, like what does not exist.
package view

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/replica"
	"redflag/node/web"
)

// View is the fleet as the reader of one request sees it. For a reader without a scope it changes nothing, and costs
// nothing. It is not safe for concurrent use.
type View struct {
	replica *replica.Replica
	scope   *api.Selector

	// These are read when they are first needed.
	agents *roaring.Bitmap
	names  *Names
	handed map[string]state.Handover
}

// Of returns the view of a request. Outside of a request it is whole.
func Of(ctx context.Context, rp *replica.Replica) *View {
	return &View{replica: rp, scope: web.ScopeOf(ctx)}
}

// Whole reports whether the reader sees everything.
func (v *View) Whole() bool { return v.scope == nil }

// All returns a selector for all agents of the reader.
func (v *View) All() api.Selector {
	if v.Whole() {
		return api.Selector{All: true}
	}
	return *v.scope
}

// Agents returns the reader's agents, including revoked ones, or nil for all. The caller must not change the set.
func (v *View) Agents() *roaring.Bitmap {
	if v.agents == nil && !v.Whole() {
		v.agents = v.replica.State().MatchingWithRevoked(*v.scope)
	}
	return v.agents
}

// Has reports whether the reader sees all of some agents.
func (v *View) Has(ids ...string) bool {
	return v.Whole() || !slices.ContainsFunc(ids, func(id string) bool {
		a, _, ok := v.replica.State().Member(id)
		return !ok || !v.scope.Matches(&a)
	})
}

// Agent returns one of the reader's agents, or an error with CodeNotFound.
func (v *View) Agent(id string) (api.Agent, error) {
	a, ok := v.replica.State().Agent(id)
	if !ok || !v.Has(id) {
		return api.Agent{}, api.Errorf(api.CodeNotFound, "there is no agent %q", id).WithHint("list the agents: redflag agents")
	}
	return a, nil
}

// Names are those that a reader's agents have.
type Names struct {
	Agents  []string
	Regions map[string]bool
	Labels  map[string]map[string]bool // the values of each key
}

// Names returns the names that the reader's agents have. The view must not be whole.
func (v *View) Names() *Names {
	if v.names != nil {
		return v.names
	}
	v.names = &Names{Regions: map[string]bool{}, Labels: map[string]map[string]bool{}}
	for _, a := range v.replica.State().AgentsOf(v.Agents()) {
		v.names.Agents, v.names.Regions[a.Region] = append(v.names.Agents, a.ID), true
		for key, value := range a.Labels {
			if v.names.Labels[key] == nil {
				v.names.Labels[key] = map[string]bool{}
			}
			v.names.Labels[key][value] = true
		}
	}
	return v.names
}

// Any reports whether one of the reader's agents fits. It is true for a whole view.
func (v *View) Any(fits func(*api.Agent) bool) bool {
	if v.Whole() {
		return true
	}
	for _, a := range v.replica.State().AgentsOf(v.Agents()) {
		if fits(a) {
			return true
		}
	}
	return false
}

// Inside reports whether a selector is only about the reader's agents.
func (v *View) Inside(s api.Selector) bool {
	return v.Whole() || v.replica.State().IsInScope(s, v.scope)
}

// Selector returns a selector for those of the selected agents that are the reader's, without names that only others have.
func (v *View) Selector(s api.Selector) api.Selector {
	if v.Inside(s) {
		return s
	}
	own := v.Names()
	out := api.Selector{
		Regions: slices.DeleteFunc(slices.Clone(s.Regions), func(region string) bool { return !own.Regions[region] }),
		Agents:  slices.DeleteFunc(slices.Clone(s.Agents), func(id string) bool { return !v.Has(id) }),
		Labels:  map[string]string{},
	}
	maps.Copy(out.Labels, v.scope.Labels)
	for key, alternatives := range s.Labels {
		if values := slices.DeleteFunc(strings.Split(alternatives, ","), func(value string) bool { return !own.Labels[key][value] }); len(values) > 0 {
			out.Labels[key] = strings.Join(values, ",")
		}
	}
	out, _ = out.Within(v.scope) // all its names are those of agents in the scope
	return out
}
