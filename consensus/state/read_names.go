package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"redflag/api"
)

// maxUnknown is the number of names that Unknown reports.
const maxUnknown = 8

// Unknown says which names in a selector no agent has, and which known name is similar. Such a
// name may be a typo, or be meant for agents that enrol later.
func (m *Machine) Unknown(s api.Selector) (texts []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	x := m.index
	add := func(text, name string, known []string) {
		if similar := Similar(name, known); similar != "" {
			text += ": did you mean " + similar + "?"
		}
		if len(texts) < maxUnknown {
			texts = append(texts, text)
		}
	}
	for _, region := range s.Regions {
		if set := x.byRegion[region]; set == nil || set.IsEmpty() {
			add("no agent is in the region "+region, region, x.regions())
		}
	}
	for _, id := range s.Agents {
		if ordinal, ok := x.ordinals[id]; !ok || !x.all.Contains(ordinal) {
			add("there is no agent "+id, id, slices.Collect(maps.Keys(x.ordinals)))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(s.Labels)) {
		for value := range strings.SplitSeq(s.Labels[key], ",") {
			if set := x.byLabel[key+"="+value]; set == nil || set.IsEmpty() {
				add(fmt.Sprintf("no agent has the label %s=%s", key, value), key+"="+value, slices.Collect(maps.Keys(x.byLabel)))
			}
		}
	}
	return texts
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

// UnknownRegion returns a warning if a region has neither a node nor an agent other than the given
// one.
func (m *Machine) UnknownRegion(region, agentID string) []string {
	ofNodes, ofAgents := m.RegionNames()
	others := slices.ContainsFunc(m.AgentsIn(region, 2), func(id string) bool { return id != agentID })
	if region == "" || others || slices.Contains(ofNodes, region) {
		return nil
	}
	text := fmt.Sprintf("the region %s has no node and no other agent", region)
	known := slices.DeleteFunc(append(ofNodes, ofAgents...), func(name string) bool { return name == region })
	if similar := Similar(region, known); similar != "" {
		text += ": did you mean " + similar + "?"
	}
	return []string{text}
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

// Similar returns the known name that differs from name by one typing mistake, or "": a letter that
// is missing, too much or wrong, or two that are exchanged. Names that differ by a digit, such as
// kiosk-1 and kiosk-2, are not similar.
func Similar(name string, known []string) string {
	for _, k := range slices.Sorted(slices.Values(known)) {
		if k != name && mistyped(name, k) {
			return k
		}
	}
	return ""
}

func mistyped(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	i := 0
	for i < len(a) && a[i] == b[i] {
		i++
	}
	digit := func(s string) bool { return i < len(s) && s[i] >= '0' && s[i] <= '9' }
	switch {
	case len(b) == len(a) && i+1 < len(a) && a[i] == b[i+1] && a[i+1] == b[i] && a[i+2:] == b[i+2:]:
		return true
	case len(b)-len(a) > 1 || len(b) < 3:
		return false
	case len(b) > len(a):
		return a[i:] == b[i+1:] && !digit(b)
	default:
		return i < len(a) && a[i+1:] == b[i+1:] && !digit(a) && !digit(b)
	}
}
