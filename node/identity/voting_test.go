package identity

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	_ "redflag/internal/testing/testwait" // these tests have real timers
	"redflag/node/nodes"
	"redflag/node/replica"
)

// A new node has no voting.json to fall back on, so it waits for a cluster behind a slow link.
func TestNewNodeWaitsForTheRaftTimeoutOfTheCluster(t *testing.T) {
	t.Parallel()
	far := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(2 * nodes.CallTimeout)
		_ = json.NewEncoder(w).Encode(api.NodeProbe{Node: "n1", WantedTimeout: api.Duration(6 * time.Second)})
	}))
	defer far.Close()
	n := New(Config{
		Self:        replica.Self{ID: "n2", DataDir: t.TempDir()},
		RaftTimeout: time.Second, Join: []string{far.Listener.Addr().String()}, Logger: hclog.NewNullLogger(),
	})
	require.ErrorContains(t, n.CheckRaftTimeout(t.Context(), nodes.Dialer(far.Client())), "the cluster wants 6s")
}
