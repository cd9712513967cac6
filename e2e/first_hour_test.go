package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The mistakes of a new operator leave nothing behind, and the answers say what to do.
func TestFirstHour(t *testing.T) {
	t.Parallel()
	m := newMesh(t)
	stderr := func(args ...string) string {
		_, text, _ := m.try(args...)
		return text
	}
	n1 := m.node("n1", "eu")
	m.eventually("the node answers", func() bool { return stderr("token", "list") == "" })
	require.Contains(t, stderr("token", "create"), "keys init")
	m.foundBy(n1)
	token := m.run("token", "create")
	m.run("token", "revoke", token)
	require.NotContains(t, m.run("token", "list"), "valid")
	require.NotContains(t, m.run("audit", "--json"), token)
	require.Contains(t, stderr("token", "revoke", "nope"), "redflag token list")

	m.publish("1.4.0", []byte("app"))
	require.Contains(t, m.run("artifacts"), "founder")
	m.agent("kiosk-17", "eu", n1)
	m.eventually("a short ID names the agent, without a warning", func() bool { return stderr("settings", "--agent", "kiosk") == "" })
	for name, want := range map[string]string{
		"app": "such as 1.4.0", "app@latest": "such as 1.4.0", "apq": "did you mean app?", "2026-12": "patches approve",
	} {
		require.Contains(t, stderr("rollout", "create", name, "--to", "all"), want)
	}

	require.Contains(t, stderr("settings", "set", "poll-idle=1m"), "did you mean poll.idle?")
	require.Contains(t, stderr("settings", "set", "agent.seed_time=never"), "0s for no limit")
	require.Regexp(t, `(?s) 30d\*.* 2GB\*`, m.run("settings", "set", "history.age=30d", "agent.mirror_quota=2GB"))
	require.Contains(t, stderr("logs", "--until", "2020-01"), "No lines match")

	var credential struct{ Servers []string }
	require.NoError(t, readJSON(m.path("n1", "operator.json"), &credential))
	m.run("nodes", "--server", credential.Servers[0]+"/")
}
