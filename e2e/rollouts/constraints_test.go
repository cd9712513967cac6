package rollouts

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestWrongMachinesRefuse: what the operator signed for other machines is
// refused, whatever the rollout selects, and the refusal is in the audit log.
func TestWrongMachinesRefuse(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Agent("a1", "eu", n1, "--label", "hardware=gateway-1", "--label", "ring=early")
	file := m.Path("app.bin")
	publish := func(version string, only ...string) {
		t.Helper()
		require.NoError(t, os.WriteFile(file, []byte("version "+version), 0o600))
		m.Run(append([]string{"publish", file, "--name", "app", "--version", version}, only...)...)
	}
	publish("1.0.0", "--os", "linux,darwin,windows", "--hardware", "gateway-1", "--label", "ring=early", "--min-installed", "0.9")
	require.Equal(t, "done", m.RollOut("--version", "1.0.0", "--to", "all").State, "it is for this machine")
	require.Contains(t, m.Run("agents", "--select", "label:arch="+runtime.GOARCH), "a1", "rollouts can go by what payloads are built for")
	for version, only := range map[string][]string{
		"2.0.0": {"--os", "plan9"}, "2.1.0": {"--hardware", "gateway-2"}, "2.2.0": {"--min-installed", "1.5"},
	} {
		publish(version, only...)
		r := m.RollOut("--version", version, "--to", "all", "--no-retry")
		c := m.CommandOf(r, "a1")
		require.Equal(t, "failed", c.State, only)
		require.Contains(t, c.Failure.Message, "signed for other machines", only)
	}
	require.Contains(t, m.Installed("a1"), "1.0.0")

	// The cluster's word on labels opens nothing; the machine's own does.
	publish("3.0.0", "--hardware", "gateway-2")
	m.Run("agents", "label", "a1", "hardware=gateway-2")
	r := m.RollOut("--version", "3.0.0", "--to", "label:hardware=gateway-2", "--no-retry")
	require.Contains(t, m.CommandOf(r, "a1").Failure.Message, "signed for other machines")
	require.Contains(t, m.Run("agents", "show", "a1"), "hardware=gateway-1,ring=early (these labels are stored on the machine")
	outdated := func() []map[string]any {
		t.Helper()
		var out []map[string]any
		m.RunJSON(&out, "agents", "outdated")
		return out
	}
	require.Empty(t, outdated(), "nothing newer is for this machine")
	m.Run("agent", "label", "hardware=gateway-2", "--data-dir", m.Path("a1"))
	m.Eventually("the machine says what it is now", func() bool { return len(outdated()) == 1 })
	require.Equal(t, map[string]any{"name": "app", "installed": "1.0.0", "newest": "3.0.0", "agents": 1.0, "example": "a1"}, outdated()[0])
	require.Equal(t, "succeeded", m.CommandOf(m.RollOut("--version", "3.0.0", "--to", "all"), "a1").State)
	require.Contains(t, m.Installed("a1"), "3.0.0")
	m.Eventually("nothing is outdated", func() bool { return strings.Contains(m.Run("agents", "outdated"), "No artifact is outdated.") })
	m.Eventually("the audit log has what the agent refused", func() bool {
		var log []struct{ Who, Action, Detail string }
		m.RunJSON(&log, "audit", "--who", "agent a1", "--action", "refused: verify")
		return len(log) == 4
	})
	require.Contains(t, m.Run("audit", "--verify"), "records is intact")
	_, errOut, err := m.Try("publish", file, "--name", "app", "--version", "4.0.0", "--min-installed", "latest")
	require.Error(t, err)
	require.Contains(t, errOut, "not a valid version")
}
