//go:build linux

package images

import (
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/images"
	"redflag/e2e/harness"
	"redflag/internal/testing/testport"
)

// tokenGuarded serves a registry at another port, where each request needs a token that only owner:secret
// gets.
func tokenGuarded(t *testing.T, r *harness.ImageRegistry) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: r.Host})
	srv := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/token" {
			if user, password, _ := req.BasicAuth(); user != "owner" || password != "secret" {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			_, _ = w.Write([]byte(`{"token":"granted","expires_in":300}`))
			return
		}
		if req.Header.Get("Authorization") != "Bearer granted" {
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+ln.Addr().String()+`/token",service="shop"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		proxy.ServeHTTP(w, req)
	})}
	go func() { _ = srv.Serve(ln) }()
	t.Cleanup(func() { _ = srv.Close() })
	return ln.Addr().String()
}

// TestPrivateImagesComeFromTheMesh pulls a private image on two machines with credentials, and on one
// without.
func TestPrivateImagesComeFromTheMesh(t *testing.T) {
	t.Parallel()
	r := harness.NewImageRegistry(t, nil, testport.Addr(t), "")
	registry := tokenGuarded(t, r)
	m := harness.NewMesh(t)
	m.Found()
	m.Run("mirror", "origins", "--allow", registry)
	login := m.Path("auth.json")
	require.NoError(t, os.WriteFile(login, []byte(`{"auths":{"`+registry+`":{"auth":"b3duZXI6c2VjcmV0"}}}`), 0o600)) // owner:secret
	_, layers := r.Push("app:1", 3<<20, 50_000)
	for _, id := range []string{"a1", "a2", "a3"} {
		m.Agent(id, "eu", m.First)
		addr := testport.Addr(t)
		c := harness.NewImageClient(t, nil, m.Path(id), addr, registry)
		if id != "a3" {
			require.NoError(t, os.WriteFile(images.CredentialsFile(m.Path(id)), []byte(login), 0o600))
		}
		m.AwaitEngineAddress(nil, addr)
		err := c.Pull(t.Context(), registry+"/app:1")
		if id == "a3" {
			require.Error(t, err, "this machine has no credentials")
			continue
		}
		require.NoError(t, err)
		for _, layer := range layers {
			require.True(t, c.Has(layer))
			others, fetched := r.Pulls(strings.TrimPrefix(layer, "sha256:"))
			require.Equal(t, [2]int{0, 1}, [2]int{others, fetched}, "the layer was fetched once for all machines")
		}
	}
}
