package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/oidc/idtoken"
	"redflag/internal/testing/testissuer"
	"redflag/internal/wire/protocol"
	"redflag/node/identity"
)

func TestJobRenewsAnExpiredSessionButNoRevokedOne(t *testing.T) {
	text := testissuer.New(t, "https://example.org").Token(time.Now())
	token, err := idtoken.Parse(text)
	require.NoError(t, err)
	var signIns atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(protocol.HeaderLevel, strconv.Itoa(protocol.Floor))
		var answer any = r.Header.Get("Authorization")
		switch r.URL.Path {
		case "/job":
			answer = map[string]string{"value": text}
		case "/v1/sign-in":
			signIns.Add(1)
			answer = api.Whoami{Operator: api.Operator{ID: "job+" + token.ID(), CreatedAt: time.Now(), ExpiresAt: time.Now().Add(time.Hour)}}
		case "/v1/operators/self":
			w.WriteHeader(http.StatusUnauthorized)
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(server.Close)
	t.Setenv(runnerAddress, server.URL+"/job")
	for _, name := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(name, t.TempDir())
	}
	signer := func(left time.Duration) (header string) {
		key := api.NewOperatorKey("c1", "job+first")
		client := &api.Client{Servers: []string{server.URL}, HTTP: server.Client(), Key: &key}
		keepSignedIn(client, &identity.SignIn{Cluster: "c1", Provider: "github", Kind: api.ProviderJobs}, Session{Key: &key, Expires: time.Now().Add(left)})
		require.Same(t, server.Client().Transport, PlainTransport(client))
		for range 2 {
			require.NoError(t, client.Do(t.Context(), http.MethodGet, "/v1/rollouts", nil, &header))
		}
		return header
	}
	require.Contains(t, signer(time.Hour), "first")
	require.Contains(t, signer(-time.Second), token.ID())
	require.EqualValues(t, 1, signIns.Load())
}
