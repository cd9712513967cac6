//go:build linux

package upgrade

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestReleasedAgentGetsNoVersionThatRestartsAService has an agent of 1.1.0, which would leave the old program running.
func TestReleasedAgentGetsNoVersionThatRestartsAService(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	old := *m
	old.Bin = harness.ReleasedBinary(t, lastWithoutRepairs)
	old.First = m.Found()
	old.Agent("till", "eu", old.First)
	m.Retry("the agent is enrolled", "agents", "show", "till")
	m.Run("publish", "restart_test.go", "--name", "shop", "--version", "1", "--restart", "shop.service")
	m.Run("rollout", "create", "shop", "--version", "1", "--to", "all", "--rollout-id", "shop")
	m.Eventually("the rollout says why it waits", func() bool {
		return strings.Contains(m.Run("rollout", "show", "shop"), "the agent is too old to restart shop.service")
	})
	require.NotContains(t, m.Run("commands", "show", "shop:till"), "succeeded")
}

func TestReleasedNodeGetsNoVersionThatRestartsAService(t *testing.T) {
	t.Parallel()
	old := harness.NewMesh(t)
	current := old.Bin
	old.Bin = harness.ReleasedBinary(t, lastWithoutRepairs)
	old.Found()
	m := *old
	m.Bin = current
	_, stderr, err := m.Try("publish", "restart_test.go", "--name", "shop", "--version", "1", "--restart", "shop.service")
	require.Error(t, err)
	require.Contains(t, stderr, "some nodes are too old for --restart")
}
