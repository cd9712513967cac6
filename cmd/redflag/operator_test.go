package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/wire/protocol"
)

// operators answers like a node that knows the admin ada, and returns a function that runs
// redflag operator with her credential. Requests to create an operator go to create.
func operators(t *testing.T, create http.HandlerFunc) (credential string, run func(args ...string) error) {
	t.Helper()
	ada := api.Operator{ID: "ada", Role: api.OperatorAdmin, CreatedAt: time.Now(), ExpiresAt: time.Now().Add(90 * 24 * time.Hour)}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/operators/self", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(api.Whoami{Operator: ada, ClusterID: "rf-test"})
	})
	mux.HandleFunc("GET /v1/operators", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode([]api.Operator{ada}) })
	mux.HandleFunc("POST /v1/operators", create)
	return commandAgainst(t, mux, "operator")
}

// asNode states a level in each answer, as a node does.
func asNode(answer http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(protocol.HeaderLevel, strconv.Itoa(protocol.Floor))
		answer(w, r)
	}
}

// commandAgainst serves a node's routes, and returns a function that runs a command against them as ada.
func commandAgainst(t *testing.T, node http.Handler, command string) (credential string, run func(args ...string) error) {
	t.Helper()
	server := httptest.NewServer(asNode(node.ServeHTTP))
	t.Cleanup(server.Close)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	credential = filepath.Join(t.TempDir(), "operator.json")
	require.NoError(t, os.WriteFile(credential, []byte(`{"servers":["`+server.URL+`"],"key":"rfk.rf-test.ada.SECRET"}`), 0o600))
	return credential, func(args ...string) error {
		root := newRoot()
		root.SetArgs(append([]string{command, "--credential", credential}, args...))
		return root.ExecuteContext(t.Context())
	}
}

// No command replaces a credential file, and none is left of an operator that the cluster has
// refused.
func TestCredentialFilesAreKept(t *testing.T) {
	requests := 0
	credential, run := operators(t, func(w http.ResponseWriter, _ *http.Request) {
		requests++
		w.WriteHeader(http.StatusConflict)
		_, _ = w.Write([]byte(`{"code":"conflict","message":"there is one"}`))
	})
	before, err := os.ReadFile(credential)
	require.NoError(t, err)
	require.Equal(t, api.CodeConflict, api.CodeOf(run("create", "alice", "--out", credential)))
	require.Equal(t, api.CodeInvalid, api.CodeOf(run("create", "alice", "--out", filepath.Join(t.TempDir(), "missing", "alice.json"))))
	require.Zero(t, requests, "no operator is created whose key is lost")
	require.Equal(t, api.CodeConflict, api.CodeOf(run("create", "alice", "--out", credential+".alice")))
	require.NoFileExists(t, credential+".alice")
	require.Equal(t, api.CodeConflict, api.CodeOf(run("renew")))
	after, err := os.ReadFile(credential)
	require.NoError(t, err)
	require.Equal(t, string(before), string(after))
}

// An admin's new key has the role and the lifetime of the old one, and takes its place in the file.
func TestRenewOwnKey(t *testing.T) {
	var req api.CreateOperatorRequest
	credential, run := operators(t, func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewDecoder(r.Body).Decode(&req)
		_ = json.NewEncoder(w).Encode(api.Operator{ID: req.ID})
	})
	require.NoError(t, run("renew"))
	cred, err := cli.ReadCredential(credential)
	require.NoError(t, err)
	require.Equal(t, api.CreateOperatorRequest{
		ID: "ada", Role: api.OperatorAdmin, TTL: api.Duration(90 * 24 * time.Hour), Renew: true, PublicKey: cred.Key.Public(),
	}, req)
}
