// Package replicatest gives tests of handlers a replicated state: a real Raft cluster of one
// node in this process, without the other parts of a node.
//
// It must never be imported outside of tests.
package replicatest

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus"
	"redflag/consensus/consensustest"
	"redflag/consensus/state"
	"redflag/internal/testing/testwait"
	"redflag/node/observed"
	"redflag/node/replica"
	"redflag/node/web"
	"redflag/trust/pki"
)

// Region is the region of the node and of its agents.
const Region = "eu"

// Replica is the replica of a new cluster. Its methods fail the test if they do not
// succeed.
type Replica struct {
	*replica.Replica
	// Token is the API token of the first operator.
	Token string
	t     testing.TB
}

// New starts a cluster of one node, which stops when the test ends.
func New(tb testing.TB) *Replica {
	tb.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(tb, err)
	der, err := x509.MarshalPKIXPublicKey(public)
	require.NoError(tb, err)
	withKey := func(cfg *consensus.Config) {
		cfg.Sign = func(text []byte) ([]byte, []byte) { return der, ed25519.Sign(private, text) }
	}
	r := &Replica{t: tb, Token: pki.NewSecret(), Replica: &replica.Replica{
		Self:    replica.Self{ID: consensustest.Name(0), Region: Region, DataDir: tb.TempDir(), MeshAddr: "127.0.0.1:7420"},
		Cluster: consensustest.NewCluster(tb, 1, withKey).Node(0),
	}}
	ca, err := pki.NewAuthority("rf-test", time.Now())
	require.NoError(tb, err)
	r.Must(state.TypeInitCluster, state.InitCluster{
		ClusterID: "rf-test", Authorities: ca.CertificatePEM(), OperatorTokenHash: pki.HashSecret(r.Token),
	})
	r.Must(state.TypePutNode, state.PutNode{Node: api.Node{ID: r.ID, Region: r.Region, MeshAddr: r.MeshAddr, KeyID: keyID(string(der))}})
	require.Eventually(tb, func() bool { return r.State().Level() == state.Level }, testwait.Patience, 5*time.Millisecond,
		"the cluster does not accept all entries of this version")
	return r
}

// Observed opens the node's store of observations, which is closed when the test ends.
func (r *Replica) Observed() *observed.Store {
	r.t.Helper()
	store, err := observed.Open(r.t.Context(), r.Path("observed.db"), hclog.NewNullLogger())
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = store.Close() })
	return store
}

// keyID returns the ID of a key that nobody has.
func keyID(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:])
}

// Must proposes a change.
func (r *Replica) Must(typ state.EntryType, entry any) {
	r.t.Helper()
	_, err := r.Propose(r.t.Context(), typ, entry)
	require.NoError(r.t, err)
}

// Enrol adds an agent to the replicated state. The agent has no certificate.
func (r *Replica) Enrol(id string) {
	r.t.Helper()
	r.enrol(id, id)
}

// EnrolAgain gives the ID of a revoked agent to a new machine.
func (r *Replica) EnrolAgain(id string) {
	r.t.Helper()
	r.enrol(id, id+"-again")
}

func (r *Replica) enrol(id, key string) {
	r.t.Helper()
	token, secret := "t-"+key, pki.HashSecret(key)
	r.Must(state.TypeCreateToken, state.CreateToken{
		Token: api.Token{ID: token, Kind: api.TokenAgent, Seats: 1}, SecretHash: secret, TTL: time.Hour,
	})
	r.Must(state.TypeEnrolAgent, state.EnrolAgent{
		Agent: api.Agent{ID: id, Region: Region, KeyID: keyID(key)}, TokenID: token, TokenSecretHash: secret,
	})
}

// Serve serves handlers by the patterns of their routes and returns a client for them.
// Requests need no token.
func Serve(tb testing.TB, routes map[string]web.Handler) *api.Client {
	tb.Helper()
	srv := web.NewServer(consensustest.Name(0), hclog.NewNullLogger(), func(string, int, time.Duration) {})
	mux := http.NewServeMux()
	for pattern, h := range routes {
		mux.Handle(pattern, srv.Serve(api.MaxBody, h))
	}
	s := httptest.NewServer(mux)
	tb.Cleanup(s.Close)
	return &api.Client{Servers: []string{s.URL}, HTTP: s.Client()}
}
