package rollouts

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/trust/pki"
)

// TestRollbackReachesEveryMachine: a version turns out to be bad. A machine that was added since
// has it too, and never had the previous version. Another machine is off during the rollback.
func TestRollbackReachesEveryMachine(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	agents, start := m.Agents(n1, 2, "role=till")
	for _, version := range []string{"1.0.0", "2.0.0"} {
		m.Publish(version, []byte(version))
		require.Contains(t, m.Run("rollout", "create", "app", "--version", version, "--to", "all", "--rollout-id", "r"+version[:1], "--watch"), "2 succeeded of 2")
	}
	start("added")
	m.Eventually("the new machine has the version", func() bool { return m.Has("added", "2.0.0") })
	m.Eventually("its node knows", func() bool { return strings.Count(m.Run("agents"), "app 2.0.0") == 3 })
	agents["a2"].Kill()

	out := m.Run("rollout", "rollback", "r2", "--rollout-id", "b2", "--watch")
	require.Contains(t, out, "1 still have app 2.0.0: a2")
	require.True(t, m.Has("a1", "1.0.0") && m.Has("added", "1.0.0"), out)
	start("late")
	m.Eventually("no other machine gets the version", func() bool { return m.Has("late", "1.0.0") })
	agents["a2"].Start()
	m.Eventually("the machine that was off returns", func() bool { return m.Has("a2", "1.0.0") })
	m.Eventually("the rollback says so", func() bool {
		return strings.Contains(m.Run("rollout", "show", "b2"), "no agent has app 2.0.0 any more")
	})

	// There is no version before the first one: every machine keeps it, and a new one gets it.
	_, refusal, err := m.Try("rollout", "rollback", "r1", "--to", "agent:a1,a2,late")
	require.Error(t, err)
	require.Contains(t, refusal, "there is no version before app 1.0.0 on 3 machines")
	start("last")
	m.Eventually("the version is still assigned", func() bool { return m.Has("last", "1.0.0") })
}

// TestMistypedNames: an unknown name is refused, or causes a warning. An agent that has
// enrolled in a mistyped region is moved, and nothing changes on its machine. In the end the whole region gets another name.
func TestMistypedNames(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found() // in the region eu
	m.Run("settings", "set", "poll.idle=1s")
	_, start := m.Agents(n1, 1, "site=berlin")
	wrong := start("wrong", "--region", "ue")
	m.Eventually("it polls", func() bool { return strings.Contains(m.Run("agents"), "wrong ") })
	m.AwaitLog("wrong", "the region ue has no node and no other agent")
	m.Publish("1.0.0", []byte("1.0.0"))

	_, problem, err := m.Try("rollout", "create", "app", "--version", "1.0.0", "--to", "all", "--region-order", "eus")
	require.Error(t, err)
	require.Contains(t, problem, "there is no such region")
	for name, args := range map[string][]string{
		"site=berlni": {"settings", "set", "debug=true", "--label", "site=berlni"},
		"region ru":   {"rollout", "create", "app", "--version", "1.0.0", "--to", "region:eu,ru", "--watch"},
		"site=paris":  {"operator", "create", "otto", "--role", "operator", "--scope", "label:site=berlin", "--scope", "label:site=paris", "--out", m.Path("otto.json")},
	} {
		_, problem, err := m.Try(args...)
		require.NoError(t, err, problem)
		require.Regexp(t, "warning: no agent .*"+name, problem)
	}

	require.False(t, m.Has("wrong", "1.0.0"), "it misses the rollouts of its region")
	require.Contains(t, m.Run("agents", "move", "wrong", "eu"), "is now in the region eu")
	m.Eventually("it gets what its region has", func() bool { return m.Has("wrong", "1.0.0") })
	m.Eventually("its certificate is for the region", func() bool {
		return strings.Contains(m.Log("wrong"), `agent started: agent=wrong region=eu`) || strings.Contains(m.Log("wrong"), `"region":"eu"`)
	})
	wrong.Kill()
	wrong.Start() // with the mistyped region on its command line
	m.Publish("2.0.0", []byte("2.0.0"))
	require.Contains(t, m.Run("rollout", "create", "app", "--version", "2.0.0", "--to", "region:eu", "--watch"), "2 succeeded of 2")

	renameRegion(t, m, n1)
}

// renameRegion gives the region eu, with its node and its two agents, the name west.
func renameRegion(t *testing.T, m *harness.Mesh, node *harness.Proc) {
	t.Helper()
	m.Run("settings", "set", "--region", "eu", "agent.upload_limit=7mbit", "agent.download_limit=9mbit")
	m.Run("settings", "set", "--region", "west", "agent.download_limit=9mbit")
	m.Run("settings", "set", "cluster.leader_region=eu")
	m.Run("operator", "create", "erna", "--role", "operator", "--scope", "region:eu", "--out", m.Path("erna.json"))
	token, err := pki.ParseRegistrationToken(m.Run("token", "create", "--region", "eu"))
	require.NoError(t, err)

	_, _, err = m.Try("agents", "move", "--select", "", "west", "--yes")
	require.Error(t, err, "an empty selector does not mean all agents")
	_, problem, err := m.Try("agents", "move", "--select", "region:eu", "west")
	require.Error(t, err, "nobody has confirmed it")
	for _, name := range []string{"agent.upload_limit", "cluster.leader_region", "erna", token.ID, "app 2.0.0"} {
		require.Contains(t, problem, name)
	}
	require.NotContains(t, problem, "agent.download_limit", "the new region has that setting")
	move := func() (moved []api.Agent) {
		out := m.Run("agents", "move", "--select", "region:eu", "west", "--yes", "--json")
		require.NoError(t, json.Unmarshal([]byte(out), &moved))
		return moved
	}
	require.Len(t, move(), 2)
	require.Empty(t, move())

	require.Zero(t, node.Stop())
	node.Args[slices.Index(node.Args, "--region")+1] = "west"
	node.Start()
	m.Eventually("only the new region is left", func() bool {
		var regions []api.Region
		out, _, _ := m.Try("regions", "--json")
		return json.Unmarshal([]byte(out), &regions) == nil && len(regions) == 1 && regions[0].Name == "west"
	})
	m.Publish("3.0.0", []byte("3.0.0"))
	require.Contains(t, m.Run("rollout", "create", "app", "--version", "3.0.0", "--to", "region:west", "--watch"), "2 succeeded of 2")
}
