package nodes

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/regions/gossip"
)

// Over a satellite link, the round trips of a request exceed the timeout for a nearby node.
func TestDistantNodeGetsMoreTime(t *testing.T) {
	const within = 50 * time.Millisecond
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(10 * within)
		_, _ = w.Write([]byte("7"))
	}))
	defer server.Close()
	addr := server.Listener.Addr().String()
	members := []gossip.Member{{ID: "near", MeshAddr: addr, RTT: time.Millisecond}, {ID: "ship", MeshAddr: addr, RTT: time.Hour}, {ID: "unmeasured", MeshAddr: addr}}

	answers := askEach[int](t.Context(), &Nodes{http: server.Client(), log: hclog.NewNullLogger()}, members, Request{Path: "/", Within: within}, roundTrips)
	require.Len(t, answers, 2)
	require.Equal(t, []string{"ship", "unmeasured"}, []string{answers[0].ID, answers[1].ID})
	require.Equal(t, 7, answers[0].Value)
}
