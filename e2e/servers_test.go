package e2e

import (
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The credential names the first node only. After one successful command, the others work
// without that node too.
func TestCommandsOutliveTheFirstNode(t *testing.T) {
	t.Parallel()
	m := newMesh(t)
	public := []string{"--api-listen", "0.0.0.0:0"}
	n1 := m.foundBy(m.node("n1", "eu", public...))
	token := m.run("token", "create", "--kind", "node", "--seats", "2")
	for id, region := range map[string]string{"n2": "us", "n3": "ap"} {
		m.node(id, region, append([]string{"--join", n1.runtime.Mesh, "--token", token}, public...)...)
	}
	m.eventually("three nodes vote", func() bool { return m.voters(n1) == 3 })
	m.run("nodes")

	m.env = append(m.env, "XDG_CACHE_HOME="+m.path("cache"))
	m.start("browser", "dashboard", "--listen", "127.0.0.1:0", "--credential", m.path("n1", "operator.json"))
	var page string
	m.eventually("the dashboard has an address", func() bool {
		page = regexp.MustCompile(`http://[0-9.:]+`).FindString(m.log("browser"))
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

	n1.kill()
	m.eventually("the other nodes elect a leader", func() bool {
		_, _, err := m.try("settings", "set", "poll.idle=2s")
		return err == nil
	})
	m.eventually("the dashboard uses another node", func() bool { return get("/v1/nodes", "") == http.StatusUnauthorized })
	began := time.Now()
	m.publish("1.0.0", []byte("published without the first node"))
	require.Less(t, time.Since(began), 30*time.Second, "it does not wait until a dead node has the payload")

	// An address on the command line is not replaced.
	_, problem, err := m.try("nodes", "--server", n1.runtime.API)
	require.Error(t, err)
	require.Contains(t, problem, "no server answers")
}
