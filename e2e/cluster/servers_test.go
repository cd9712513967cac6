package cluster

import (
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// The credential names the first node only. After one successful command, the others work
// without that node too.
func TestCommandsOutliveTheFirstNode(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	public := []string{"--api-listen", "0.0.0.0:0"}
	n1 := m.FoundBy(m.Node("n1", "eu", public...))
	token := m.Run("token", "create", "--kind", "node", "--seats", "2")
	for id, region := range map[string]string{"n2": "us", "n3": "ap"} {
		m.Node(id, region, append([]string{"--join", n1.Runtime.Mesh, "--token", token}, public...)...)
	}
	m.Eventually("three nodes vote", func() bool { return m.Voters(n1) == 3 })
	m.Run("nodes")

	m.Env = append(m.Env, "XDG_CACHE_HOME="+m.Path("cache"))
	m.Start("browser", "dashboard", "--listen", "127.0.0.1:0", "--credential", m.Path("n1", "operator.json"))
	var page string
	m.Eventually("the dashboard has an address", func() bool {
		page = regexp.MustCompile(`http://[0-9.:]+`).FindString(m.Log("browser"))
		return page != ""
	})
	get := func(path, host string) int {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, page+path, nil)
		require.NoError(t, err)
		req.Host = host
		res, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		return res.StatusCode
	}
	require.Contains(t, []int{http.StatusOK, http.StatusServiceUnavailable}, get("/agents", ""), "the second one says that there is no build")
	require.Equal(t, http.StatusUnauthorized, get("/v1/nodes", ""), "the browser signs its requests")
	require.Equal(t, http.StatusForbidden, get("/v1/nodes", "evil.example.org"), "a web page cannot use it under its own name")

	n1.Kill()
	m.Retry("the other nodes elect a leader", "settings", "set", "poll.idle=2s")
	m.Eventually("the dashboard uses another node", func() bool { return get("/v1/nodes", "") == http.StatusUnauthorized })
	began := time.Now()
	m.Publish("1.0.0", []byte("published without the first node"))
	require.Less(t, time.Since(began), 30*time.Second, "it does not wait until a dead node has the payload")

	// An address on the command line is not replaced.
	_, problem, err := m.Try("nodes", "--server", n1.Runtime.API)
	require.Error(t, err)
	require.Contains(t, problem, "no server answers")
}
