package attack

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent"
	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
	"redflag/internal/wire/protocol"
	"redflag/node/replica"
	"redflag/publish"
	"redflag/trust"
	"redflag/trust/pki"
	"redflag/trust/signing"
)

// thief has the files of a stolen node.
type thief struct {
	creds   *pki.Credentials
	sealer  *pki.Sealer
	cluster state.Cluster
}

// steal copies the data directory of a stopped node.
func steal(t *testing.T, dir string) *thief {
	t.Helper()
	mine := filepath.Join(t.TempDir(), "copy")
	require.NoError(t, os.CopyFS(mine, os.DirFS(dir)))
	require.NoError(t, filepath.WalkDir(filepath.Join(mine, "identity"), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		return os.Chmod(path, 0o600)
	}))
	s := &thief{}
	var err error
	s.creds, err = pki.LoadCredentials(filepath.Join(mine, "identity"))
	require.NoError(t, err)
	key, err := os.ReadFile(filepath.Join(mine, "identity", "sealing.key"))
	require.NoError(t, err)
	s.sealer, err = pki.NewSealer(key)
	require.NoError(t, err)
	m, err := state.Open(filepath.Join(mine, "cluster", "state"))
	require.NoError(t, err)
	s.cluster, _ = m.Cluster()
	require.NoError(t, m.Close())
	return s
}

// impersonate signs a request as the first operator, and returns the error. The thief has the
// public half of the operator's key only.
func (s *thief) impersonate(t *testing.T, server string) api.Code {
	t.Helper()
	key := api.NewOperatorKey(s.cluster.ID, api.Founder)
	client := &api.Client{Servers: []string{server}, Key: &key, HTTP: http.DefaultClient}
	return api.CodeOf(client.Do(t.Context(), http.MethodGet, "/v1/operators", nil, nil))
}

// forge signs a certificate for a node with the CA's key, if the thief can decrypt that.
func (s *thief) forge(t *testing.T, id string) *pki.Credentials {
	t.Helper()
	caKey, err := s.sealer.Open(s.cluster.SealedCAKey, replica.SealCA)
	require.NoError(t, err)
	authority, err := pki.ParseIssuer(s.cluster.Authorities, caKey)
	require.NoError(t, err)
	dir := t.TempDir()
	key, err := pki.LoadOrCreateKey(filepath.Join(dir, pki.KeyFile))
	require.NoError(t, err)
	csr, err := pki.NewCSR(key)
	require.NoError(t, err)
	cert, err := authority.Sign(csr, pki.Identity{ClusterID: s.cluster.ID, Role: pki.RoleNode, ID: id, Region: "eu"}, time.Hour, time.Now())
	require.NoError(t, err)
	require.NoError(t, pki.SaveCredentials(dir, cert, s.cluster.Authorities))
	creds, err := pki.LoadCredentials(dir)
	require.NoError(t, err)
	return creds
}

// lie answers the polls of agents at the address of the stolen node: all other nodes are
// revoked, and the log is far ahead of theirs.
func (s *thief) lie(t *testing.T, addr string, others []string) (polls *atomic.Int64, stop func()) {
	t.Helper()
	polls = &atomic.Int64{}
	ln, err := net.Listen("tcp", addr)
	require.NoError(t, err)
	srv := &http.Server{ReadHeaderTimeout: time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/poll") {
			polls.Add(1)
		}
		_ = json.NewEncoder(w).Encode(api.PollResponse{
			Protocol: protocol.Current,
			NextPoll: api.Duration(200 * time.Millisecond), Index: 1 << 62, Now: time.Now(),
			Trust: &api.TrustNews{RevokedVersion: 1 << 62, Revoked: others},
		})
	})}
	go func() { _ = srv.Serve(tls.NewListener(ln, s.creds.ServerTLS(pki.ALPNHTTP))) }()
	stop = func() { _ = srv.Close() }
	t.Cleanup(stop)
	return polls, stop
}

// runAgent runs an agent until the test ends or calls stop.
func runAgent(t *testing.T, cfg agent.Config) (stop func()) {
	t.Helper()
	a, err := agent.New(cfg)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-done)
	})
	t.Cleanup(stop)
	return stop
}

// TestAttackWithStolenNode steals one of three real nodes. The thief lies to a real agent, and
// uses every key of the node before and after the ceremony of redflag nodes remove --stolen.
func TestAttackWithStolenNode(t *testing.T) {
	t.Parallel()
	tier.CI(t, "replaces the CA of three nodes and an agent")
	whole := t
	n1 := startNode(t)
	n1.set(api.SettingPromoteAfter, "0s")
	n1.join("n2", "eu")
	n3 := n1.join("n3", "ap")
	n1.set(api.SettingPollIdle, "1s")
	keys := filepath.Join(t.TempDir(), "keys")
	repo, err := publish.InitTrust(t.Context(), n1.operator, keys, signing.Plan{}, signing.Options{})
	require.NoError(t, err)
	seen := n1.token(5) // with free seats: the node has seen the secrets of all tokens
	machine := agent.Config{
		ID: "a1", Region: "ap", Nodes: []string{n3.mesh}, DataDir: t.TempDir(), SwarmAddr: "127.0.0.1:0", Version: "test",
		Token: pki.RegistrationToken{ID: seen.Token.ID, Secret: seen.Secret, CA: seen.Authority, RootHash: trust.RootHash(repo.First())}.Encode(),
	}
	stopAgent := runAgent(t, machine)
	polls := func() (node string) {
		var got api.Agent
		if n1.operator.Do(t.Context(), http.MethodGet, "/v1/agents/a1", nil, &got) == nil && got.Presence != nil {
			node = got.Presence.Node
		}
		return node
	}
	require.Eventually(t, func() bool { return polls() == "n3" }, testwait.Patience, 50*time.Millisecond)
	stopAgent() // while n3 is away, it would choose another node
	n3.stop()
	s := steal(t, n3.dir)
	var nodes []api.Node
	require.NoError(t, n1.operator.Do(t.Context(), http.MethodGet, "/v1/nodes", nil, &nodes))

	t.Run("agents are cut off from the other nodes", func(t *testing.T) {
		var others []string
		for _, n := range nodes {
			if n.ID != "n3" {
				others = append(others, n.KeyID)
			}
		}
		lies, stop := s.lie(t, n3.mesh, others)
		runAgent(whole, machine) // the new CA waits for it
		require.Eventually(t, func() bool { return lies.Load() > 2 }, testwait.Patience, 50*time.Millisecond)
		stop()
		require.Eventually(t, func() bool {
			var log struct {
				Items []api.AuditRecord `json:"items"`
			}
			err := n1.operator.Do(t.Context(), http.MethodGet, "/v1/audit?limit=1000", nil, &log)
			return err == nil && slices.ContainsFunc(log.Items, func(r api.AuditRecord) bool { return r.Who == "agent a1" && r.Action == "refused: trust" })
		}, testwait.Patience, 100*time.Millisecond, "the agent does not return, or does not report the lie")
	})

	n1.t = t
	do := func(method, path string, out any) {
		t.Helper()
		require.NoError(t, n1.operator.Do(t.Context(), method, path, nil, out), path)
	}
	do(http.MethodDelete, "/v1/nodes/n3?stolen=true", nil)
	do(http.MethodPost, "/v1/sealing-key/rotate", nil)
	do(http.MethodPost, "/v1/ca/rotate", nil)
	var theft api.Theft
	require.Eventually(t, func() bool {
		do(http.MethodGet, "/v1/nodes/n3/theft", &theft)
		return !slices.Contains(theft.Left, api.TheftCA)
	}, testwait.Patience, 200*time.Millisecond, "the CA is not replaced")
	for _, c := range theft.Changes {
		if c.Kind == "token" {
			do(http.MethodDelete, "/v1/tokens/"+c.Name, nil)
		}
	}

	t.Run("a request of the first operator", func(t *testing.T) {
		require.Equal(t, api.CodeUnauthenticated, s.impersonate(t, n1.operator.Servers[0]))
	})
	t.Run("the certificate of the node, and forged ones", func(t *testing.T) {
		n1.t = t
		now, err := pki.LoadCredentials(filepath.Join(n1.dir, "identity"))
		require.NoError(t, err)
		for name, creds := range map[string]*pki.Credentials{"own": s.creds, "forged": s.forge(t, "n2")} {
			// The new CA is public. Without it the thief would refuse the node, not the node the thief.
			require.NoError(t, creds.Renew(nil, slices.Concat(creds.Authorities(), now.Authorities())))
			for _, path := range []string{"/v1/mesh/probe", "/v1/tuf/1.root.json"} {
				ask := func() error {
					return n1.client(creds.NodeClientTLS(pki.ALPNHTTP)).Do(t.Context(), http.MethodGet, path, nil, nil)
				}
				require.Error(t, ask(), "%s: %s", name, path)
				require.Eventually(t, func() bool { return strings.Contains(fmt.Sprint(ask()), "unknown certificate authority") },
					testwait.Patience, 100*time.Millisecond, "%s: %s: the node trusts the old CA", name, path)
			}
		}
	})
	t.Run("a registration token that the node has seen", func(t *testing.T) {
		n1.t = t
		fresh := n1.token(1) // has the public key of the new CA
		seen.Authority = fresh.Authority
		_, err := n1.enrol(seen, "planted", nil)
		require.Equal(t, api.CodeDenied, api.CodeOf(err), "%v", err)
	})
	t.Run("the sealing key opens the present secrets", func(t *testing.T) {
		n1.stop()
		now := steal(t, n1.dir)
		_, err := s.sealer.Open(now.cluster.SealedCAKey, replica.SealCA)
		require.ErrorIs(t, err, pki.ErrUnseal)
		_, err = s.sealer.Open(now.cluster.SealedOnlineKey, replica.SealOnline)
		require.ErrorIs(t, err, pki.ErrUnseal)
	})
}
