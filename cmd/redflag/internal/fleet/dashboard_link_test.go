package fleet

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// fromPage sends a request to the dashboard's sign-in routes. site is the browser's view of the sender.
func fromPage(t *testing.T, d *localDashboard, site, method, path, body string) *httptest.ResponseRecorder {
	t.Helper()
	mux := http.NewServeMux()
	d.addSignInRoutes(t.Context(), mux)
	r := httptest.NewRequest(method, "http://127.0.0.1:7422"+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Sec-Fetch-Site", site)
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, r)
	return w
}

func TestDashboardLinkWorksOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := &localDashboard{}
		key := api.NewOperatorKey("cluster", "anna")
		follow := func(site, link string) *httptest.ResponseRecorder {
			return fromPage(t, d, site, http.MethodPost, "/local/session", `{"code":"`+strings.TrimPrefix(link, "#code=")+`"}`)
		}
		status := func(link string) int { return follow("same-origin", link).Code }
		require.Equal(t, http.StatusUnauthorized, status(""), "there is no code yet")

		link := d.linkFor(&key, "")
		require.NotContains(t, link, key.Secret())
		require.Equal(t, http.StatusUnauthorized, status("#code=WRONG"))
		require.Equal(t, http.StatusForbidden, follow("cross-site", link).Code)
		require.Equal(t, http.StatusForbidden, follow("same-site", link).Code, "a page on another port of this machine")
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			answer := fromPage(t, d, "same-origin", method, "/local/sign-in", "{}").Body.String()
			require.NotContains(t, answer, d.code.code, "no request gets a code")
		}
		time.Sleep(codeLife - time.Second)
		require.JSONEq(t, `{"key":"rfk.cluster.anna.`+key.Secret()+`"}`, follow("same-origin", link).Body.String())
		require.Equal(t, http.StatusUnauthorized, status(link), "it is used")
		require.Contains(t, follow("same-origin", link).Body.String(), "if that was not you")
		require.Equal(t, http.StatusUnauthorized, status(""))

		link = d.linkFor(&key, "")
		time.Sleep(codeLife + time.Second)
		require.Equal(t, http.StatusUnauthorized, status(link), "it has expired")

		replaced := d.linkFor(&key, "")
		link = d.linkFor(nil, "rfo.anna.TOKEN")
		require.Equal(t, http.StatusUnauthorized, status(replaced))
		require.JSONEq(t, `{"key":"rfo.anna.TOKEN"}`, follow("same-origin", link).Body.String())
	})
}
