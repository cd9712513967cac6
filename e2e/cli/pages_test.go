package cli

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestDashboardIsServed: every node serves the pages, or says how to build
// them; the API beside them still answers in JSON.
func TestDashboardIsServed(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n := m.Found()
	get := func(path string) (int, http.Header) {
		res, err := http.Get(n.Runtime.API + path)
		require.NoError(t, err)
		defer res.Body.Close()
		return res.StatusCode, res.Header
	}
	status, header := get("/agents")
	require.Contains(t, []int{http.StatusOK, http.StatusServiceUnavailable}, status)
	require.Contains(t, header.Get("Content-Type"), "text/html")
	require.Contains(t, header.Get("Content-Security-Policy"), "default-src 'none'")
	status, header = get("/v1/nonsense")
	require.Equal(t, http.StatusNotFound, status)
	require.Contains(t, header.Get("Content-Type"), "json")
}
