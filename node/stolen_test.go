package node

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/testissuer"
	"redflag/internal/testing/tier"
	"redflag/node/replica"
	"redflag/trust/pki"
)

// refusalWait is longer than a node's wait for the enrolment of an unknown node, and shorter than
// the time for which gossip lets an admitted connection stay silent.
const refusalWait = 8 * time.Second

// forged returns a certificate that the cluster's CA has signed for a key that was never
// enrolled. An attacker with a stolen CA key can make one.
func (r *running) forged(role pki.Role, id string) *pki.Credentials {
	r.t.Helper()
	dir := r.t.TempDir()
	key, err := pki.LoadOrCreateKey(filepath.Join(dir, pki.KeyFile))
	require.NoError(r.t, err)
	csr, err := pki.NewCSR(key)
	require.NoError(r.t, err)
	cert, cluster, err := r.node.members.Certify(csr, role, id, "eu")
	require.NoError(r.t, err)
	require.NoError(r.t, pki.SaveCredentials(dir, cert, cluster.Authorities))
	creds, err := pki.LoadCredentials(dir)
	require.NoError(r.t, err)
	return creds
}

// refused reports whether the mesh port closes a connection for a protocol.
func (r *running) refused(creds *pki.Credentials, proto string) bool {
	r.t.Helper()
	conn, err := tls.Dial("tcp", r.mesh, creds.NodeClientTLS(proto))
	if err != nil {
		return true
	}
	defer conn.Close()
	assert.NoError(r.t, conn.SetReadDeadline(time.Now().Add(refusalWait)))
	_, err = conn.Read(make([]byte, 1))
	timeout, ok := err.(interface{ Timeout() bool })
	return err != nil && (!ok || !timeout.Timeout())
}

// The CA's key is not enough to pass as a node: the key of the certificate must be enrolled
// under the node's ID.
func TestForgedNodeIsRefused(t *testing.T) {
	t.Parallel()
	r := start(t)
	var attempts sync.WaitGroup // each attempt of n9 takes seconds, while the node waits for n9's enrolment
	defer attempts.Wait()
	for _, id := range []string{"n1", "n9"} {
		creds := r.forged(pki.RoleNode, id)
		client := r.meshClient(creds.NodeClientTLS(pki.ALPNHTTP))
		attempts.Go(func() { assert.True(t, r.refused(creds, pki.ALPNRaft), "%s speaks Raft", id) })
		attempts.Go(func() { assert.True(t, r.refused(creds, pki.ALPNGossip), "%s gossips", id) })
		attempts.Go(func() {
			assert.Error(t, client.Do(t.Context(), http.MethodGet, "/v1/mesh/health", nil, nil), "%s asks", id)
		})
	}
	agent := r.forged(pki.RoleAgent, "a9")
	require.True(t, r.refused(agent, pki.ALPNRaft))
	require.Error(t, r.meshClient(agent.NodeClientTLS(pki.ALPNHTTP)).Do(t.Context(), http.MethodPost, "/v1/agents/a9/poll", api.PollRequest{}, nil))
}

// When a stolen node is removed while it runs, the other nodes close its connections and accept
// no new ones.
func TestStolenNodeIsDisconnected(t *testing.T) {
	t.Parallel()
	tier.CI(t, "starts four nodes")
	r := startWith(t, patient)
	n2 := r.join("n2", patient)
	thief := r.join("n3", func(c *Config) { c.RaftTimeout = time.Second }) // n3 soon notices the loss of its leader
	remove := func(query string) error {
		return r.operator.Do(t.Context(), http.MethodDelete, "/v1/nodes/n3"+query, nil, nil)
	}
	require.Equal(t, api.CodeConflict, api.CodeOf(remove("")), "a running node must not be removed by mistake")
	require.NoError(t, remove("?stolen=true"))
	require.True(t, eventually(func() bool { return thief.check("raft").Status == api.StatusCritical }), "it is still connected to the leader")
	require.True(t, eventually(func() bool { return len(r.node.replica.Cluster.Status().Voters) == 2 }))
	require.True(t, r.refused(thief.node.identity.Credentials(), pki.ALPNRaft))
	before := r.node.replica.State().Settings().Version
	require.NoError(t, r.operator.Do(t.Context(), http.MethodPatch, "/v1/settings",
		api.SettingsChange{Values: map[api.SettingKey]string{api.SettingPollIdle: "30s"}}, nil), "the other nodes continue")
	require.LessOrEqual(t, thief.node.replica.State().Settings().Version, before, "the stolen node must not receive changes")

	stolen, err := thief.node.identity.SealingKeys().Sealer("")
	require.NoError(t, err)
	left := func() []api.TheftKey {
		var theft api.Theft
		require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/nodes/n3/theft", nil, &theft))
		require.NotEmpty(t, theft.Changes, "the founder's key may have been on the node")
		return theft.Left
	}
	require.Equal(t, []api.TheftKey{api.TheftSealingKey, api.TheftCA, api.TheftOnlineKey}, left())
	require.NoError(t, r.operator.Do(t.Context(), http.MethodPost, "/v1/sealing-key/rotate", nil, nil))
	require.Equal(t, []api.TheftKey{api.TheftCA, api.TheftOnlineKey}, left())
	require.Equal(t, "redflag nodes remove n3 --stolen", r.check("certificates").Advice)
	cluster, _ := r.node.replica.State().Cluster()
	_, err = stolen.Open(cluster.SealedCAKey, replica.SealCA)
	require.ErrorIs(t, err, pki.ErrUnseal)
	for _, path := range []string{"/v1/mesh/sealing-key/" + cluster.SealingKey, "/v1/tuf/timestamp.json"} {
		require.Error(t, r.meshClient(thief.node.identity.Credentials().NodeClientTLS(pki.ALPNHTTP)).Do(t.Context(), http.MethodGet, path, nil, nil))
	}
	for _, n := range []*running{n2, r.join("n4", patient)} {
		_, err = n.node.identity.SealingKeys().Open(cluster.SealedCAKey, replica.SealCA)
		require.NoError(t, err)
	}
}

// The response to a joining node contains the sealing key. After the token is revoked, a
// recorded request must not get another one.
func TestRecordedJoinIsRefused(t *testing.T) {
	t.Parallel()
	r := start(t)
	token := r.token(api.CreateTokenRequest{Kind: api.TokenNode, Seats: 1, TTL: api.Duration(time.Hour)})
	key, err := pki.LoadOrCreateKey(filepath.Join(t.TempDir(), pki.KeyFile))
	require.NoError(t, err)
	csr, err := pki.NewCSR(key)
	require.NoError(t, err)
	mesh, err := net.Listen("tcp", "127.0.0.1:0") // the cluster connects to a node that joins
	require.NoError(t, err)
	defer mesh.Close()
	req := api.EnrolNodeRequest{TokenID: token.Token.ID, Secret: token.Secret, NodeID: "n2", Region: "eu", MeshAddr: mesh.Addr().String(), CSR: csr, Level: state.Level}
	var resp api.EnrolNodeResponse
	join := func() error { return r.stranger().Do(t.Context(), http.MethodPost, "/v1/enrol/node", req, &resp) }
	req.Level = 0 // earlier versions do not send it, and would stop at the first entry that they do not know
	refused := join()
	require.Equal(t, api.CodeConflict, api.CodeOf(refused))
	require.ErrorContains(t, refused, "too old")
	require.Len(t, r.node.replica.State().Nodes(), 1, "nothing waits for the refused node")
	req.Level = state.Level
	require.NoError(t, join())
	require.NoError(t, join(), "a repeated request uses no second seat")
	require.NotEmpty(t, resp.SealingKey)
	require.NoError(t, r.operator.Do(t.Context(), http.MethodDelete, "/v1/tokens/"+token.Token.ID, nil, nil))
	require.Equal(t, api.CodeDenied, api.CodeOf(join()))
}

// The thief of a node has its keys, sees the tokens that it receives, and writes to the log past all handlers.
func TestStolenNodeSignsNobodyIn(t *testing.T) {
	t.Parallel()
	r := startWith(t, patient)
	honest := r.join("n2", nonVoter)
	c, st := r.letIn("n1", "n2"), r.node.replica.State()
	writes := func(typ state.EntryType, entry any) error {
		result, err := r.node.replica.Cluster.Propose(t.Context(), typ, entry)
		return cmp.Or(err, result.Err())
	}
	signsIn := func(req api.SignInRequest) error {
		return writes(state.TypeSignIn, state.SignIn{Request: req, Node: "n1"})
	}
	change := func(key api.OperatorKey) error {
		values := map[api.SettingKey]string{api.SettingPollIdle: "30s"}
		body, err := json.Marshal(api.SettingsChange{Values: values})
		require.NoError(t, err)
		entry, err := state.Sign(key.Request(http.MethodPatch, "/v1/settings", body, time.Now()), state.EditSettings{Layer: "cluster", Values: values, By: key.Operator})
		require.NoError(t, err)
		return writes(state.TypeSigned, entry)
	}
	anna := c.ticket("anna")
	session := c.signIn(anna)
	viewer := c.signIn(c.ticket("bo", testissuer.Claims{"aud": "page"}))
	require.NoError(t, change(*session.Key), "this is how an admin's change looks")
	require.NoError(t, session.Do(t.Context(), http.MethodDelete, "/v1/sign-in", nil, nil))
	people, settings, thief := st.People(), st.Settings().Version, c.ticket("eve")

	for name, attempt := range map[string]func(*require.Assertions){
		"a swapped key": func(must *require.Assertions) {
			received := c.ticket("cleo")
			received.PublicKey = thief.PublicKey
			must.ErrorContains(signsIn(received.SignInRequest), "issued for another key")
		},
		"a replayed token": func(must *require.Assertions) {
			must.ErrorContains(signsIn(anna.SignInRequest), "was used before")
			must.ErrorContains(change(*session.Key), "has ended")
		},
		"a token for another cluster": func(must *require.Assertions) { // whose thief has chosen the key
			elsewhere := thief
			elsewhere.Token = c.ticket("cleo", testissuer.Claims{"nonce": api.KeyBinding("another", thief.PublicKey)}).Token
			must.ErrorContains(signsIn(elsewhere.SignInRequest), "another cluster")
		},
		"one lying witness": func(must *require.Assertions) {
			forger := &company{running: r, issuer: testissuer.New(t, c.issuer.URL), provider: c.provider}
			states := func(node string, times int) error {
				e := state.WitnessKeys{Provider: c.provider.Name, NodeID: node, Number: c.stored().Statements[node].Number + 1}
				e.Keys = append(c.issuer.Keys(), slices.Repeat(forger.issuer.Keys(), times)...)
				e.PublicKey, e.Signature = r.node.identity.Credentials().Sign(e.Claim(c.stored()))
				return writes(state.TypeWitnessKeys, e)
			}
			must.NoError(states("n1", 2))
			must.ErrorContains(states("n2", 1), "not stated by a witness")
			must.ErrorContains(signsIn(forger.ticket("eve").SignInRequest), "a key that the cluster does not know")
			forger.provider.Keys = forger.issuer.Keys()
			must.Equal(api.CodeDenied, api.CodeOf(writes(state.TypePutProvider, state.PutProvider{Provider: forger.provider})))
		},
		"a viewer's token for a change": func(must *require.Assertions) { // the node's page has chosen this key, for somebody in the group of admins
			must.Equal(api.CodeDenied, api.CodeOf(change(*viewer.Key)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			attempt(require.New(t))
			applied, other := st.Applied(), honest.node.replica.State()
			require.True(t, eventually(func() bool { return other.Applied() >= applied }))
			require.Equal(t, people, other.People())
			require.Equal(t, settings, other.Settings().Version)
			p, _ := other.Provider(c.provider.Name)
			require.Equal(t, c.issuer.Keys(), p.AcceptedKeys())
		})
	}
}
