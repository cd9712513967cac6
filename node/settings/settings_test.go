package settings

import (
	"bytes"
	"encoding/json"
	"net/http"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/replica/replicatest"
	"redflag/node/web"
)

// serve serves the routes of this package on a new replicated state.
func serve(t *testing.T) (*replicatest.Replica, *api.Client) {
	t.Helper()
	r := replicatest.New(t)
	st := New(r.Replica, hclog.NewNullLogger())
	return r, replicatest.Serve(t, map[string]web.Handler{
		"GET /v1/settings":                        st.Show,
		"PATCH /v1/settings":                      web.WithBody(st.Change),
		"GET /v1/settings/explain":                st.Explain,
		"GET /v1/settings/history":                st.History,
		"POST /v1/settings/history/{change}/undo": st.Undo,
	})
}

func layer(t *testing.T, s string) api.SettingsLayer {
	t.Helper()
	l, err := api.ParseSettingsLayer(s)
	require.NoError(t, err)
	return l
}

func TestChangeRefusesSettingsOnWrongLayers(t *testing.T) {
	r, client := serve(t)
	change := func(layer api.SettingsLayer, key api.SettingKey, value string) api.Code {
		return api.CodeOf(client.Do(t.Context(), http.MethodPatch, "/v1/settings",
			api.SettingsChange{Values: map[api.SettingKey]string{key: value}, Layer: layer}, nil))
	}
	node := layer(t, "node:"+r.ID)
	require.Equal(t, api.CodeInvalid, change(layer(t, "region:eu"), api.SettingPayloadMax, "1GiB"))
	require.Equal(t, api.CodeInvalid, change(layer(t, "label:a=b"), api.SettingNodeUpload, "1mbit"))
	require.Equal(t, api.CodeInvalid, change(node, api.SettingPollIdle, "1s"))
	require.Equal(t, api.CodeNotFound, change(layer(t, "agent:nobody"), api.SettingDebug, "true"))
	require.Equal(t, api.CodeInvalid, api.CodeOf(client.Do(t.Context(), http.MethodPatch, "/v1/settings",
		api.SettingsChange{Values: map[api.SettingKey]string{api.SettingPollIdle: "1s"}, For: -1}, nil)), "a negative duration")
	require.Zero(t, r.State().Settings().Version)
	require.Empty(t, change(node, api.SettingDebug, "true"))
	require.True(t, r.Settings().Bool(api.SettingDebug))
}

func TestExplainNamesTheLayer(t *testing.T) {
	r, client := serve(t)
	r.Enrol("a1")
	require.NoError(t, client.Do(t.Context(), http.MethodPatch, "/v1/settings",
		api.SettingsChange{Values: map[api.SettingKey]string{api.SettingPollIdle: "7s"}, Layer: layer(t, "region:eu")}, nil))
	var explained []api.SettingExplained
	require.NoError(t, client.Do(t.Context(), http.MethodGet, "/v1/settings/explain?agent=a1&key=poll.idle", nil, &explained))
	require.Len(t, explained, 1)
	require.Equal(t, "7s", explained[0].Value)
	require.Equal(t, "region:eu", explained[0].Layers[0].Layer.String())
	err := client.Do(t.Context(), http.MethodGet, "/v1/settings/explain", nil, nil)
	require.ErrorContains(t, err, "missing parameter: agent or node")
}

// Two operators who have read the same version cannot overwrite each other's change.
func TestChangeChecksIfMatch(t *testing.T) {
	r, client := serve(t)
	send := func(tag, value string) (status int, newTag string) {
		b, err := json.Marshal(api.SettingsChange{Values: map[api.SettingKey]string{api.SettingPollIdle: value}})
		require.NoError(t, err)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPatch, client.Servers[0]+"/v1/settings", bytes.NewReader(b))
		require.NoError(t, err)
		if tag != "" {
			req.Header.Set("If-Match", tag)
		}
		resp, err := client.HTTP.Do(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		return resp.StatusCode, resp.Header.Get("ETag")
	}
	status, first := send("", "2s")
	require.Equal(t, http.StatusOK, status)
	status, second := send(first, "3s")
	require.Equal(t, http.StatusOK, status)
	require.NotEqual(t, first, second)
	status, _ = send(first, "4s")
	require.Equal(t, http.StatusPreconditionFailed, status)
	require.Equal(t, "3s", r.State().Settings().Get(api.SettingPollIdle))
}

func TestHistoryAndUndo(t *testing.T) {
	r, client := serve(t)
	for _, value := range []string{"2s", "3s"} {
		require.NoError(t, client.Do(t.Context(), http.MethodPatch, "/v1/settings",
			api.SettingsChange{Values: map[api.SettingKey]string{api.SettingPollIdle: value}}, nil))
	}
	var history web.Page[api.SettingsRecord]
	require.NoError(t, client.Do(t.Context(), http.MethodGet, "/v1/settings/history?limit=1", nil, &history))
	require.Equal(t, uint64(2), history.Items[0].Change)
	require.Equal(t, "2", history.Next)
	undo := func() error {
		return client.Do(t.Context(), http.MethodPost, "/v1/settings/history/2/undo", nil, nil)
	}
	require.NoError(t, undo())
	require.Equal(t, "2s", r.State().Settings().Get(api.SettingPollIdle))
	require.Equal(t, api.CodeConflict, api.CodeOf(undo()), "the value has changed since")
}

func TestZeroIsRefused(t *testing.T) {
	_, client := serve(t)
	set := func(values map[api.SettingKey]string) error {
		return client.Do(t.Context(), http.MethodPatch, "/v1/settings", api.SettingsChange{Values: values}, nil)
	}
	for key, zero := range map[api.SettingKey]string{
		api.SettingAgentDownload: "0", api.SettingAgentSchedule: "daily 08:00-18:00 up=0", api.SettingSiteMonthlyLimit: "0GB",
	} {
		require.ErrorContains(t, set(map[api.SettingKey]string{key: zero}), "of 0")
	}
	require.NoError(t, set(map[api.SettingKey]string{
		api.SettingAgentUpload: "0.5mbit", api.SettingNodeUpload: "unlimited", api.SettingSeedRatio: "0",
		api.SettingSiteMonthlyLimit: "0B", // what the command line sends for unlimited
	}))
}

func TestExplainAddsUpFreezes(t *testing.T) {
	r, client := serve(t)
	r.Enrol("a1")
	r.Must(state.TypeLabelAgent, state.LabelAgent{AgentID: "a1", Set: map[string]string{"role": "lab"}})
	for _, c := range []struct{ layer, value, want string }{
		{"cluster", "2027-01-01", "2027-01-01"},
		{"region:eu", "2027-02-02", "2027-01-01; 2027-02-02"},
		{"label:role=lab", ";", ""},
		{"agent:a1", "2027-03-03", "2027-03-03"},
	} {
		require.NoError(t, client.Do(t.Context(), http.MethodPatch, "/v1/settings",
			api.SettingsChange{Values: map[api.SettingKey]string{api.SettingFreeze: c.value}, Layer: layer(t, c.layer)}, nil))
		var explained []api.SettingExplained
		require.NoError(t, client.Do(t.Context(), http.MethodGet, "/v1/settings/explain?agent=a1&key=maintenance.freeze", nil, &explained))
		require.Equal(t, c.want, explained[0].Value, c.layer)
		require.Equal(t, c.value, explained[0].Layers[len(explained[0].Layers)-1].Value)
	}
}
