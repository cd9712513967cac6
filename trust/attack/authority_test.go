package attack

import (
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/testwait"
	"redflag/trust/pki"
)

// enrolNode enrols a node that never runs, and returns a client with its certificate.
func (n *realNode) enrolNode(id string) *api.Client {
	n.t.Helper()
	var token api.CreateTokenResponse
	require.NoError(n.t, n.operator.Do(n.t.Context(), http.MethodPost, "/v1/tokens",
		api.CreateTokenRequest{Kind: api.TokenNode, Seats: 1, TTL: api.Duration(time.Hour)}, &token))
	dir := n.t.TempDir()
	key, err := pki.LoadOrCreateKey(filepath.Join(dir, pki.KeyFile))
	require.NoError(n.t, err)
	csr, err := pki.NewCSR(key)
	require.NoError(n.t, err)
	mesh, err := net.Listen("tcp", "127.0.0.1:0") // the cluster connects to a node that joins
	require.NoError(n.t, err)
	defer mesh.Close()
	var enrolled api.EnrolNodeResponse
	require.NoError(n.t, n.stranger(token.Authority).Do(n.t.Context(), http.MethodPost, "/v1/enrol/node", api.EnrolNodeRequest{
		TokenID: token.Token.ID, Secret: token.Secret, NodeID: id, Region: "eu", MeshAddr: mesh.Addr().String(), CSR: csr, Level: state.Level,
	}, &enrolled))
	require.NoError(n.t, pki.SaveCredentials(dir, enrolled.Certificate, enrolled.Authorities))
	creds, err := pki.LoadCredentials(dir)
	require.NoError(n.t, err)
	return n.client(creds.NodeClientTLS(pki.ALPNHTTP))
}

// nodeGovernsCluster proposes changes with the credentials of a stolen node that is still a
// member: changes of its own, and one that an operator has signed in another form.
func nodeGovernsCluster(t *testing.T, n *realNode) {
	t.Helper()
	thief := n.enrolNode("stolen")
	propose := func(typ state.EntryType, entry any) error {
		b, err := state.EncodeEntry(typ, time.Now(), entry)
		require.NoError(t, err)
		_, err = thief.Exchange(t.Context(), "/v1/mesh/propose", "application/cbor", b, api.MaxBody)
		return err
	}
	eve := api.NewOperatorKey(n.operator.Key.Cluster, "eve")
	token := state.CreateToken{Token: api.Token{ID: "t9", Kind: api.TokenNode, Seats: 9}, SecretHash: pki.HashSecret("s"), TTL: time.Hour}
	body, err := json.Marshal(api.CreateTokenRequest{Kind: api.TokenNode, Seats: 1, TTL: api.Duration(time.Hour)})
	require.NoError(t, err)
	altered, err := state.Sign(n.operator.Key.Request(http.MethodPost, "/v1/tokens", body, time.Now()), token)
	require.NoError(t, err)
	altered.Node = "stolen"
	for name, entry := range map[string]struct {
		typ  state.EntryType
		body any
	}{
		"an operator": {state.TypePutOperator, state.PutOperator{Operator: api.Operator{ID: "eve", Role: api.OperatorAdmin}, PublicKey: eve.Public()}},
		"a token":     {state.TypeCreateToken, token},
		"a setting":   {state.TypeEditSettings, state.EditSettings{Values: map[api.SettingKey]string{api.SettingPollIdle: "1h"}}},
		"a rollout": {state.TypeCreateRollout, state.CreateRollout{
			ID: "r9", Kind: api.KindReboot, Selector: api.Selector{All: true}, Plan: &api.Plan{Dynamic: true},
		}},
		"the removal of a node": {state.TypeRemoveNode, state.RemoveNode{ID: "n1"}},
		"the level of a node":   {state.TypeAnnounce, state.Announce{NodeID: "n1", Level: 1 << 20}},
		"the vote of a node":    {state.TypePutNode, state.PutNode{Node: api.Node{ID: "n1", Region: "eu", MeshAddr: "127.0.0.1:1", NonVoter: true}}},
	} {
		require.Equal(t, api.CodeDenied, api.CodeOf(propose(entry.typ, entry.body)), name)
	}
	// A token with more seats than the operator has signed gets into the log. No node applies it.
	require.NoError(t, propose(state.TypeSigned, altered), "the refusal is in the answer")

	var operators []api.Operator
	require.NoError(t, n.operator.Do(t.Context(), http.MethodGet, "/v1/operators", nil, &operators))
	require.Len(t, operators, 1)
	var tokens struct{ Items []api.Token }
	require.NoError(t, n.operator.Do(t.Context(), http.MethodGet, "/v1/tokens", nil, &tokens))
	for _, token := range tokens.Items {
		require.NotEqual(t, "t9", token.ID)
	}
	require.Equal(t, api.CodeNotFound, api.CodeOf(n.operator.Do(t.Context(), http.MethodGet, "/v1/rollouts/r9", nil, nil)))
	require.Eventually(t, func() bool {
		var log struct {
			Items []api.AuditRecord `json:"items"`
		}
		require.NoError(t, n.operator.Do(t.Context(), http.MethodGet, "/v1/audit?limit=1000&newest=true", nil, &log))
		refused := 0
		for _, r := range log.Items {
			if r.Who == "node stolen" && strings.HasPrefix(r.Action, "denied: ") {
				refused++
			}
		}
		return refused == 8
	}, testwait.Patience, 100*time.Millisecond, "each attempt is in the audit log")
}
