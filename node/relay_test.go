package node

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/node/nodes"
)

func TestRelayIsOnlyForOwnMachines(t *testing.T) {
	t.Parallel()
	eu := startWith(t, patient)
	ship := eu.join("n2", func(c *Config) { nonVoter(c); c.Region = "ship" })
	_, err := eu.enrol("a1", eu.token(agentToken))
	require.NoError(t, err)
	ask := func(from *http.Client, agent string) api.Code {
		path := "/v1/mesh/relay/" + agent + deltaproto.Path
		return api.CodeOf(nodes.Client(from, eu.mesh).Do(t.Context(), http.MethodPost, path, deltaproto.Request{}, nil))
	}
	require.Equal(t, api.CodeInvalid, ask(eu.node.http, "a1"), "a node of its region gets as far as the request")
	require.Equal(t, api.CodeDenied, ask(ship.node.http, "a1"))
	require.Equal(t, api.CodeDenied, ask(eu.node.http, "nobody"))
}
