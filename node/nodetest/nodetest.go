// Package nodetest starts complete nodes inside a test's process: real clusters on loopback, with a
// client for their first operator.
//
// It must never be imported outside of tests.
package nodetest

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/testwait"
	"redflag/node"
	"redflag/node/identity"
	"redflag/trust/pki"
)

// raftTimeout is long enough for several nodes to keep their leader when the cores are busy.
const raftTimeout = 5 * time.Second

// speedup makes the background tasks of a node run more often, so that tests need not wait for them.
const speedup = 10

// Node is a running node. Its methods fail the test if they do not succeed.
type Node struct {
	Mesh     string // address of its mesh port
	API      string // URL of its operator API
	Dir      string // its data directory
	Operator *api.Client
	// Stop stops the node. It is called when the test ends, and may be called earlier.
	Stop func()
	t    testing.TB
}

// Start starts the first node of a cluster.
func Start(tb testing.TB) *Node {
	tb.Helper()
	n := run(tb, "n1", "eu", func(*node.Config) {})
	var cred identity.Credential
	require.NoError(tb, readJSON(filepath.Join(n.Dir, "operator.json"), &cred))
	n.Operator = &api.Client{Servers: cred.Servers, Key: cred.Key, HTTP: http.DefaultClient}
	return n
}

// Join starts another node of the cluster, and waits until it is a voter.
func (n *Node) Join(id, region string) *Node {
	n.t.Helper()
	token := n.Token(api.CreateTokenRequest{Kind: api.TokenNode, Seats: 1, TTL: api.Duration(time.Hour)})
	other := run(n.t, id, region, func(c *node.Config) {
		c.Join, c.JoinToken = []string{n.Mesh}, pki.RegistrationToken{ID: token.Token.ID, Secret: token.Secret, CA: token.Authority}.Encode()
	})
	other.Operator = &api.Client{Servers: []string{other.API}, Key: n.Operator.Key, HTTP: http.DefaultClient}
	require.Eventually(n.t, func() bool {
		var nodes []api.Node
		err := n.Operator.Do(n.t.Context(), http.MethodGet, "/v1/nodes", nil, &nodes)
		return err == nil && slices.ContainsFunc(nodes, func(m api.Node) bool { return m.ID == id && m.Voter && m.Alive })
	}, testwait.Patience, 50*time.Millisecond)
	return other
}

// Token creates a registration token.
func (n *Node) Token(req api.CreateTokenRequest) api.CreateTokenResponse {
	n.t.Helper()
	var resp api.CreateTokenResponse
	require.NoError(n.t, n.Operator.Do(n.t.Context(), http.MethodPost, "/v1/tokens", req, &resp))
	return resp
}

func run(tb testing.TB, id, region string, change func(*node.Config)) *Node {
	tb.Helper()
	cfg := node.Defaults()
	cfg.ID, cfg.Region, cfg.DataDir = id, region, tb.TempDir()
	cfg.MeshListen, cfg.APIListen = testport.Addr(tb), "127.0.0.1:0" // a test may take the place of a stopped node
	cfg.RaftTimeout, cfg.Speedup, cfg.Logger = raftTimeout, speedup, hclog.NewNullLogger()
	change(&cfg)
	n, err := node.New(cfg)
	require.NoError(tb, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	ended := sync.OnceValue(func() error { return <-done })
	stop := func() {
		cancel()
		require.NoError(tb, ended())
	}
	tb.Cleanup(stop)
	var at identity.Runtime
	require.Eventually(tb, func() bool { return readJSON(filepath.Join(cfg.DataDir, "runtime.json"), &at) == nil }, testwait.Patience, 10*time.Millisecond)
	return &Node{Mesh: at.Mesh, API: at.API, Dir: cfg.DataDir, Stop: stop, t: tb}
}

func readJSON(path string, into any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, into)
}
