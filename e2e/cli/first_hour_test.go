package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// The mistakes of a new operator leave nothing behind, and the answers say what to do.
func TestFirstHour(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	stderr := func(args ...string) string {
		_, text, _ := m.Try(args...)
		return text
	}
	n1 := m.Node("n1", "eu")
	m.Eventually("the node answers", func() bool { return stderr("token", "list") == "" })
	require.Contains(t, stderr("token", "create"), "keys init")
	m.FoundBy(n1)
	token := m.Run("token", "create")
	m.Run("token", "revoke", token)
	var tokens []api.Token
	m.RunJSON(&tokens, "token", "list")
	require.NotEmpty(t, tokens)
	for _, listed := range tokens {
		require.True(t, listed.Revoked, listed.ID)
	}
	require.NotContains(t, m.Run("audit", "--json"), token)
	require.Contains(t, stderr("token", "revoke", "nope"), "redflag token list")

	script := m.Path("enrol.sh")
	printed, advice, err := m.Try("token", "create", "--out", script)
	require.NoError(t, err)
	require.Empty(t, printed)
	require.Contains(t, advice, "ssh HOST sudo sh < "+script)
	require.NotContains(t, advice, "rf1.")
	var made struct{ Token string }
	m.RunJSON(&made, "token", "create", "--out", script)
	require.Contains(t, m.Sh("cat "+script), made.Token)
	require.Regexp(t, `^rf1\.\S+$`, m.Run("token", "create", "--out", script, "--quiet"))

	m.Publish("1.4.0", []byte("app"))
	require.Contains(t, m.Run("artifacts"), "founder")
	m.Agent("kiosk-17", "eu", n1)
	m.Eventually("a short ID names the agent, without a warning", func() bool { return stderr("settings", "--agent", "kiosk") == "" })
	for name, want := range map[string]string{
		"app": "such as 1.4.0", "app@latest": "such as 1.4.0", "apq": "did you mean app?", "2026-12": "patches approve",
	} {
		require.Contains(t, stderr("rollout", "create", name, "--to", "all"), want)
	}

	require.Contains(t, stderr("settings", "set", "poll-idle=1m"), "did you mean poll.idle?")
	require.Contains(t, stderr("settings", "set", "agent.seed_time=never"), "0s for no limit")
	require.Regexp(t, `(?s) 30d\*.* 2GB\*`, m.Run("settings", "set", "history.age=30d", "agent.mirror_quota=2GB"))
	require.Contains(t, stderr("logs", "--until", "2020-01"), "No lines match")

	var credential struct{ Servers []string }
	require.NoError(t, harness.ReadJSON(m.Path("n1", "operator.json"), &credential))
	m.Run("nodes", "--server", credential.Servers[0]+"/")
}
