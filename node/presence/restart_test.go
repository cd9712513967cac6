package presence

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/replica/replicatest"
)

func TestLastPollsSurviveARestart(t *testing.T) {
	r := replicatest.New(t)
	restarted := func() *Registry {
		g := New(r.Replica, nil, nil)
		require.NoError(t, g.Load())
		return g
	}
	g, poll := restarted(), &api.Presence{AgentID: "a1", LastPoll: time.Now().UTC(), Activity: api.ActivityIdle}
	g.Put(poll)
	require.NoError(t, g.Save())
	require.Equal(t, poll, restarted().Last("a1"))
	require.Empty(t, restarted().Here(), "after a crash the polls of an earlier process do not come back")

	require.NoError(t, os.WriteFile(r.Path(fileSaved), []byte(`{"at":"2020-01-01T00:00:00Z","polls":{"a1":{"agent_id":"a1"}}}`), 0o600))
	require.Empty(t, restarted().Here())
}
