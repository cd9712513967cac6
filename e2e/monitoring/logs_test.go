package monitoring

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

type logLine struct {
	Source string `json:"source"`
	Line   struct {
		Module      string `json:"@module"`
		Message     string `json:"@message"`
		Level       string `json:"@level"`
		Correlation string `json:"correlation_id"`
		Region      string `json:"region"`
	} `json:"line"`
}

// logLines runs redflag logs against one node.
func logLines(m *harness.Mesh, via *harness.Proc, args ...string) []logLine {
	m.T.Helper()
	out := m.Run(append([]string{"logs", "--json", "--server", via.Runtime.API}, args...)...)
	var lines []logLine
	for l := range strings.Lines(out) {
		var one logLine
		require.NoError(m.T, json.Unmarshal([]byte(l), &one), l)
		lines = append(lines, one)
	}
	return lines
}

// TestOneCorrelationID follows one id from the operator's command over the
// leader's log, the follower that answered the poll and the agent's fetch and
// install to the failed health gate and the rollback, asking a node that had no
// part in it.
func TestOneCorrelationID(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Env = []string{"REDFLAG_DEBUG=true"} // otherwise nodes log only finished commands
	procs := m.Cluster()
	leader, others := m.Leader(procs["n1"])
	handler, bystander := others[0], others[1]
	region := map[string]string{"n1": "eu", "n2": "us", "n3": "ap"}[handler]
	m.Agent("a1", region, procs[handler])
	first := harness.Random(1, 1<<20)
	m.Publish("1.0.0", first)
	require.NoError(t, os.WriteFile(m.Path("second.bin"), harness.Random(2, 1<<20), 0o600))
	m.Run("publish", m.Path("second.bin"), "--name", "app", "--version", "2.0.0", "--check", "command:exit 3", "--check-within", "1s")
	m.Eventually("the agent polls the follower", func() bool {
		return strings.Contains(m.Run("agents", "--json"), `"node": "`+handler+`"`)
	})
	m.RollOut("--version", "1.0.0", "--to", "all")
	r := m.Finish("rollout", "create", "app", "--version", "2.0.0", "--to", "all", "--server", procs[handler].Runtime.API)
	want := map[string]string{ // who must have said what
		handler + " rollout created":   "the operator's request",
		leader + " change applied":     "the leader's Raft log",
		handler + " command leased":    "the follower that answered the poll",
		"a1 command started":           "the agent",
		"a1 signature verified":        "the agent's check",
		"a1 payload downloaded":        "the agent's fetch",
		"a1 version switched":          "the agent's install",
		"a1 health gate failed":        "the gate",
		"a1 previous version restored": "the rollback",
		"a1 command failed":            "the agent's end",
		handler + " report committed":  "the report",
	}
	var got map[string]bool
	m.Eventually("one call finds every step", func() bool {
		got = map[string]bool{}
		for _, l := range logLines(m, procs[bystander], "--correlation", r.CorrelationID) {
			require.Equal(t, r.CorrelationID, l.Line.Correlation)
			require.NotEmpty(t, l.Line.Region, "every line has its region: %v", l)
			require.NotEmpty(t, l.Line.Module)
			got[l.Source+" "+l.Line.Message] = true
		}
		for step := range want {
			if !got[step] {
				return false
			}
		}
		return true
	})
	require.NotEmpty(t, logLines(m, procs[bystander], "--agent", "a1", "--grep", "signature verified"))
	require.Empty(t, logLines(m, procs[bystander], "--agent", "nobody"))
	require.Equal(t, string(first), m.Installed("a1"))
	var c struct{ State string }
	m.RunJSON(&c, "commands", r.ID+":a1")
	require.Equal(t, "rolled_back", c.State)
	t.Logf("redflag logs --correlation %s --server %s\n%s", r.CorrelationID, bystander,
		m.Run("logs", "--correlation", r.CorrelationID, "--server", procs[bystander].Runtime.API))
}

// TestDebugForOneAgent: settings change the level of one agent with its next
// poll, and of no other.
func TestDebugForOneAgent(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Agent("a1", "eu", n1)
	m.Agent("a2", "eu", n1)
	m.AwaitIdle(2)
	m.Run("settings", "set", "debug=true", "--agent", "a1", "--for", "1h")
	m.AwaitLog("a1", `"debug":true`)
	version := regexp.MustCompile(`"debug":true.*"settings_version":(\d+),`).FindStringSubmatch(m.Log("a1"))[1]
	m.Eventually("a2 has polled since", func() bool { return fmt.Sprint(m.AgentView("a2").Presence.SettingsVersion) == version })
	require.NotContains(t, m.Log("a2"), `"debug":true`)
	require.Contains(t, m.Run("settings", "explain", "debug", "--agent", "a1"), "agent:a1")
	m.Run("settings", "undo", "2")
	m.Eventually("it ends with the undo", func() bool {
		log := m.Log("a1")
		return strings.LastIndex(log, `"debug":false`) > strings.LastIndex(log, `"debug":true`)
	})
}

// TestDebugFromTheEnvironment: REDFLAG_DEBUG=true at the start does for one
// process what the setting does for many.
func TestDebugFromTheEnvironment(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Agent("a1", "eu", n1)
	m.Env = []string{"REDFLAG_DEBUG=true"}
	m.Agent("a2", "eu", n1)
	m.Env = nil
	m.AwaitLog("a2", `"debug":true`)
	m.AwaitLog("a1", `"debug":false`)
	for _, quiet := range []string{"a1", "n1"} {
		require.NotContains(t, m.Log(quiet), `"@level":"debug"`)
		require.NotContains(t, m.Log(quiet), `"debug":true`)
	}
}

// TestFollowTheLogs: --follow prints lines that come after the call, once.
func TestFollowTheLogs(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	follow := m.Start("follow", "logs", "--follow", "--json", "--grep", "agent started",
		"--server", n1.Runtime.API, "--credential", m.Path("n1", "operator.json"))
	m.Agent("a1", "eu", n1)
	m.AwaitLog("follow", `"source":"a1"`)
	m.Agent("a2", "eu", n1)
	m.AwaitLog("follow", `"source":"a2"`)
	require.Zero(t, follow.Stop())
	require.Equal(t, 2, strings.Count(m.Log("follow"), "agent started"))
}
