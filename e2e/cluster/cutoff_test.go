package cluster

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestCutOffRegionGoesOn lets two agents finish an install while their node has no leader. The node and the agents are
// killed meanwhile.
func TestCutOffRegionGoesOn(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	shore := m.Found()
	ship := m.Node("n2", "sea", "--non-voter", "--join", shore.Runtime.Mesh, "--token", m.Run("token", "create", "--kind", "node"))
	aboard := func(args ...string) string {
		out, _, _ := m.Try(append(args, "--server", ship.Runtime.API)...)
		return out
	}
	agents := []*harness.Proc{m.Agent("a1", "sea", ship), m.Agent("a2", "sea", ship)}
	require.NoError(t, os.Mkdir(m.Path("bundle"), 0o700))
	script := "#!/bin/sh\necho >>" + m.Path("installs") + "\nuntil test -e " + m.Path("cut") + "; do sleep 0.1; done\n"
	require.NoError(t, os.WriteFile(m.Path("bundle", "install"), []byte(script), 0o700))
	m.Run("publish", m.Path("bundle"), "--name", "app", "--version", "1", "--type", "exec")
	m.Run("rollout", "create", "app@1", "--to", "all", "--wave", "100%", "--rollout-id", "r1")
	installs := func() int {
		b, _ := os.ReadFile(m.Path("installs"))
		return len(b)
	}
	m.Eventually("both install", func() bool { return installs() == 2 })

	shore.Kill()
	ship.Kill()
	require.NoError(t, os.WriteFile(m.Path("cut"), nil, 0o600))
	ship.Start()
	m.Eventually("both have finished", func() bool { return strings.Count(aboard("commands"), "keeps its result, succeeded") == 2 })
	for _, a := range agents {
		a.Kill()
		a.Start()
	}
	m.Eventually("the node shows both results, and has both logs", func() bool {
		return strings.Count(aboard("commands"), "keeps its result, succeeded") == 2 && strings.Count(aboard("agents"), " idle ") == 2 &&
			strings.Count(aboard("logs", "--since", "1h"), "command succeeded") == 2
	})
	require.Contains(t, aboard("health"), "The signed metadata lasts until")

	ship.Kill()
	shore.Start()
	ship.Start()
	m.Retry("the cluster is back", "rollout", "show", "r1")
	require.Equal(t, map[string]int{"succeeded": 2}, m.AwaitRollout("r1").Counts)
	m.Eventually("the other side finds each line once", func() bool {
		return strings.Count(m.Run("logs", "--since", "1h"), "command succeeded") == 2
	})
	require.Equal(t, 2, installs())
}
