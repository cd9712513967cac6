package registry

import (
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func tagAt(srv *httptest.Server) api.ImageObject {
	return api.ImageObject{Registry: srv.Listener.Addr().String(), Repository: "shop/app", Kind: api.ImageManifests, Reference: "1"}
}

// demanding starts a registry that serves a manifest only to requests with this authorization.
func demanding(t *testing.T, challenge, authorization string) api.ImageObject {
	t.Helper()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != authorization {
			w.Header().Set("WWW-Authenticate", challenge)
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, "{}")
	}))
	t.Cleanup(srv.Close)
	return tagAt(srv)
}

// issuing starts a registry whose token server listens on another port of a private address.
func issuing(t *testing.T, token string, fields ...string) api.ImageObject {
	t.Helper()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{%s"token":%q}`, strings.Join(fields, ""), token)
	}))
	t.Cleanup(srv.Close)
	return demanding(t, `Bearer realm="`+srv.URL+`/token",service="shop"`, "Bearer "+token)
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestTokenServerOnAPrivateAddress(t *testing.T) {
	_, err := New(&http.Transport{}, nil).Head(t.Context(), issuing(t, "everybody"))
	require.NoError(t, err)
}

func TestNodesGetPasswordsOnlyByChoice(t *testing.T) {
	encode := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	for name, o := range map[string]api.ImageObject{
		"no tokens":             demanding(t, `Basic realm="shop"`, "Basic "+encode("owner:secret")),
		"the password as token": issuing(t, encode("secret"), `"expires_in":300,`),
		"the API key of Nexus":  issuing(t, "DockerToken.0b5e1c52-7d0a-3f41-9c1e-6a2f8d7b4e90"),
		"a token for a year":    issuing(t, "opaque", `"expires_in":31536000,`),
		"a JWT without an end":  issuing(t, jwt(`{"iat":1000}`)),
	} {
		agent, node := New(&http.Transport{}, nil), New(&http.Transport{}, nil)
		agent.Credentials = func(string, string) Login { return Login{Username: "owner", Password: "secret"} }
		require.Empty(t, agent.Token(t.Context(), o), name)
		agent.SharesPasswords = func() bool { return true }
		token := agent.Token(t.Context(), o)
		require.NotEmpty(t, token, name)
		_, err := node.Head(WithToken(t.Context(), token), o)
		require.NoError(t, err, name)
	}
}

func jwt(claims string) string {
	return "e30." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".c2ln"
}

func TestNodesGetTokensThatExpire(t *testing.T) {
	agent := New(&http.Transport{}, nil)
	agent.Credentials = func(string, string) Login { return Login{Username: "owner", Password: "secret"} }
	require.NotEmpty(t, agent.Token(t.Context(), issuing(t, "opaque", `"expires_in":300,`)))
	require.NotEmpty(t, agent.Token(t.Context(), issuing(t, jwt(`{"iat":1000,"exp":5500}`))))
}

func TestNewPasswordIsUsedAtOnce(t *testing.T) {
	o, c, password := demanding(t, `Basic realm="shop"`, "Basic b3duZXI6c2VjcmV0"), New(&http.Transport{}, nil), "expired"
	c.Credentials = func(string, string) Login { return Login{Username: "owner", Password: password} }
	_, err := c.Head(t.Context(), o)
	require.ErrorIs(t, err, ErrRefused)
	require.Equal(t, api.CodeNotFound, api.CodeOf(err))
	password = "secret"
	_, err = c.Head(t.Context(), o)
	require.NoError(t, err)
}

func TestLoginsAsEnginesWriteThem(t *testing.T) {
	logins, err := ReadLogins(writeFile(t, filepath.Join(t.TempDir(), "config.json"), "\ufeff"+`{"credsStore": "pass", "auths": {
		"https://index.docker.io/v1/": {"auth": "aHViOng="}, "https://example.org:5000": {"username": "all", "password": "x"},
		"example.org:5000/shop": {"username": "shop", "password": "x"}, "ghcr.io": {}}}`))
	require.NoError(t, err)
	for image, user := range map[string]string{"docker.io/a/b": "hub", "example.org:5000/shop/app": "shop", "example.org:5000/shopping": "all", "ghcr.io/a": ""} {
		host, repository, _ := strings.Cut(image, "/")
		require.Equal(t, user, logins.Find(host, repository).Username, image)
	}
}

func TestPrivateCAOfTheEngines(t *testing.T) {
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") }))
	t.Cleanup(srv.Close)
	root, o := t.TempDir(), tagAt(srv)
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw}))
	c := New(WithCertsOf(root, &http.Transport{}), nil)
	writeFile(t, filepath.Join(root, "etc/docker/certs.d/example.org/ca.crt"), ca)
	_, err := c.Head(t.Context(), o)
	require.ErrorContains(t, err, "certificate", "a CA counts for its own registry only")
	writeFile(t, filepath.Join(root, "etc/docker/certs.d", o.Registry, "ca.crt"), ca)
	_, err = c.Head(t.Context(), o)
	require.NoError(t, err)
}

func TestRegistriesWithoutTLS(t *testing.T) {
	root := t.TempDir()
	writeFile(t, filepath.Join(root, "etc/docker/daemon.json"), `{"insecure-registries": ["http://a.example:5000"]}`)
	writeFile(t, filepath.Join(root, "etc/containers/registries.conf"), "[registries.insecure]\nregistries = ['b.example']\n")
	writeFile(t, filepath.Join(root, "etc/containers/registries.conf.d/site.conf"), `registry = [
		{prefix = "docker.io", location = "c.example/hub", insecure = true},
		{location = "quay.io", mirror = [{location = "d.example", insecure = true}]}]`)
	for host, want := range map[string]bool{"a.example:5000": true, "b.example": true, "c.example": true, "docker.io": false, "quay.io": false} {
		require.Equal(t, want, PlainOn(root)(host), host)
	}
}

func FuzzManifest(f *testing.F) {
	digest := "sha256:" + strings.Repeat("a", 64)
	f.Add(`{"config":{"digest":"` + digest + `","size":2},"layers":[{"digest":"../x","size":-1}]}`)
	f.Add(`{"manifests":[{"digest":"latest"},{"digest":"` + digest + `","platform":{"os":"linux"}}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		m, _ := ParseManifest(api.ImageObject{Registry: "example.org", Repository: "app"}, []byte(text))
		for _, p := range m.Parts {
			require.Regexp(t, `^https://example.org/v2/app/(blobs|manifests)/[^/:]+:[^/]+$`, p.Object.URL())
			require.GreaterOrEqual(t, p.Size, int64(0))
		}
	})
}

func TestHugeManifestNamesTheLimit(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}", strings.Repeat(" ", MaxManifest)) }))
	defer srv.Close()
	_, err := New(&http.Transport{}, nil).measure(t.Context(), tagAt(srv))
	require.ErrorContains(t, err, fmt.Sprint("larger than ", MaxManifest))
}
