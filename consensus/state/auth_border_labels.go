package state

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"redflag/api"
)

const siteLabel = "site"

// staysApart refuses labels and a region with which an agent would reach the site, the bill, the settings or the
// software of others. before is empty for a new agent.
func (b border) staysApart(before, after *api.Agent) *api.Error {
	var reserved []string
	site := after.Labels[siteLabel]
	newSite := site != "" && site != before.Labels[siteLabel]
	if newSite && b.scope.Labels[siteLabel] == "" && b.reachesSite(after) {
		reserved = append(reserved, siteLabel+"="+site)
	}
	own := b.index.selected(*b.scope)
	for _, s := range b.audiences(after) {
		joins := len(s.Agents) == 0 && s.Matches(after) && !s.Matches(before)
		if !joins || b.scope.Contains(s) {
			continue
		}
		chosen, words := b.chosenTerms(s, after, own.IsEmpty())
		if len(words) > 0 && !b.index.selected(chosen).Intersects(own) {
			reserved = append(reserved, strings.Join(words, " with "))
		}
	}
	if len(reserved) == 0 {
		return nil
	}
	return beyondScope("%s is reserved outside of your scope", slices.Min(reserved)).
		WithHint("choose another value, or ask an admin without a scope to give it to your first machine")
}

// audiences returns the selectors by which an agent may get settings or commands, in no fixed order.
func (b border) audiences(a *api.Agent) (all []api.Selector) {
	for _, l := range b.index.settings.covering(a.Target()) {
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

// chosenTerms returns the terms of a selector that are neither the scope's nor everybody's, and words for the agent's
// values of them. The first machine of a scope may be in any region, because it needs one.
func (b border) chosenTerms(s api.Selector, a *api.Agent, first bool) (chosen api.Selector, words []string) {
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

// reachesSite reports whether an agent's label names a site of others. The agent may join one that the scope already
// shares, unless it brings settings for the whole site.
func (b border) reachesSite(a *api.Agent) bool {
	name := a.Labels[siteLabel]
	site := api.Selector{Labels: map[string]string{siteLabel: name}}
	if b.index.selected(site).Intersects(b.index.selected(*b.scope)) {
		return b.sharesSite(site) && b.setsSite(a)
	}
	return namesNetwork(name) || slices.ContainsFunc(b.index.rows, func(row *agentRow) bool {
		return row != nil && row.namesSite(name) && !b.scope.Matches(&row.Agent)
	})
}

// setsSite reports whether a layer inside the scope gives an agent a setting for its whole site.
func (b border) setsSite(a *api.Agent) bool {
	for _, l := range b.index.settings.covering(a.Target()) {
		for key := range l.row.Values {
			if strings.HasPrefix(string(key), "site.") && b.hasLayer(l.layer) {
				return true
			}
		}
	}
	return false
}

// namesSite reports whether the agent's traffic can be on the bill of a site, which outlasts labels and revocations.
func (r *agentRow) namesSite(name string) bool {
	left := slices.ContainsFunc(r.Former[siteLabel], func(f formerValue) bool { return f.Value == name })
	return left || r.Agent.Labels[siteLabel] == name || r.Agent.ID == name
}

// namesNetwork reports whether a name has a form that nodes give to sites by their network. The state does not know
// whose those are.
func namesNetwork(name string) bool {
	network, _, _ := strings.Cut(name, "-")
	address, _, _ := strings.Cut(network, "/")
	_, err := netip.ParseAddr(address)
	return err == nil || strings.Contains(name, "@")
}
