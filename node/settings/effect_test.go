package settings

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
)

func TestRepeatedChangeAddsNoRecord(t *testing.T) {
	r, client := serve(t)
	for _, value := range []string{"7s", "7s", "", ""} {
		change := api.SettingsChange{Values: map[api.SettingKey]string{api.SettingPollIdle: value}, IfVersion: r.State().Settings().Version}
		require.NoError(t, client.Do(t.Context(), http.MethodPatch, "/v1/settings", change, nil))
	}
	require.Len(t, r.State().SettingsHistory(0, 10), 2)
}

func TestChangeNamesTheMachinesThatItTakes(t *testing.T) {
	r, client := serve(t)
	r.Enrol("a1")
	r.Must(state.TypeLabelAgent, state.LabelAgent{AgentID: "a1", Set: map[string]string{"site": "berlin", "role": "till"}})
	set := func(on, value string) (warnings []string) {
		client.OnWarning = func(text string) { warnings = append(warnings, text) }
		change := api.SettingsChange{Values: map[api.SettingKey]string{api.SettingPollIdle: value}, Layer: layer(t, on)}
		require.NoError(t, client.Do(t.Context(), http.MethodPatch, "/v1/settings", change, nil))
		return warnings
	}
	require.Empty(t, set("label:role=till", "20s"))
	require.Equal(t, []string{"poll.idle now comes from label:site=berlin instead of label:role=till on a1"}, set("label:site=berlin", "30s"))
	require.Empty(t, set("label:site=berlin", "40s"))

	require.Empty(t, set("label:site=berlin", ""))
	var warning string
	client.OnWarning = func(text string) { warning = text }
	undo := fmt.Sprintf("/v1/settings/history/%d/undo", r.State().SettingsHistory(0, 1)[0].Change)
	require.NoError(t, client.Do(t.Context(), http.MethodPost, undo, nil, nil))
	require.Contains(t, warning, "instead of label:role=till on a1")
}
