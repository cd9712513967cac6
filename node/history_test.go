package node

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testwait"
	"redflag/node/commandarchive"
	"redflag/node/web"
)

// A finished command is soon in the archive of the node, with its output.
func TestEndedCommandsAreArchived(t *testing.T) {
	t.Parallel()
	r := start(t)
	a := r.member("a1")
	r.order("r1", api.Plan{}, "a1")
	require.Len(t, a.poll(api.PollRequest{}).Commands, 1)
	require.Nil(t, a.sends(api.Report{
		ID: "p1", CommandID: "r1:a1", State: api.StateSucceeded, At: time.Now(),
		Log: &api.ExecutionLog{Stdout: "all is well", Steps: []api.Step{{Name: "scan", Millis: 7}}},
	}))
	var got struct{ Records []commandarchive.Record }
	require.Eventually(t, func() bool {
		page, err := r.node.rollouts.MeshArchive(httptest.NewRequest(http.MethodPost, "/", nil), commandarchive.Query{Limit: 10})
		require.NoError(t, err)
		b, err := json.Marshal(page)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(b, &got))
		return len(got.Records) == 1
	}, testwait.Patience, 50*time.Millisecond)
	require.Equal(t, "r1:a1", got.Records[0].Command.ID)
	require.Equal(t, "all is well", got.Records[0].Command.Log.Stdout)

	// The command is in the state and in the archive. A listing must show it once.
	var listed web.Page[api.Command]
	require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/commands", nil, &listed))
	require.Len(t, listed.Items, 1)
	var rest web.Page[api.Command]
	require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/commands?after="+listed.Next, nil, &rest))
	require.Empty(t, rest.Items)
	require.Empty(t, rest.Next)

	// Commands that are no longer in the state come from the archive.
	old := got.Records[0]
	old.Command.ID, old.Command.RolloutID = "r0:a1", "r0"
	key := r.operator.Key
	r.stop()
	history, err := commandarchive.Open(t.Context(), filepath.Join(r.node.cfg.DataDir, "archive"), hclog.NewNullLogger())
	require.NoError(t, err)
	require.NoError(t, history.Append(t.Context(), []commandarchive.Record{old}, 1<<30))
	require.NoError(t, history.Close())
	r = run(t, r.node.cfg)
	r.operator = &api.Client{Servers: []string{r.api}, Key: key, HTTP: http.DefaultClient}
	require.Eventually(t, func() bool { return len(r.node.replica.State().Rollouts()) == 1 }, testwait.Patience, 10*time.Millisecond)
	require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/commands?after="+listed.Next, nil, &rest))
	require.Len(t, rest.Items, 1)
	require.True(t, rest.Items[0].Archived)
	shown := r.show("r0:a1")
	require.Equal(t, "all is well", shown.Log.Stdout)
	require.NotEmpty(t, shown.Timeline)
	_, ok := r.node.replica.State().Command("r0:a1")
	require.False(t, ok)
}
