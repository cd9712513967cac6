package fleet

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

func TestAgentRow(t *testing.T) {
	silent := api.Agent{ID: "kiosk-1", Region: "eu", Labels: map[string]string{"role": "kiosk", "floor": "2"}}
	require.Equal(t, []string{"kiosk-1", "eu", "floor=2,role=kiosk", "silent", "never", "-", "-", "-", "-"}, agentRow(silent))

	polling, lock := silent, true
	polling.Presence = &api.Presence{
		Node: "eu1", Activity: api.ActivityIdle, LastPoll: time.Now().Add(-5 * time.Minute),
		Installed: []api.Installed{{Name: "app", Version: "1.4.0", SHA256: "e3b0"}}, Readiness: &api.Readiness{PackageLock: &lock},
	}
	polling.Condition = &api.Condition{Code: api.ConditionNeedsRestart}
	row := agentRow(polling)
	require.Len(t, row, len(agentColumns))
	require.Equal(t, []string{"idle", "5m ago", "eu1", "needs restart", "package locked", "app 1.4.0"}, row[3:])
}

func TestVersionsWithoutARolloutAreShownInWords(t *testing.T) {
	const agent = `{"id":"a1","presence":{"activity":"idle","installed":[
		{"name":"patches","version":"0.0.0-machine.before.2026-12","sha256":"e3b0"},
		{"name":"app","version":"2","sha256":"e3b0","previous":"0.0.0-machine.1-2.3"}]}}`
	table, _ := runAgents(t, agent)
	require.Contains(t, table, "patches (the state before 2026-12)")
	details, _ := runAgents(t, agent, "show", "a1")
	require.Contains(t, details, "app 2 (previous: the state before the install)")
	csv, _ := runAgents(t, agent, "--csv")
	require.Contains(t, csv, "patches 0.0.0-machine.before.2026-12")
}

// runAgents runs "redflag agents" against a node that has one agent, and returns both outputs.
func runAgents(t *testing.T, agent string, args ...string) (stdout, stderr string) {
	t.Helper()
	answers := map[string]string{"/v1/agents": `{"items":[` + agent + `]}`, "/v1/agents/a1": agent, "/v1/agents/a1/history": "[]"}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(protocol.HeaderLevel, strconv.Itoa(protocol.Floor))
		_, _ = w.Write([]byte(answers[r.URL.Path]))
	}))
	t.Cleanup(node.Close)
	credential := filepath.Join(t.TempDir(), "operator.json")
	require.NoError(t, os.WriteFile(credential, []byte(`{"token":"t","servers":["`+node.URL+`"]}`), 0o600))
	var out, hints strings.Builder
	cmd := newAgentsCommand()
	cmd.SetArgs(append(args, "--credential", credential, "--server", node.URL))
	cmd.SetOut(&out)
	cmd.SetErr(&hints)
	require.NoError(t, cmd.ExecuteContext(t.Context()))
	return out.String(), hints.String()
}

func TestRevokedAgentIsNotIdle(t *testing.T) {
	const agent = `{"id":"a1","revoked_at":"2026-10-13T23:30:00Z","presence":{"activity":"idle"}}`
	for _, args := range [][]string{nil, {"show", "a1"}} {
		out, _ := runAgents(t, agent, args...)
		require.Contains(t, out, "revoked")
		require.NotRegexp(t, "idle|scan", out)
		out, _ = runAgents(t, agent, append(args, "--json")...)
		require.Contains(t, out, `"idle"`)
	}
}

func TestDifferingSaysWhereToLook(t *testing.T) {
	_, hints := runAgents(t, `{"id":"a1"}`, "--differing")
	require.Contains(t, hints, "  next: to see why an agent does not have the version that was rolled out to it, run redflag desired --agent a1\n")
	_, hints = runAgents(t, "", "--differing")
	require.NotContains(t, hints, "desired")
}
