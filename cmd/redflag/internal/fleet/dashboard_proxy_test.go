package fleet

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// A stolen node answers with pages, scripts and headers of its own. None of them takes effect in the
// origin that holds the operator's key.
func TestDashboardProxyPassesOnlyData(t *testing.T) {
	t.Parallel()
	asked := 0
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		for name, value := range map[string]string{
			"Content-Type": "text/html", "Content-Security-Policy": "default-src *", "Service-Worker-Allowed": "/", "Set-Cookie": "a=b",
			"Link": "</v1/x.js>; rel=preload", "Refresh": "0; url=/v1/x", "Clear-Site-Data": `"storage"`, "Location": "/v1/page",
			"Access-Control-Allow-Origin": "*", "Retry-After": "3",
		} {
			w.Header().Set(name, value)
		}
		if r.URL.Path == "/v1/moved" {
			w.WriteHeader(http.StatusFound)
		}
		_, _ = io.WriteString(w, "<script>sign()</script>")
	}))
	defer node.Close()
	proxy := nodeProxy{&api.Client{Servers: []string{node.URL}, HTTP: node.Client()}}
	get := func(path string, header map[string]string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodGet, "http://127.0.0.1:7422"+path, nil)
		for name, value := range header {
			r.Header.Set(name, value)
		}
		w := httptest.NewRecorder()
		proxy.ServeHTTP(w, r)
		return w
	}
	resp := get("/v1/nodes", map[string]string{"Sec-Fetch-Dest": "empty", "Sec-Fetch-Site": "same-origin"})
	require.Equal(t, http.StatusOK, resp.Code)
	require.Equal(t, "application/json", resp.Header().Get("Content-Type"))
	require.Equal(t, "nosniff", resp.Header().Get("X-Content-Type-Options"))
	require.Contains(t, resp.Header().Get("Content-Security-Policy"), "sandbox")
	require.NotContains(t, resp.Header().Get("Content-Security-Policy"), "*")
	require.Equal(t, "3", resp.Header().Get("Retry-After"))
	for _, name := range []string{"Service-Worker-Allowed", "Set-Cookie", "Link", "Refresh", "Clear-Site-Data", "Location", "Access-Control-Allow-Origin"} {
		require.Empty(t, resp.Header().Get(name), name)
	}
	require.Equal(t, http.StatusBadGateway, get("/v1/moved", nil).Code)

	asked = 0
	for name, header := range map[string]map[string]string{
		"a link":           {"Sec-Fetch-Dest": "document", "Sec-Fetch-Site": "same-origin"},
		"a frame":          {"Sec-Fetch-Dest": "iframe", "Sec-Fetch-Site": "same-origin"},
		"a script":         {"Sec-Fetch-Dest": "script", "Sec-Fetch-Site": "same-origin"},
		"a service worker": {"Service-Worker": "script"},
		"another site":     {"Sec-Fetch-Dest": "empty", "Sec-Fetch-Site": "cross-site"},
	} {
		require.Equal(t, http.StatusForbidden, get("/v1/nodes", header).Code, name)
	}
	require.Zero(t, asked, "the node does not see them")
}
