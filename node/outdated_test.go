package node

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestAgentThatChangesItsNodeIsOutdatedOnce(t *testing.T) {
	t.Parallel()
	first := start(t)
	first.publisher(t)("2")
	first.member("a1")
	second := first.join("n2", func(*Config) {})
	polls := func(at *running, version string) {
		installed := []api.Installed{{Name: "app", Version: version}}
		at.node.presence.Put(&api.Presence{AgentID: "a1", Node: at.node.replica.ID, LastPoll: time.Now(), Installed: installed})
	}
	outdated := func() (agents int) {
		var all []api.OutdatedArtifact
		require.NoError(t, first.operator.Do(t.Context(), http.MethodGet, "/v1/agent-updates?select=all", nil, &all))
		for _, a := range all {
			require.Positive(t, a.Agents)
			agents += a.Agents
		}
		return agents
	}
	polls(second, "1")
	require.True(t, eventually(func() bool { return outdated() == 1 }), "the second node answers")
	polls(first, "1")
	require.Equal(t, 1, outdated())
	polls(second, "2")
	require.Zero(t, outdated(), "the last poll counts")
}
