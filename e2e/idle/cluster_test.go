package idle

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
)

// sees reports whether a node lists another one as alive.
func sees(n *simtest.Node, id string) bool {
	var all []api.Node
	n.Do(http.MethodGet, "/v1/nodes", nil, &all)
	return slices.ContainsFunc(all, func(m api.Node) bool { return m.ID == id && m.Alive })
}

func health(n *simtest.Node) (own api.Health) {
	n.Do(http.MethodGet, "/v1/health", nil, &own)
	return own
}

// check returns the result of one of a node's health checks.
func check(n *simtest.Node, name string) api.Check {
	own := health(n)
	return own.Checks[slices.IndexFunc(own.Checks, func(c api.Check) bool { return c.Name == name })]
}

// simulate runs f with a cluster of voters and a last node without a vote, once it has come to rest.
func simulate(t *testing.T, network string, voters int, f func(*simtest.Cluster)) {
	t.Helper()
	simtest.RunCluster(t, network, func(c *simtest.Cluster) {
		for range voters {
			c.AddNode(false)
		}
		c.AddNode(true)
		time.Sleep(3 * time.Minute)
		f(c)
	})
}

// within waits for a condition, and logs how long that took.
func within(t *testing.T, limit time.Duration, what string, condition func() bool) {
	t.Helper()
	began := time.Now()
	for !condition() {
		require.Less(t, time.Since(began), limit, what)
		time.Sleep(limit / 50)
	}
	t.Log(what, "after", time.Since(began))
}
