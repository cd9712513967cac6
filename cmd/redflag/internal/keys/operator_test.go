package keys

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestCreateSaysThatAScopeDoesNotLimitReading(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }))
	t.Cleanup(node.Close)
	eu := &api.Selector{Regions: []string{"eu"}}
	for req, says := range map[*api.CreateOperatorRequest]bool{
		{ID: "maria", Role: api.OperatorRuns, Scope: eu}:                  true,
		{ID: "maria", Role: api.OperatorRuns, Scope: eu, ScopeOnly: true}: false,
		{ID: "maria", Role: api.OperatorRuns}:                             false,
		{ID: "maria", Role: api.OperatorViewer, Scope: eu}:                false,
	} {
		var notes strings.Builder
		cmd := newOperatorCreate()
		cmd.SetContext(t.Context())
		cmd.SetOut(io.Discard)
		cmd.SetErr(&notes)
		require.NoError(t, createOperator(cmd, &api.Client{Servers: []string{node.URL}, HTTP: node.Client()}, "rf-test", *req, ""))
		require.Equal(t, says, strings.Contains(notes.String(), "maria can change only the agents that match region:eu, but can see all agents. To hide the other agents from this operator, run redflag operator renew maria with --scope-only"), notes.String())
	}
}
