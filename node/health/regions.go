package health

import (
	"fmt"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/base/text"
)

// checkRegions warns about regions that have machines and no living node. The setting that turns this check off
// exempts a single region if it is set for that region.
func checkRegions(mon *Monitor, v *healthView) Finding {
	st := mon.replica.State()
	ofNodes, ofAgents := st.RegionNames()
	var problems []Finding
	var exempt []string
	for _, region := range ofAgents {
		if slices.ContainsFunc(v.nodes, func(n api.Node) bool { return n.Region == region && n.Alive }) {
			continue
		}
		switch {
		case !st.SettingsFor(api.SettingsTarget{Region: region}).Bool(api.HealthSwitch("regions")):
			exempt = append(exempt, region)
		case !slices.Contains(ofNodes, region):
			problems = append(problems, mon.withoutNode(v, region, text.Similar(region, ofNodes)))
		case v.raft.LeaderID != "": // otherwise this node may be the one that is cut off, which the check raft says
			problems = append(problems, mon.withSilentNodes(v, region))
		}
	}
	fine := fmt.Sprintf("agents are in %d regions", len(ofAgents))
	if len(exempt) > 0 {
		fine += "; accepted without a living node: " + text.Some(exempt, len(exempt), maxNamed)
	}
	return summarizeFor("redflag regions", problems, fine)
}

// withoutNode is the finding for a region of which no node is a member. similar is the region that may have been meant, or "".
func (mon *Monitor) withoutNode(v *healthView, region, similar string) Finding {
	agent := strings.Join(mon.replica.State().AgentsIn(region, 1), "")
	detail := fmt.Sprintf("agents such as %s are in the region %s, which has no node (%s)", agent, region, mon.standIn(v, region))
	accept := fmt.Sprintf("if the region needs no node: redflag settings set --region %s %s=false", region, api.HealthSwitch("regions"))
	if similar != "" {
		return Warn(detail+": a typo of "+similar+"?", fmt.Sprintf("redflag agents move %s %s; %s", agent, similar, accept))
	}
	return Warn(detail, fmt.Sprintf("add a node with --region %s, or move the machines with redflag agents move; %s", region, accept))
}

// withSilentNodes is the finding for a region whose nodes are all silent.
func (mon *Monitor) withSilentNodes(v *healthView, region string) Finding {
	var silent []string
	for _, n := range v.nodes {
		if n.Region == region {
			silent = append(silent, n.ID)
		}
	}
	return Warn(fmt.Sprintf("the region %s has machines, but none of its nodes is alive (%s)", region, mon.standIn(v, region)),
		fmt.Sprintf("start %s again, or add a node with --region %s", strings.Join(silent, " or "), region))
}

// standIn says which node serves a region without living nodes.
func (mon *Monitor) standIn(v *healthView, region string) string {
	id := mon.nodes.ActingCoordinator(region, mon.nodes.Members())
	if !slices.ContainsFunc(v.nodes, func(n api.Node) bool { return n.ID == id && n.Alive }) {
		return "no node stands in yet"
	}
	return id + " stands in"
}
