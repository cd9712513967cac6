package simtest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/memnet"
	"redflag/node"
	"redflag/node/identity"
	"redflag/trust/pki"
)

// Day is 24 hours.
const Day = 24 * time.Hour

// Start is when each simulation begins, a Monday. Nodes distrust a clock that is older than their program.
var Start = time.Date(2035, time.January, 1, 0, 0, 0, 0, time.UTC)

// Cluster is a cluster of whole nodes.
type Cluster struct {
	T     *testing.T
	Net   memnet.Net
	Nodes []*Node

	network string
}

// Node is a node of a Cluster.
type Node struct {
	Host     *memnet.Host
	Config   node.Config
	Operator *api.Client // on the node's own host

	t    *testing.T
	stop func() // nil while the node is off
}

// RunCluster calls f on the simulated clock, with a cluster that has no nodes yet. network is that of node.Config.
func RunCluster(t *testing.T, network string, f func(*Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(Start))
		c := &Cluster{T: t, network: network}
		defer func() {
			for _, n := range slices.Backward(c.Nodes) {
				n.Stop()
			}
			time.Sleep(Day) // for the timers of libraries
		}()
		f(c)
	})
}

// AddNode starts another node, each in a region of its own.
func (c *Cluster) AddNode(nonVoter bool) *Node {
	t := c.T
	t.Helper()
	i := len(c.Nodes) + 1
	ip := fmt.Sprint("127.72.0.", i)
	n := &Node{t: t, Host: c.Net.Host(ip), Config: node.Defaults()}
	cfg := &n.Config
	cfg.ID, cfg.Region, cfg.DataDir, cfg.MeshListen, cfg.APIListen = fmt.Sprint("n", i), fmt.Sprint("r", i), t.TempDir(), ip+":7420", ip+":7421"
	cfg.NonVoter, cfg.Network, cfg.Sockets, cfg.Logger = nonVoter, c.network, n.Host, logger(cfg.ID)
	if i > 1 {
		var token api.CreateTokenResponse
		c.Nodes[0].Do(http.MethodPost, "/v1/tokens", api.CreateTokenRequest{Kind: api.TokenNode, Seats: 1, TTL: api.Duration(time.Hour)}, &token)
		cfg.Join, cfg.JoinToken = []string{c.Nodes[0].Config.MeshListen}, pki.RegistrationToken{ID: token.Token.ID, Secret: token.Secret, CA: token.Authority}.Encode()
	}
	c.Nodes = append(c.Nodes, n)
	n.Start()
	time.Sleep(20 * time.Second)
	b, err := os.ReadFile(c.Credential())
	require.NoError(t, err)
	var cred identity.Credential
	require.NoError(t, json.Unmarshal(b, &cred))
	local := &http.Client{Transport: &http.Transport{DialContext: n.Host.DialContext, DisableKeepAlives: true}}
	n.Operator = &api.Client{Servers: []string{"http://" + cfg.APIListen}, Key: cred.Key, HTTP: local}
	return n
}

// Credential returns the file with the admin's credential.
func (c *Cluster) Credential() string {
	return filepath.Join(c.Nodes[0].Config.DataDir, "operator.json")
}

// logger returns the logger of a node or an agent. It prints if REDFLAG_TEST_LOGS is set.
func logger(name string) hclog.Logger {
	if os.Getenv("REDFLAG_TEST_LOGS") == "" {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{Name: name, TimeFormat: "Mon Jan 2 15:04:05", TimeFn: func() time.Time { return time.Now().UTC() }})
}

// Start starts the node, unless it is running.
func (n *Node) Start() {
	n.t.Helper()
	if n.Running() {
		return
	}
	running, err := node.New(n.Config)
	require.NoError(n.t, err)
	n.stop = background(n.t, running.Run)
}

// Stop stops the node, if it is running.
func (n *Node) Stop() {
	if n.Running() {
		n.stop()
		n.stop = nil
	}
}

// Running reports whether the node is running.
func (n *Node) Running() bool { return n.stop != nil }

// Do sends a request of the admin, which must succeed.
func (n *Node) Do(method, path string, in, out any) {
	n.t.Helper()
	require.NoError(n.t, n.Operator.Do(n.t.Context(), method, path, in, out), path)
}

// background runs a node or an agent until stop is called.
func background(t *testing.T, run func(context.Context) error) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	return func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}
