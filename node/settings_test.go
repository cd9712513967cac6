package node

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/trust/pki"
)

func (r *running) patch(change api.SettingsChange) (view api.SettingsView, err error) {
	err = r.operator.Do(r.t.Context(), http.MethodPatch, "/v1/settings", change, &view)
	return view, err
}

func layer(t *testing.T, s string) api.SettingsLayer {
	t.Helper()
	l, err := api.ParseSettingsLayer(s)
	require.NoError(t, err)
	return l
}

func TestAgentGetsOnlySettingsThatConcernIt(t *testing.T) {
	t.Parallel()
	r := start(t)
	creds, err := r.enrol("a1", r.token(api.CreateTokenRequest{Kind: api.TokenAgent, Seats: 1, TTL: api.Duration(time.Hour)}))
	require.NoError(t, err)
	client := r.meshClient(creds.NodeClientTLS(pki.ALPNHTTP))
	var has uint64
	isSent := func(to string, key api.SettingKey, value string) bool {
		view, err := r.patch(api.SettingsChange{Values: map[api.SettingKey]string{key: value}, Layer: layer(t, to)})
		require.NoError(t, err)
		var resp api.PollResponse
		require.NoError(t, client.Do(t.Context(), http.MethodPost, "/v1/agents/a1/poll", api.PollRequest{SettingsVersion: has}, &resp))
		if resp.Settings != nil {
			has = resp.Settings.Version
			return true
		}
		var agent api.Agent
		require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/agents/a1", nil, &agent))
		require.Equal(t, view.Version, agent.Presence.SettingsVersion, "the agent counts as informed")
		return false
	}
	require.True(t, isSent("agent:a1", api.SettingPollIdle, "7s"))
	require.False(t, isSent("label:site=other", api.SettingDebug, "true"), "it is for other machines")
	require.False(t, isSent("cluster", api.SettingNodeDownload, "8mbit"), "it is for nodes")
	require.False(t, isSent("cluster", api.SettingPollIdle, "9s"), "the agent has its own value")
	require.True(t, isSent("cluster", api.SettingDebug, "true"))
	require.True(t, isSent("cluster", api.SettingDebug, ""), "the values of an earlier version return")
}

// Polls return the effective settings of the agent that sends them.
func TestPollsReturnTheSettingsOfTheAgent(t *testing.T) {
	t.Parallel()
	r, advance := startWithClock(t)
	token := r.token(api.CreateTokenRequest{Kind: api.TokenAgent, Seats: 2, TTL: api.Duration(time.Hour)})
	polls := map[string]func(version uint64) *api.AgentSettings{}
	for _, id := range []string{"a1", "a2"} {
		creds, err := r.enrol(id, token)
		require.NoError(t, err)
		client := r.meshClient(creds.NodeClientTLS(pki.ALPNHTTP))
		polls[id] = func(version uint64) *api.AgentSettings {
			var resp api.PollResponse
			require.NoError(t, client.Do(t.Context(), http.MethodPost, "/v1/agents/"+id+"/poll", api.PollRequest{SettingsVersion: version}, &resp))
			return resp.Settings
		}
	}
	on := map[api.SettingKey]string{api.SettingDebug: "true"}
	view, err := r.patch(api.SettingsChange{Values: on, Layer: layer(t, "agent:a1"), For: api.Duration(time.Minute)})
	require.NoError(t, err)
	require.Empty(t, view.Values, "Values has the layer of the cluster only")
	require.Len(t, view.Layers, 1)
	require.True(t, polls["a1"](0).Debug)
	require.Equal(t, "true", polls["a1"](0).Values[api.SettingDebug])
	require.False(t, polls["a2"](0).Debug)
	require.Nil(t, polls["a1"](view.Version), "the agent already has this version")
	advance(time.Minute)
	after := polls["a1"](view.Version)
	require.NotNil(t, after, "the change is temporary")
	require.False(t, after.Debug)

	var why []api.SettingExplained
	_, err = r.patch(api.SettingsChange{Values: map[api.SettingKey]string{api.SettingPollIdle: "7s"}, Layer: layer(t, "region:eu")})
	require.NoError(t, err)
	require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/settings/explain?agent=a2&key=poll.idle", nil, &why))
	require.Len(t, why, 1)
	require.Equal(t, "7s", why[0].Value)
	require.Equal(t, "region:eu", why[0].Layers[0].Layer.String())
}
