package state

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"redflag/api"
)

const siteLabel = "site"

// checkReservedLabels refuses a change of an agent's labels or region that would put the agent into a group outside
// of the operator's scope. The agent would then get that group's site, settings or software. before is empty for a
// new agent.
func (b scopeChecker) checkReservedLabels(before, after *api.Agent) *api.Error {
	var reserved []string
	site := after.Labels[siteLabel]
	newSite := site != "" && site != before.Labels[siteLabel]
	if newSite && b.scope.Labels[siteLabel] == "" && b.joinsForeignSite(after) {
		reserved = append(reserved, siteLabel+"="+site)
	}
	own := b.index.selectAgents(*b.scope)
	for _, s := range b.targetingSelectors(after) {
		joins := len(s.Agents) == 0 && s.Matches(after) && !s.Matches(before)
		if !joins || b.scope.Contains(s) {
			continue
		}
		chosen, words := b.termsNotFixedByScope(s, after, own.IsEmpty())
		if len(words) > 0 && !b.index.selectAgents(chosen).Intersects(own) {
			reserved = append(reserved, strings.Join(words, " with "))
		}
	}
	if len(reserved) == 0 {
		return nil
	}
	return errBeyondScope("%s is reserved outside of your scope", slices.Min(reserved)).
		WithHint("choose another value, or ask an admin without a scope to give it to your first machine")
}

// targetingSelectors returns the selectors through which an agent may get settings or commands, in no fixed order.
// The selectors come from the agent's settings layers (settings for a group of machines), from versions that are
// assigned to machines, and from dynamic rollouts, which take in new machines.
func (b scopeChecker) targetingSelectors(a *api.Agent) (all []api.Selector) {
	for _, l := range b.index.settings.layersFor(a.Target()) {
		if len(l.row.Values) > 0 {
			all = append(all, agentsOfLayer(l.layer))
		}
	}
	for _, assigned := range b.index.assignments {
		if !assigned.row.Withdrawn {
			all = append(all, assigned.row.Selector)
		}
	}
	for _, r := range b.index.active {
		if r.row.Plan.Dynamic {
			all = append(all, r.row.Selector)
		}
	}
	return all
}

// termsNotFixedByScope returns, as chosen, the labels and regions of the selector s on which the operator's scope says
// nothing. words describes the agent's values for these terms. The architecture and ring=canary are skipped, because
// every operator may use them. If the agent is the first machine of the scope, the region is skipped too, because
// every machine needs a region.
func (b scopeChecker) termsNotFixedByScope(s api.Selector, a *api.Agent, first bool) (chosen api.Selector, words []string) {
	chosen.Labels = map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(s.Labels)) {
		forEverybody := key == api.LabelArch || (key == "ring" && a.Labels[key] == "canary")
		if !forEverybody && b.scope.Labels[key] == "" {
			chosen.Labels[key] = s.Labels[key]
			words = append(words, key+"="+a.Labels[key])
		}
	}
	if len(s.Regions) > 0 && len(b.scope.Regions) == 0 && !first {
		chosen.Regions = s.Regions
		words = append(words, "the region "+a.Region)
	}
	return chosen, words
}

// joinsForeignSite reports whether an agent's site label names a site that belongs to machines outside of the scope.
// If the scope already has machines in that site, the result is true only if the site is shared with other machines
// and the agent would bring site-wide settings into the site.
func (b scopeChecker) joinsForeignSite(a *api.Agent) bool {
	name := a.Labels[siteLabel]
	site := api.Selector{Labels: map[string]string{siteLabel: name}}
	if b.index.selectAgents(site).Intersects(b.index.selectAgents(*b.scope)) {
		return b.sharesSiteWithOthers(site) && b.bringsSiteSettings(a)
	}
	return isNetworkSiteName(name) || slices.ContainsFunc(b.index.rows, func(row *agentRow) bool {
		return row != nil && row.mayCountForSite(name) && !b.scope.Matches(&row.Agent)
	})
}

// bringsSiteSettings reports whether an agent gets a site-wide setting from a settings layer (settings for a group of
// machines) that lies inside the operator's scope.
func (b scopeChecker) bringsSiteSettings(a *api.Agent) bool {
	for _, l := range b.index.settings.layersFor(a.Target()) {
		for key := range l.row.Values {
			if strings.HasPrefix(string(key), "site.") && b.isLayerInScope(l.layer) {
				return true
			}
		}
	}
	return false
}

// mayCountForSite reports whether an agent's traffic may count towards the data usage of the named site. That is so
// if the name is the agent's ID, or its current or former site label.
func (r *agentRow) mayCountForSite(name string) bool {
	left := slices.ContainsFunc(r.Former[siteLabel], func(f formerValue) bool { return f.Value == name })
	return left || r.Agent.Labels[siteLabel] == name || r.Agent.ID == name
}

// isNetworkSiteName reports whether a site name looks like one that nodes generate from a network address. The state
// does not know which machines are in such a site.
func isNetworkSiteName(name string) bool {
	network, _, _ := strings.Cut(name, "-")
	address, _, _ := strings.Cut(network, "/")
	_, err := netip.ParseAddr(address)
	return err == nil || strings.Contains(name, "@")
}
