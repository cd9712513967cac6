package state

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"redflag/api"
)

const siteLabel = "site"

// newLabels refuses a label with which an agent would reach the site, the bill or the settings of others. had are the
// agent's labels so far.
func (b border) newLabels(had map[string]string, a *api.Agent) *api.Error {
	for _, key := range slices.Sorted(maps.Keys(a.Labels)) {
		value := a.Labels[key]
		forEverybody := key == api.LabelArch || (key == "ring" && value == "canary")
		if forEverybody || value == had[key] || b.scope.Labels[key] != "" {
			continue
		}
		if b.reachesLayer(a, key) || (key == siteLabel && b.reachesSite(a)) {
			return beyondScope("the label %s=%s is reserved outside of your scope", key, value).
				WithHint("choose another value, or ask an admin without a scope to set it")
		}
	}
	return nil
}

// reachesLayer reports whether a label brings an agent under a layer of settings that only others have.
func (b border) reachesLayer(a *api.Agent, key string) bool {
	own := b.index.selected(*b.scope)
	return slices.ContainsFunc(b.index.settings.covering(a.Target()), func(l layerRow) bool {
		if l.layer.Labels[key] == "" || len(l.row.Values) == 0 {
			return false
		}
		agents := b.index.selected(agentsOfLayer(l.layer))
		return !agents.IsEmpty() && !agents.Intersects(own)
	})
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
