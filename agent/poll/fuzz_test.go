package poll

import (
	"context"
	"encoding/json"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/cluster/identity"
	"redflag/agent/cluster/nodes"
	"redflag/agent/execute"
	"redflag/agent/fetch/swarm"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/trust/pki"
)

// testCredentials returns the credentials of an agent in a new cluster.
func testCredentials(tb testing.TB) *pki.Credentials {
	tb.Helper()
	dir := filepath.Join(tb.TempDir(), "identity")
	authority, err := pki.NewAuthority("c1", time.Now())
	require.NoError(tb, err)
	key, err := pki.LoadOrCreateKey(filepath.Join(dir, pki.KeyFile))
	require.NoError(tb, err)
	csr, err := pki.NewCSR(key)
	require.NoError(tb, err)
	cert, err := authority.Sign(csr, pki.Identity{ClusterID: "c1", Role: pki.RoleAgent, ID: "a1", Region: "eu"}, time.Hour, time.Now())
	require.NoError(tb, err)
	require.NoError(tb, pki.SaveCredentials(dir, cert, authority.CertificatePEM()))
	creds, err := pki.LoadCredentials(dir)
	require.NoError(tb, err)
	return creds
}

// testPoller returns the Poller of a new agent that knows no node.
func testPoller(tb testing.TB) *Poller {
	tb.Helper()
	j, err := journal.Open(filepath.Join(tb.TempDir(), "journal.db"))
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = j.Close() })
	log := hclog.NewNullLogger()
	clk, err := identity.OpenClock(filepath.Join(tb.TempDir(), "clock"))
	require.NoError(tb, err)
	member, err := identity.OpenMembership(tb.TempDir(), testCredentials(tb), "", clk, log)
	require.NoError(tb, err)
	p := New(Config{
		Membership: member, Clock: clk, ID: "a1", Journal: j, Limits: swarm.NewLimits(swarm.LimitsConfig{Logger: log}), Logger: log,
		Client: nodes.NewClient(nodes.NewList("eu", nil, nil), nil, log),
		Save:   func(nodes.LastPoll) error { return nil },
	})
	p.Executor = execute.New(execute.Config{Journal: j, Logger: log})
	return p
}

// FuzzPollReply handles arbitrary replies of a node.
func FuzzPollReply(f *testing.F) {
	f.Add([]byte(`{"commands":[{"id":"r1:a1","kind":"install","artifact":"app","version":"1"}],"next_poll":"5s"}`))
	f.Add([]byte(`{"commands":[{"id":"","agent_id":"x"}],"accepted":["x"],"rejected":[{"id":"y"}],"next_poll":"-1s"}`))
	f.Add([]byte(`{"nodes":[{"id":"n1","addr":":"},{"id":"n2","addr":"h:1"}],"settings":{"download_limit":"1bit"},"index":18446744073709551615}`))
	p := testPoller(f)
	offline, cancel := context.WithCancel(f.Context())
	cancel() // it must not connect to the nodes that the replies name
	f.Fuzz(func(t *testing.T, reply []byte) {
		var resp api.PollResponse
		if json.Unmarshal(reply, &resp) != nil {
			return
		}
		require.NoError(t, p.handleReply(offline, &api.PollRequest{Reports: []api.Report{{ID: "y", CommandID: "r1:a1"}}}, &resp))
		next := nextPoll(resp.NextPoll)
		require.GreaterOrEqual(t, next, pollGap)
		require.LessOrEqual(t, next, pollLimit)
		for _, n := range p.client.Nodes.Ranked() {
			require.NoError(t, nodes.CheckAddr(n.Addr))
		}
	})
}
