package issuer

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/oauth2"

	"redflag/api"
)

func TestStrictIssuerBehindAPrivateCA(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"issuer": %[1]q, "authorization_endpoint": %[1]q, "token_endpoint": %[1]q, "claims_parameter_supported": true,
			"response_types_supported": ["code"], "scopes_supported": ["openid", "groups"],
			"token_endpoint_auth_methods_supported": ["client_secret_basic"]}`, "https://"+r.Host)
	}))
	t.Cleanup(server.Close)
	_, err := Discover(t.Context(), server.URL, "")
	require.ErrorContains(t, err, "--issuer-ca")
	i, err := Discover(t.Context(), server.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	require.NoError(t, err)
	require.True(t, i.LacksImplicitFlow())
	require.Equal(t, oauth2.AuthStyleInHeader, i.AuthStyle("secret"))
	require.Equal(t, oauth2.AuthStyleInParams, i.AuthStyle(""))

	claims := ClaimsOf([]api.ProviderRule{{Claims: map[string]string{"groups": "it", "realm.roles": "a", "https://example.org/team": "b"}}})
	require.Equal(t, []string{"groups", "https://example.org/team", "realm", "realm.roles"}, claims)
	require.Equal(t, []string{"groups"}, i.ScopesFor(claims))
	require.Contains(t, new(oauth2.Config).AuthCodeURL("", i.Request(claims)...), "groups")

	p := &api.Provider{Kind: api.ProviderPeople, ClientID: "cli", Scopes: []string{"openid"}}
	require.Empty(t, i.Obstacles(p))
	i.offers = offers{Algorithms: []string{"HS256"}, Challenges: []string{"plain"}, Scopes: []string{"other"}}
	require.Len(t, i.Obstacles(p), 3)
}
