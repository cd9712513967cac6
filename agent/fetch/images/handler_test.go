package images

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

func TestRegistryOfARequest(t *testing.T) {
	digest := "sha256:" + strings.Repeat("a", 64)
	for _, c := range []struct{ path, namespace, registry, repository string }{
		{"/v2/library/debian/manifests/12", "", "docker.io", "library/debian"},
		{"/v2/debian/manifests/12", "", "docker.io", "debian"},
		{"/v2/library/debian/blobs/" + digest, "docker.io", "docker.io", "library/debian"},
		{"/v2/library/debian/manifests/12", "registry-1.docker.io", "docker.io", "library/debian"},
		{"/v2/ghcr.io/a/b/manifests/v1", "", "ghcr.io", "a/b"},
		{"/v2/ghcr.io/a/b/manifests/v1", "quay.io", "quay.io", "ghcr.io/a/b"},
		{"/v2/10.0.0.1_5000/app/blobs/" + digest, "", "10.0.0.1:5000", "app"},
		{"/v2/app/manifests/1", "10.0.0.1:5000", "10.0.0.1:5000", "app"},
	} {
		o, ok := Object(c.path, c.namespace)
		require.True(t, ok, c.path)
		require.Equal(t, []string{c.registry, c.repository}, []string{o.Registry, o.Repository}, c.path)
	}
	for _, path := range []string{
		"/v2/", "/v2/app", "/v2/app/tags/list", "/v2/app/blobs/latest", "/v2/app/blobs/sha256:0", "/v2/APP/manifests/1", "/v2/a/../b/manifests/1",
		"/v2//manifests/1", "/v2/app/manifests/", "/v1/app/manifests/1",
	} {
		_, ok := Object(path, "")
		require.False(t, ok, path)
	}
}

func TestSmallRange(t *testing.T) {
	for header, want := range map[string]bool{
		"bytes=0-99": true, "bytes=-50": true, "bytes=100-": false, "": false, "bytes=0-99999999": false, "bytes=0-1,5-6": false,
	} {
		require.Equal(t, want, smallRange(header), header)
	}
}

// TestOnlyProgramsOfThisMachineAreServed sends the requests that a browser would send for a website.
func TestOnlyProgramsOfThisMachineAreServed(t *testing.T) {
	srv := httptest.NewServer(New(Config{DataDir: t.TempDir(), Logger: hclog.NewNullLogger()}))
	t.Cleanup(srv.Close)
	status := func(change func(*http.Request)) int {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, srv.URL+"/v2/", nil)
		require.NoError(t, err)
		change(req)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	require.Equal(t, http.StatusOK, status(func(*http.Request) {}))
	require.Equal(t, http.StatusForbidden, status(func(r *http.Request) { r.Host = "images.example.org" }))
	require.Equal(t, http.StatusForbidden, status(func(r *http.Request) { r.Header.Set("Origin", "https://example.org") }))
	require.Equal(t, http.StatusForbidden, status(func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") }))
	require.NoError(t, Probe(t.Context(), strings.TrimPrefix(srv.URL, "http://")))
}
