package state

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"redflag/api"
)

// maxUnknown is the maximum number of names that UnknownNames returns.
const maxUnknown = 8

// UnknownName is a name in a selector that no agent has.
type UnknownName struct {
	Term  string   // "region", "agent" or "label"
	Name  string   // KEY=VALUE for a label
	Known []string // the names of this kind that agents have
}

// UnknownNames returns the regions, agent IDs and labels in a selector that no enrolled agent has.
func (m *Machine) UnknownNames(s api.Selector) (names []UnknownName) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	x := m.index
	add := func(term, name string, known iter.Seq[string]) {
		if len(names) < maxUnknown {
			names = append(names, UnknownName{term, name, slices.Collect(known)})
		}
	}
	for _, region := range s.Regions {
		if set := x.byRegion[region]; set == nil || set.IsEmpty() {
			add("region", region, slices.Values(x.regions()))
		}
	}
	for _, id := range s.Agents {
		if ordinal, ok := x.ordinals[id]; !ok || !x.all.Contains(ordinal) {
			add("agent", id, maps.Keys(x.ordinals))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(s.Labels)) {
		for value := range strings.SplitSeq(s.Labels[key], ",") {
			if set := x.byLabel[key+"="+value]; set == nil || set.IsEmpty() {
				add("label", key+"="+value, maps.Keys(x.byLabel))
			}
		}
	}
	return names
}

// regions returns the regions that have agents.
func (x *index) regions() (names []string) {
	for name, agents := range x.byRegion {
		if !agents.IsEmpty() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// RegionNames returns the regions that have nodes, and those that have agents.
func (m *Machine) RegionNames() (ofNodes, ofAgents []string) {
	for _, n := range m.Nodes() {
		if !slices.Contains(ofNodes, n.Region) {
			ofNodes = append(ofNodes, n.Region)
		}
	}
	slices.Sort(ofNodes)
	m.mu.RLock()
	defer m.mu.RUnlock()
	return ofNodes, m.index.regions()
}

// AgentsIn returns the IDs of up to limit agents of a region.
func (m *Machine) AgentsIn(region string, limit int) (ids []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	agents := m.index.byRegion[region]
	if agents == nil {
		return nil
	}
	for it := agents.Iterator(); it.HasNext() && len(ids) < limit; {
		ids = append(ids, m.index.agents[it.Next()].id)
	}
	return ids
}
