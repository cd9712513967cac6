package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/node/identity"
)

func TestStatusFailsForAProblemOnlyOnRequest(t *testing.T) {
	blocked := []api.FleetEvent{{Kind: api.EventUpdatesBlocked, Summary: "updates are blocked"}}
	for _, c := range []struct {
		flags  string
		events []api.FleetEvent
		code   int
	}{
		{flags: "", events: blocked},
		{flags: "--exit-code"},
		{flags: "--exit-code", events: blocked, code: cli.ExitFailed},
		{flags: "--exit-code --json", events: blocked, code: cli.ExitFailed},
	} {
		scheduled := api.ConditionGroup{Code: api.ConditionScheduled, Agents: 1}
		answers := map[string]any{
			"/v1/agent-counts": api.AgentSummary{Agents: 1, Online: 1, Conditions: []api.ConditionGroup{scheduled}},
			"/v1/events":       api.EventList{Items: c.events},
			"/v1/upcoming":     api.Upcoming{Policies: []api.PolicyStatus{{Name: "monthly"}}},
		}
		node := httptest.NewServer(asNode(func(w http.ResponseWriter, r *http.Request) {
			_ = cli.PrintJSON(w, answers[r.URL.Path])
		}))
		t.Cleanup(node.Close)
		credential := filepath.Join(t.TempDir(), "operator.json")
		require.NoError(t, cli.WriteCredential(credential, identity.Credential{Servers: []string{node.URL}, Token: "secret"}))

		var out strings.Builder
		cmd := newRoot()
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		cmd.SetArgs(append([]string{"status", "--credential", credential}, strings.Fields(c.flags)...))
		code := 0
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			code = cli.ExitCode(err)
		}
		require.Equal(t, c.code, code, "%s: %s", c.flags, &out)
		require.Equal(t, len(c.events), strings.Count(out.String(), "updates are blocked"), c.flags)
	}
}
