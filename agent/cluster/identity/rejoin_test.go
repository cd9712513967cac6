package identity

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/cluster/nodes"
	"redflag/api"
	"redflag/internal/wire/rootoffer"
	"redflag/trust"
	"redflag/trust/pki"
	"redflag/trust/trusttest"
)

// A thief has the CA that the cluster has replaced, and answers at the address of a node as if a backup was restored.
func TestOnlyTheRootKeysNameAnotherCA(t *testing.T) {
	t.Parallel()
	old, err := pki.NewAuthority("c1", time.Now().Add(-48*time.Hour))
	require.NoError(t, err)
	present, err := pki.NewAuthority("c1", time.Now().Add(-24*time.Hour))
	require.NoError(t, err)
	agent := pki.Identity{ClusterID: "c1", Role: pki.RoleAgent, ID: "a1", Region: "eu"}
	_, nodeCreds := member(t, old, pki.Identity{ClusterID: "c1", Role: pki.RoleNode, ID: "n1", Region: "eu"}, time.Now())
	var secondRoot atomic.Pointer[[]byte]
	var requests atomic.Int32
	conf := nodeCreds.ServerTLS(pki.ALPNHTTP)
	rootoffer.Serve(conf, func(file string) ([]byte, bool) {
		if root := secondRoot.Load(); root != nil && file == "2.root.json" {
			return *root, true
		}
		return nil, false
	})
	addr := serveTLS(t, conf, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		var req api.RenewRequest
		_ = json.NewDecoder(r.Body).Decode(&req)
		cert, _ := old.Sign(req.CSR, agent, time.Hour, time.Now())
		_ = json.NewEncoder(w).Encode(api.RenewResponse{Certificate: cert, Authorities: old.CertificatePEM()})
	})

	dir, creds := member(t, present, agent, time.Now())
	clock, err := OpenClock(filepath.Join(dir, "clock.json"))
	require.NoError(t, err)
	m, err := OpenMembership(dir, creds, "", clock, hclog.NewNullLogger())
	require.NoError(t, err)
	repo := trusttest.NewRepository(t)
	r := &Rejoiner{
		Config: Config{Logger: hclog.NewNullLogger()}, Membership: m, Targets: NewTargets(dir, repo.Fetch, nil),
		Nodes: nodes.NewList("eu", []string{addr}, nil),
	}
	require.NoError(t, r.Targets.pinRoot(trust.RootHash(repo.Root()), repo.Root()))
	bundle, err := pki.Bundle(old.CertificatePEM())
	require.NoError(t, err)
	named := func(by *trusttest.Repository, at time.Time) {
		root := by.RootNaming(trust.NamedCA{Key: bundle[0].Key, At: at})
		secondRoot.Store(&root)
	}

	require.ErrorContains(t, r.attempt(t.Context(), api.CodeUnavailable), "has another CA", "no root names it")
	named(trusttest.NewRepository(t), time.Now())
	require.ErrorIs(t, r.attempt(t.Context(), api.CodeUnavailable), errNotRestored, "other keys name it")
	named(repo, time.Now().Add(-36*time.Hour))
	require.ErrorContains(t, r.attempt(t.Context(), api.CodeUnavailable), "has another CA", "it was named before it was replaced")
	secondRoot.Store(new(bytes.Repeat([]byte(" "), trust.MaxRootLength)))
	require.ErrorIs(t, r.attempt(t.Context(), api.CodeUnavailable), errNotRestored, "it is no root")
	require.Equal(t, present.CertificatePEM(), creds.Authorities())
	require.Zero(t, requests.Load(), "the agent has talked to a server that it could not verify")

	named(repo, time.Now())
	require.NoError(t, r.attempt(t.Context(), api.CodeUnavailable))
	require.Equal(t, old.CertificatePEM(), creds.Authorities())
}

// member returns the data directory and the credentials of a member whose certificate lasts for an hour.
func member(t *testing.T, ca *pki.Authority, id pki.Identity, from time.Time) (string, *pki.Credentials) {
	t.Helper()
	dir := t.TempDir()
	key, err := pki.LoadOrCreateKey(filepath.Join(dir, "identity", pki.KeyFile))
	require.NoError(t, err)
	csr, err := pki.NewCSR(key)
	require.NoError(t, err)
	cert, err := ca.Sign(csr, id, time.Hour, from)
	require.NoError(t, err)
	require.NoError(t, pki.SaveCredentials(filepath.Join(dir, "identity"), cert, ca.CertificatePEM()))
	creds, err := pki.LoadCredentials(filepath.Join(dir, "identity"))
	require.NoError(t, err)
	return dir, creds
}

// serveAs answers with a node's credentials, and returns the address.
func serveAs(t *testing.T, creds *pki.Credentials, h http.HandlerFunc) string {
	t.Helper()
	return serveTLS(t, creds.ServerTLS(pki.ALPNHTTP), h)
}

func serveTLS(t *testing.T, conf *tls.Config, h http.HandlerFunc) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	srv := &http.Server{ReadHeaderTimeout: time.Minute, Handler: h}
	go func() { _ = srv.Serve(tls.NewListener(ln, conf)) }()
	t.Cleanup(func() { _ = srv.Close() })
	return ln.Addr().String()
}
