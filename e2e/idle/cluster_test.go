package idle

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/memnet"
	"redflag/internal/sockets"
	"redflag/node"
	"redflag/node/identity"
	"redflag/trust/pki"
)

// simulated is a cluster of whole nodes on a network in memory. It needs a bubble of package synctest.
type simulated struct {
	t       *testing.T
	net     memnet.Net
	network string
	nodes   []*simulatedNode
}

type simulatedNode struct {
	host     *cable
	cfg      node.Config
	operator *api.Client
	stop     func()
}

// add starts another node, each in a region of its own.
func (s *simulated) add(nonVoter bool) *simulatedNode {
	s.t.Helper()
	i := len(s.nodes) + 1
	ip := fmt.Sprint("127.72.0.", i)
	n := &simulatedNode{host: &cable{Host: s.net.Host(ip)}, cfg: node.Defaults()}
	c := &n.cfg
	c.ID, c.Region, c.DataDir, c.MeshListen, c.APIListen = fmt.Sprint("n", i), fmt.Sprint("r", i), s.t.TempDir(), ip+":7420", ip+":7421"
	c.NonVoter, c.Network, c.Sockets, c.Logger = nonVoter, s.network, n.host, hclog.NewNullLogger()
	if i > 1 {
		var token api.CreateTokenResponse
		s.nodes[0].do(s.t, http.MethodPost, "/v1/tokens", api.CreateTokenRequest{Kind: api.TokenNode, Seats: 1, TTL: api.Duration(time.Hour)}, &token)
		c.Join, c.JoinToken = []string{s.nodes[0].cfg.MeshListen}, pki.RegistrationToken{ID: token.Token.ID, Secret: token.Secret, CA: token.Authority}.Encode()
	}
	s.nodes = append(s.nodes, n)
	n.start(s.t)
	time.Sleep(20 * time.Second)
	b, err := os.ReadFile(filepath.Join(s.nodes[0].cfg.DataDir, "operator.json"))
	require.NoError(s.t, err)
	var cred identity.Credential
	require.NoError(s.t, json.Unmarshal(b, &cred))
	local := &http.Client{Transport: &http.Transport{DialContext: n.host.DialContext, DisableKeepAlives: true}}
	n.operator = &api.Client{Servers: []string{"http://" + c.APIListen}, Key: cred.Key, HTTP: local}
	return n
}

func (n *simulatedNode) start(t *testing.T) {
	t.Helper()
	running, err := node.New(n.cfg)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- running.Run(ctx) }()
	n.stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-done)
	})
}

func (n *simulatedNode) do(t *testing.T, method, path string, in, out any) {
	t.Helper()
	require.NoError(t, n.operator.Do(t.Context(), method, path, in, out))
}

// sees reports whether the node lists another one as alive.
func (n *simulatedNode) sees(t *testing.T, id string) bool {
	t.Helper()
	var all []api.Node
	n.do(t, http.MethodGet, "/v1/nodes", nil, &all)
	return slices.ContainsFunc(all, func(m api.Node) bool { return m.ID == id && m.Alive })
}

func (n *simulatedNode) health(t *testing.T) (own api.Health) {
	t.Helper()
	n.do(t, http.MethodGet, "/v1/health", nil, &own)
	return own
}

// check returns the result of one of the node's health checks.
func (n *simulatedNode) check(t *testing.T, name string) api.Check {
	t.Helper()
	own := n.health(t)
	return own.Checks[slices.IndexFunc(own.Checks, func(c api.Check) bool { return c.Name == name })]
}

// simulate runs f with a cluster of voters and a last node without a vote, once it has come to rest.
func simulate(t *testing.T, network string, voters int, f func(*simulated)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(identity.BuiltAfter())) // nodes distrust an earlier clock
		s := &simulated{t: t, network: network}
		defer func() {
			for _, n := range slices.Backward(s.nodes) {
				n.stop()
			}
			time.Sleep(time.Hour) // for the timers of libraries
		}()
		for range voters {
			s.add(false)
		}
		s.add(true)
		time.Sleep(3 * time.Minute)
		f(s)
	})
}

// within waits for a condition, and logs how long that took.
func within(t *testing.T, limit time.Duration, what string, condition func() bool) {
	t.Helper()
	began := time.Now()
	for !condition() {
		require.Less(t, time.Since(began), limit, what)
		time.Sleep(limit / 50)
	}
	t.Log(what, "after", time.Since(began))
}

// cable is the link of a host to its mesh port and from it. While it is cut, everything on it gets lost.
type cable struct {
	*memnet.Host
	cut atomic.Bool
}

func (c *cable) Dial(ctx context.Context, d *net.Dialer, network, addr string) (net.Conn, error) {
	conn, err := c.Host.Dial(ctx, d, network, addr)
	if err != nil {
		return nil, err
	}
	return cabled{conn, c}, nil
}

func (c *cable) Listen(ctx context.Context, lc *net.ListenConfig, network, addr string) (net.Listener, error) {
	ln, err := c.Host.Listen(ctx, lc, network, addr)
	if err != nil || !strings.HasSuffix(addr, ":7420") {
		return ln, err
	}
	return cabledListener{ln, c}, nil
}

type cabledListener struct {
	net.Listener
	cable *cable
}

func (l cabledListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return cabled{conn, l.cable}, err
}

type cabled struct {
	net.Conn
	cable *cable
}

func (c cabled) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.cable.cut.Load() {
			return n, err
		}
	}
}

func (c cabled) Write(p []byte) (int, error) {
	if c.cable.cut.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c cabled) SetKeepAliveConfig(cfg net.KeepAliveConfig) error {
	sockets.KeepAlive(c.Conn, cfg)
	return nil
}
