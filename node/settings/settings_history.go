package settings

import (
	"net/http"
	"slices"
	"strconv"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/access"
	"redflag/node/view"
	"redflag/node/web"
)

// Explain returns, for an agent or a node, the value of each setting and the layers that
// set it.
func (st *Settings) Explain(r *http.Request) (any, error) {
	target, named, err := st.settingsTarget(r)
	if err != nil {
		return nil, err
	}
	if !named {
		return nil, api.Errorf(api.CodeInvalid, "missing parameter: agent or node").WithHint("add ?agent=ID or ?node=ID")
	}
	only := api.SettingKey(r.URL.Query().Get("key"))
	if _, ok := api.Spec(only); only != "" && !ok {
		return nil, api.Errorf(api.CodeNotFound, "setting %q is not known", string(only)).WithHint("list the settings: redflag settings")
	}
	layers, effective := st.replica.State().ExplainSettings(target), st.replica.State().SettingsFor(target)
	out := []api.SettingExplained{}
	for _, spec := range api.SettingSpecs {
		if (only != "" && only != spec.Key) || (web.ScopeOf(r.Context()) != nil && !isForAgents(spec.Key)) {
			continue
		}
		e := api.SettingExplained{Key: spec.Key, Value: spec.Default, Default: true, Layers: layers[spec.Key]}
		if len(e.Layers) > 0 {
			e.Value, e.Default = effective.Get(spec.Key), false
		} else {
			e.Layers = []api.SettingValue{}
		}
		hideAuthors(e.Layers, view.Of(r.Context(), st.replica))
		out = append(out, e)
	}
	return out, nil
}

// History returns a page of the changes of settings, the newest first.
func (st *Settings) History(r *http.Request) (any, error) {
	limit, err := web.PageLimit(r)
	if err != nil {
		return nil, err
	}
	before := uint64(0)
	if s := r.URL.Query().Get("after"); s != "" {
		if before, err = changeNumber(s); err != nil {
			return nil, err
		}
	}
	v := view.Of(r.Context(), st.replica)
	if !v.Whole() && access.OperatorOf(r.Context()).Role != api.OperatorAdmin {
		return nil, api.Errorf(api.CodeDenied, "within a scope, only admins see the history of settings")
	}
	var items []api.SettingsRecord
	for len(items) < limit {
		page := st.replica.State().SettingsHistory(before, limit-len(items))
		if len(page) == 0 {
			break
		}
		before = page[len(page)-1].Change
		items = append(items, slices.DeleteFunc(page, func(c api.SettingsRecord) bool { return !sees(v, c) })...)
	}
	return web.NewPage(items, limit, func(c api.SettingsRecord) string { return strconv.FormatUint(c.Change, 10) }), nil
}

// sees reports whether a change is only about the reader's agents.
func sees(v *view.View, c api.SettingsRecord) bool {
	if v.Whole() {
		return true
	}
	agents, err := api.ParseSelector(c.Layer) // the layers of the cluster and of nodes are no selectors
	forOthers := slices.ContainsFunc(c.Edits, func(e api.SettingEdit) bool { return !isForAgents(e.Key) })
	return err == nil && !forOthers && v.Owned(agents, c.At)
}

// Undo restores the values that a change has replaced. The undo is a new change.
func (st *Settings) Undo(r *http.Request) (any, error) {
	change, err := changeNumber(r.PathValue("change"))
	if err != nil {
		return nil, err
	}
	edit := state.EditSettings{Undoes: change, By: access.OperatorID(r), CorrelationID: api.Correlation(r.Context())}
	if err := web.IfMatch(r, &edit.IfVersion); err != nil {
		return nil, err
	}
	back := st.reverse(change)
	if err := st.Check(r.Context(), back); err != nil {
		return nil, err
	}
	before := st.decidedElsewhere(r.Context(), back)
	res, err := st.replica.Propose(r.Context(), state.TypeEditSettings, edit)
	if err != nil {
		return nil, err
	}
	telemetry.For(r.Context(), st.log).Info("settings change undone", "change", change, "index", res.Index)
	web.Warn(r.Context(), st.taken(before, back.Layer)...)
	record, _ := st.replica.State().SettingsRecordAt(change)
	record.By = view.Of(r.Context(), st.replica).Author(record.By)
	return record, nil
}

// reverse returns what undoing a change sets, which is nothing for an unknown one.
func (st *Settings) reverse(change uint64) api.SettingsChange {
	record, _ := st.replica.State().SettingsRecordAt(change)
	layer, err := api.ParseSettingsLayer(record.Layer)
	if err != nil {
		return api.SettingsChange{}
	}
	back := api.SettingsChange{Layer: layer, Values: map[api.SettingKey]string{}}
	for _, edit := range record.Edits {
		back.Values[edit.Key] = edit.Old
	}
	return back
}

func changeNumber(s string) (uint64, error) {
	v, err := strconv.ParseUint(s, 10, 64)
	if err != nil || v == 0 {
		return 0, api.Errorf(api.CodeInvalid, "%.40q is not the number of a change", s).WithHint("list the changes: redflag settings history")
	}
	return v, nil
}
