package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testport"
	"redflag/internal/wire/protocol"
	"redflag/node/identity"
)

// versionedNode answers the requests of the check as a node of some version does, and notes all requests.
type versionedNode struct {
	level                   int
	states, scoped, revoked bool
	got                     []string
}

func (n *versionedNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := strings.TrimPrefix(r.URL.Path, "/v1/")
	n.got = append(n.got, path)
	if n.states {
		w.Header().Set(protocol.HeaderLevel, strconv.Itoa(n.level))
	}
	var answer any
	switch {
	case n.revoked:
		answer = api.Errorf(api.CodeUnauthenticated, "the key is revoked")
	case path == "operators/self" && n.scoped:
		answer = api.Operator{Role: api.OperatorViewer, Scope: &api.Selector{Regions: []string{"eu"}}, ScopeOnly: true}
	case path == "trust":
		answer = api.TrustStatus{Level: n.level}
	case path == "exclusions" && n.level < protocol.Floor:
		answer = api.Errorf(api.CodeNotFound, "there is no such route")
	}
	if e, ok := answer.(*api.Error); ok {
		w.WriteHeader(e.Code.HTTPStatus())
	}
	_ = json.NewEncoder(w).Encode(answer)
}

// clientOf returns a client for a node, which it tries after some other servers.
func clientOf(t *testing.T, node *versionedNode, before ...string) *api.Client {
	t.Helper()
	server := httptest.NewServer(node)
	t.Cleanup(server.Close)
	client, err := NewClient(identity.Credential{Servers: append(before, server.URL), Key: new(api.NewOperatorKey("c1", "ada"))})
	require.NoError(t, err)
	return client
}

func TestClusterIsCheckedOnceAndBeforeAnyChange(t *testing.T) {
	const read, change, floor = http.MethodGet, http.MethodPost, protocol.Floor
	for name, c := range map[string]struct {
		node     versionedNode
		method   string
		requests string
		want     api.Code
	}{
		"a read costs nothing":  {versionedNode{level: floor, states: true}, read, "x x", ""},
		"a change":              {versionedNode{level: floor, states: true}, change, "operators/self x x", ""},
		"no header":             {versionedNode{level: floor}, change, "operators/self trust x x", ""},
		"no header, a scope":    {versionedNode{level: floor, scoped: true}, change, "operators/self exclusions x x", ""},
		"too old for a change":  {versionedNode{level: floor - 1}, change, "operators/self trust", api.CodeConflict},
		"too old for a read":    {versionedNode{level: floor - 1}, read, "x operators/self trust", api.CodeConflict},
		"too old, a scope":      {versionedNode{level: floor - 1, scoped: true}, change, "operators/self exclusions", api.CodeConflict},
		"too old, and says so":  {versionedNode{level: floor - 1, states: true}, change, "operators/self", api.CodeConflict},
		"revoked, for a change": {versionedNode{level: floor, revoked: true}, change, "operators/self", api.CodeUnauthenticated},
		"revoked, for a read":   {versionedNode{level: floor, revoked: true}, read, "x", api.CodeUnauthenticated},
	} {
		client := clientOf(t, &c.node)
		err := client.Do(t.Context(), c.method, "/v1/x", nil, nil)
		require.Equal(t, c.want, api.CodeOf(err), name)
		if err == nil {
			require.NoError(t, client.Do(t.Context(), change, "/v1/x", nil, nil), name)
		}
		require.Equal(t, c.requests, strings.Join(c.node.got, " "), name)
	}
}

func TestOldClusterCanBeUpgraded(t *testing.T) {
	client := clientOf(t, &versionedNode{level: protocol.Floor - 1})
	for _, request := range []string{"GET /v1/nodes", "GET /v1/cluster/health", "GET /v1/snapshot", "DELETE /v1/nodes/dead"} {
		method, path, _ := strings.Cut(request, " ")
		require.NoError(t, client.Do(t.Context(), method, path, nil, nil), request)
	}
	err := client.Do(t.Context(), http.MethodDelete, "/v1/nodes/n2?stolen=true", nil, nil)
	require.ErrorContains(t, err, "upgrade all nodes first")
}

// The check's own connection must not make a change that was never sent count as lost.
func TestChangeGoesToTheNextServerIfTheCheckFails(t *testing.T) {
	breaks := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	t.Cleanup(breaks.Close)
	node := &versionedNode{level: protocol.Floor, states: true}
	client := clientOf(t, node, "http://"+testport.Addr(t), breaks.URL)
	require.NoError(t, client.Do(t.Context(), http.MethodPost, "/v1/x", struct{}{}, nil))
	require.Equal(t, []string{"operators/self", "x"}, node.got)
}
