package replica

import (
	"context"
	"slices"

	"redflag/api"
	"redflag/internal/base/text"
	"redflag/node/web"
)

// unknownWords holds the start of the warning for each kind of name.
var unknownWords = map[string]string{"region": "no agent is in the region ", "agent": "there is no agent ", "label": "no agent has the label "}

// Unknown returns a warning for each name in a selector that no agent has. Such a name may be a
// typo, or be meant for agents that enrol later. A reader with a scope gets none: they say which names others have.
func (rp *Replica) Unknown(ctx context.Context, s api.Selector) (warnings []string) {
	if web.ScopeOf(ctx) != nil {
		return nil
	}
	for _, u := range rp.State().UnknownNames(s) {
		warnings = append(warnings, unknownWords[u.Term]+u.Name+suggestion(u.Name, u.Known))
	}
	return warnings
}

// UnknownRegion returns a warning if a region has neither a node nor an agent other than the given
// one.
func (rp *Replica) UnknownRegion(region, agentID string) []string {
	ofNodes, ofAgents := rp.State().RegionNames()
	others := slices.ContainsFunc(rp.State().AgentsIn(region, 2), func(id string) bool { return id != agentID })
	if region == "" || others || slices.Contains(ofNodes, region) {
		return nil
	}
	return []string{"the region " + region + " has no node and no other agent" + suggestion(region, append(ofNodes, ofAgents...))}
}

func suggestion(name string, known []string) string {
	if similar := text.Similar(name, known); similar != "" {
		return ": did you mean " + similar + "?"
	}
	return ""
}
