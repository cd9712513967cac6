package settings

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/waits"
	"redflag/node/access"
	"redflag/node/replica"
	"redflag/node/view"
	"redflag/node/web"
)

// Settings has the handlers of the routes under /v1/settings.
type Settings struct {
	// Check returns an error if a change would not have the effect that it states. By default it accepts every change.
	Check func(context.Context, api.SettingsChange) error

	replica *replica.Replica
	log     hclog.Logger
}

// New returns Settings.
func New(r *replica.Replica, log hclog.Logger) *Settings {
	return &Settings{Check: func(context.Context, api.SettingsChange) error { return nil }, replica: r, log: log}
}

// Show returns the settings of the cluster, an agent or a node.
func (st *Settings) Show(r *http.Request) (any, error) {
	shown := api.SettingsView{Settings: st.replica.State().Settings(), Layers: st.replica.State().SettingsLayers(), Specs: api.SettingSpecs}
	target, named, err := st.settingsTarget(r)
	if err != nil {
		return nil, err
	}
	if named {
		shown.Settings = st.replica.State().SettingsFor(target)
	}
	if v := view.Of(r.Context(), st.replica); !v.Whole() {
		narrow(&shown, v)
	}
	return web.Tagged{Version: shown.Version, Value: shown}, nil
}

// narrow leaves the settings of agents, on the layers that apply to one of the reader's.
func narrow(s *api.SettingsView, v *view.View) {
	s.Specs = slices.DeleteFunc(slices.Clone(s.Specs), func(spec api.SettingSpec) bool { return !isForAgents(spec.Key) })
	s.Values = maps.Clone(s.Values)
	maps.DeleteFunc(s.Values, func(key api.SettingKey, _ string) bool { return !isForAgents(key) })
	applies := map[string]bool{}
	s.Layers = slices.DeleteFunc(s.Layers, func(value api.SettingValue) bool {
		layer := value.Layer.String()
		if _, known := applies[layer]; !known {
			applies[layer] = v.Any(func(a *api.Agent) bool { return value.Layer.Covers(a.Target()) })
		}
		return !applies[layer] || !isForAgents(value.Key)
	})
	hideAuthors(s.Layers, v)
}

// hideAuthors drops the names of other customers' admins, whose values stay with a machine that changes hands.
func hideAuthors(values []api.SettingValue, v *view.View) {
	for i := range values {
		values[i].By = v.Author(values[i].By)
	}
}

// isForAgents reports whether a setting is about single agents. Others can name any machine or package source.
func isForAgents(key api.SettingKey) bool {
	spec, _ := api.Spec(key)
	return spec.Scope == api.ScopeAgent || spec.Scope == api.ScopeEvery
}

// settingsTarget returns the agent or node that the query parameters agent and node name.
// named is false if both are missing.
func (st *Settings) settingsTarget(r *http.Request) (t api.SettingsTarget, named bool, err error) {
	agent, node := r.URL.Query().Get("agent"), r.URL.Query().Get("node")
	switch {
	case agent != "" && node != "":
		return t, false, api.Errorf(api.CodeInvalid, "the parameters agent and node exclude each other").WithHint("use one of them")
	case agent != "":
		a, err := view.Of(r.Context(), st.replica).Agent(agent)
		return a.Target(), true, err
	case node != "":
		m, ok := st.replica.State().Node(node)
		if !ok || web.ScopeOf(r.Context()) != nil {
			return t, false, api.Errorf(api.CodeNotFound, "there is no node %q", node).WithHint("list the nodes: redflag nodes")
		}
		return api.SettingsTarget{Node: m.ID, Region: m.Region}, true, nil
	default:
		return t, false, nil
	}
}

// Change changes the settings of one layer and returns the new settings.
func (st *Settings) Change(r *http.Request, req api.SettingsChange) (any, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	if err := refuseZeros(req); err != nil {
		return nil, err
	}
	if err := web.IfMatch(r, &req.IfVersion); err != nil {
		return nil, err
	}
	if err := st.Check(r.Context(), req); err != nil {
		return nil, err
	}
	web.Warn(r.Context(), misleading(req)...)
	repeat := st.replica.Repeats(r.Context(), func() bool { return st.unchanged(req) })
	if repeat {
		web.Warn(r.Context(), st.unknown(r.Context(), req.Layer)...)
		return st.Show(r)
	}
	before := st.decidedElsewhere(r.Context(), req)
	res, err := st.replica.Propose(r.Context(), state.TypeEditSettings, state.NewSettings(req, access.OperatorID(r), api.Correlation(r.Context())))
	if err != nil {
		return nil, err
	}
	telemetry.For(r.Context(), st.log).Info("settings changed", "layer", req.Layer.String(), "values", req.Values, "index", res.Index)
	web.Warn(r.Context(), st.taken(before, req.Layer)...)
	web.Warn(r.Context(), st.unknown(r.Context(), req.Layer)...)
	return st.Show(r)
}

// refuseZeros is no part of Validate, because all nodes must agree on which entries of the log are valid.
func refuseZeros(c api.SettingsChange) error {
	for key, value := range c.Values {
		spec, _ := api.Spec(key)
		if err := spec.RefuseZero(value); err != nil && !spec.IsNoDataCap(value) {
			return err
		}
	}
	return nil
}

// misleading returns a warning for each value that may not do what its author expects.
func misleading(c api.SettingsChange) (warnings []string) {
	for key, value := range c.Values {
		if c.For > 0 && value == "" {
			warnings = append(warnings, fmt.Sprintf("%s is unset for good: only a value can be temporary", key))
		}
		alone := api.Settings{Values: map[api.SettingKey]string{key: value}}
		warnings = append(warnings, waits.Warnings(nil, alone, time.Now())...)
		spec, _ := api.Spec(key)
		if text := spec.Warning(value); text != "" {
			warnings = append(warnings, text)
		}
	}
	return warnings
}

// unknown returns a warning if a layer applies to no member. The cluster refuses unknown agents and nodes.
func (st *Settings) unknown(ctx context.Context, l api.SettingsLayer) []string {
	if l.Kind == api.LayerRegion && web.ScopeOf(ctx) == nil {
		return st.replica.UnknownRegion(l.Name, "")
	}
	return st.replica.Unknown(ctx, api.Selector{Labels: l.Labels})
}
