package rollouts

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestPoolFailsOver gives an operation to an agent that has died: another one
// carries it out once the lease is over.
func TestPoolFailsOver(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	a1 := m.Agent("a1", "eu", n1, "--label", "pool=server")
	m.Agent("a2", "us", n1, "--label", "pool=server")
	var pool struct {
		Members []struct {
			Agent string `json:"agent"`
			Unfit string `json:"unfit"`
		} `json:"members"`
	}
	m.Eventually("both agents are fit, the near one first", func() bool {
		m.RunJSON(&pool, "pools", "--region", "eu")
		return len(pool.Members) == 2 && pool.Members[0].Agent == "a1" && pool.Members[1].Unfit == ""
	})
	a1.Kill()
	m.Run("pools", "run", "collect_logs", "--region", "eu", "--task-id", "t1")
	m.Run("settings", "set", "pool.lease=3s")
	var tasks []struct {
		Agent    string `json:"agent"`
		Attempts int    `json:"attempts"`
		Outcome  string `json:"outcome"`
	}
	m.Eventually("the other agent has carried it out", func() bool {
		m.RunJSON(&tasks, "pools", "tasks")
		return tasks[0].Agent == "a2" && tasks[0].Outcome == "succeeded"
	})
	require.Equal(t, 2, tasks[0].Attempts)
	m.Eventually("nobody waits for the dead one", func() bool {
		return m.CommandOf(harness.Rollout{ID: "pool.t1.1"}, "a1").State == "cancelled"
	})
	require.Contains(t, m.Run("pools", "run", "collect_logs", "--region", "eu", "--task-id", "t1"), "is assigned to a2", "a repeat is harmless")
	m.Run("settings", "unset", "pool.lease")
	m.Run("settings", "set", "pool.policy=pinned:a2")
	require.Contains(t, m.Run("pools", "run", "collect_logs", "--region", "eu", "--task-id", "t2"), "is assigned to a2")
}
