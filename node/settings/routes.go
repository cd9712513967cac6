package settings

import (
	"redflag/api"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (st *Settings) Routes() []web.Route {
	return []web.Route{
		{Pattern: "GET /v1/settings", Caller: web.Operators, Sight: web.Scoped, Handler: st.Show, Doc: web.Doc{
			ID: "getSettings", Summary: "The settings with their schema. With agent or node, the effective values for it.",
			Out: api.SettingsView{}, Query: []string{"agent", "node"}, ETag: true,
		}},
		{Pattern: "GET /v1/settings/explain", Caller: web.Operators, Sight: web.Scoped, Handler: st.Explain, Doc: web.Doc{
			ID: "explainSettings", Summary: "The layers that determine the settings of an agent or a node",
			Out: []api.SettingExplained{}, Query: []string{"agent", "node", "key"},
		}},
		{Pattern: "GET /v1/settings/history", Caller: web.Operators, Sight: web.Scoped, Handler: st.History, Doc: web.Doc{
			ID: "listSettingChanges", Summary: "A page of changes of settings, newest first",
			Out: web.Page[api.SettingsRecord]{}, Query: web.Paged(),
		}},
		{Pattern: "GET /v1/windows", Caller: web.Operators, Sight: web.Scoped, Handler: ExplainWindows, Doc: web.Doc{
			ID: "explainWindows", Summary: "What a text of maintenance windows means, and when each next opens",
			Out: []WindowExplained{}, Query: []string{"windows", "zone"},
		}},
		{Pattern: "PATCH /v1/settings", Caller: web.Operators, Sight: web.Scoped, Handler: web.WithBody(st.Change), Doc: web.Doc{
			ID: "changeSettings", Summary: "Change settings on one layer",
			In: api.SettingsChange{}, Out: api.SettingsView{}, ETag: true,
		}},
		{Pattern: "POST /v1/settings/history/{change}/undo", Caller: web.Operators, Sight: web.Scoped, Handler: st.Undo, Doc: web.Doc{
			ID: "undoSettingChange", Summary: "Restore the values that a change replaced",
			Out: api.SettingsRecord{},
		}},
	}
}
