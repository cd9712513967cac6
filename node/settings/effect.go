package settings

import (
	"context"
	"fmt"
	"slices"

	"redflag/api"
	"redflag/internal/base/text"
	"redflag/node/view"
)

// Warnings travel in headers, so their number and length have limits.
const (
	maxTakenWarnings = 10
	maxTakenNames    = 10
)

// unchanged reports whether the layer already is as a change wants it, for good. It is false
// for a stale version or a missing member, which the state refuses.
func (st *Settings) unchanged(c api.SettingsChange) bool {
	stale := c.IfVersion != 0 && c.IfVersion != st.replica.State().Settings().Version
	if stale || c.For != 0 || !st.exists(c.Layer) {
		return false
	}
	have := map[api.SettingKey]api.SettingValue{}
	for _, v := range st.replica.State().SettingsLayers() {
		if v.Layer.String() == c.Layer.String() {
			have[v.Key] = v
		}
	}
	for key, value := range c.Values {
		if have[key].Value != value || !have[key].Expires.IsZero() {
			return false
		}
	}
	return true
}

// exists is false for the layer of an unknown agent or node.
func (st *Settings) exists(l api.SettingsLayer) bool {
	switch l.Kind {
	case api.LayerAgent:
		_, ok := st.replica.State().Agent(l.Name)
		return ok
	case api.LayerNode:
		_, ok := st.replica.State().Node(l.Name)
		return ok
	default:
		return true
	}
}

// source is a setting on a layer.
type source struct {
	key   api.SettingKey
	layer string
}

// decidedElsewhere returns the machines of a change that get one of its settings from another layer.
func (st *Settings) decidedElsewhere(ctx context.Context, c api.SettingsChange) map[source][]api.SettingsTarget {
	if c.Layer.Kind != api.LayerLabel && c.Layer.Kind != api.LayerRegion {
		return nil // the cluster's layer overrides none, and a member's layer names the member
	}
	var covered []api.SettingsTarget
	visible := st.replica.State().MatchingWithRevoked(view.Of(ctx, st.replica).All())
	for _, a := range st.replica.State().AgentsOf(visible) {
		if c.Layer.Covers(a.Target()) {
			covered = append(covered, a.Target())
		}
	}
	own := c.Layer.String()
	out := map[source][]api.SettingsTarget{}
	for _, target := range covered {
		values := st.replica.State().ExplainSettings(target)
		for key := range c.Values {
			from := source{key, winner(values[key])}
			if from.layer != "" && from.layer != own && key != api.SettingFreeze { // freezes add up
				out[from] = append(out[from], target)
			}
		}
	}
	return out
}

// taken returns warnings that name those machines of before for which layer decides now.
func (st *Settings) taken(before map[source][]api.SettingsTarget, layer api.SettingsLayer) []string {
	own := layer.String()
	var warnings []string
	for from, targets := range before {
		var ids []string
		for _, target := range targets {
			if winner(st.replica.State().ExplainSettings(target)[from.key]) == own {
				ids = append(ids, target.Agent)
			}
		}
		if len(ids) > 0 {
			slices.Sort(ids)
			warnings = append(warnings, fmt.Sprintf("%s now comes from %s instead of %s on %s",
				from.key, own, from.layer, text.Some(ids, len(ids), maxTakenNames)))
		}
	}
	slices.Sort(warnings)
	if more := len(warnings) - maxTakenWarnings; more > 0 {
		return append(warnings[:maxTakenWarnings], fmt.Sprintf("and %d more like these: see redflag settings --layers", more))
	}
	return warnings
}

// winner returns the layer that decides among the explained values of a setting, or "" if there are none.
func winner(values []api.SettingValue) string {
	if len(values) == 0 {
		return ""
	}
	return values[len(values)-1].Layer.String()
}
