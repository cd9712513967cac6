package agents

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
)

func TestListHasTheConditionsOfEachAgent(t *testing.T) {
	r, seen, client := serve(t)
	r.Enrol("a1")
	r.Enrol("a2")
	seen.Put(&api.Presence{AgentID: "a1", LastPoll: time.Now(), Readiness: &api.Readiness{MayNotPatch: true}})
	agents, err := api.List[api.Agent](t.Context(), client, "/v1/agents", url.Values{}, 0)
	require.NoError(t, err)
	require.Equal(t, []string{"reporting", "may_not_patch"}, agents[0].Conditions)
	require.Empty(t, agents[1].Conditions)
}

func TestListHasTheCapsOfEachAgent(t *testing.T) {
	r, _, client := serve(t)
	r.Enrol("a1")
	r.Enrol("a2")
	for layer, rate := range map[string]string{"region:eu": "8mbit", "agent:a2": "2mbit"} {
		r.Must(state.TypeEditSettings, state.EditSettings{Layer: layer, Values: map[api.SettingKey]string{api.SettingAgentDownload: rate}})
	}
	agents, err := api.List[api.Agent](t.Context(), client, "/v1/agents", url.Values{"caps": {"true"}}, 0)
	require.NoError(t, err)
	require.Equal(t, &api.AgentCaps{Download: "8mbit", Upload: "unlimited"}, agents[0].Caps)
	require.Equal(t, &api.AgentCaps{Download: "2mbit", Upload: "unlimited"}, agents[1].Caps)

	agents, err = api.List[api.Agent](t.Context(), client, "/v1/agents", url.Values{}, 0)
	require.NoError(t, err)
	require.Nil(t, agents[0].Caps)
}
