package node

import (
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/identity"
	"redflag/trust/pki"
)

// Package api can import neither the type of the file nor the name of the nodes.
func TestLoadClientReadsACredential(t *testing.T) {
	load := func(cred identity.Credential) (*api.Client, error) {
		b, err := json.Marshal(cred)
		require.NoError(t, err)
		path := filepath.Join(t.TempDir(), "operator.json")
		require.NoError(t, os.WriteFile(path, b, 0o600))
		return api.LoadClient(path)
	}
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	key := api.NewOperatorKey("c1", "ada")
	authorities := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	client, err := load(identity.Credential{Servers: []string{server.URL + "/"}, Key: &key, Authorities: string(authorities)})
	require.NoError(t, err)
	require.Equal(t, &key, client.Key)
	require.Equal(t, server.URL, client.Server())
	require.Equal(t, pki.NodeServerName, client.HTTP.Transport.(*http.Transport).TLSClientConfig.ServerName)

	_, err = load(identity.Credential{Servers: []string{server.URL}})
	require.Equal(t, api.CodeInvalid, api.CodeOf(err))
}
