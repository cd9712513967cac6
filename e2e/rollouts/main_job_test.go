package rollouts

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestMainJob is the one test with processes that make test runs: two signed versions reach three machines in waves,
// and the second is rolled back. TestDemo adds regions and faults.
func TestMainJob(t *testing.T) {
	t.Parallel()
	m := harness.NewQuickMesh(t)
	node := m.Found()
	machines := []string{"a1", "a2", "a3"}
	for _, id := range machines {
		m.Agent(id, "eu", node)
	}
	m.AwaitIdle(len(machines))
	requireInstalled := func(r harness.Rollout, payload []byte) {
		t.Helper()
		require.Equal(t, len(machines), r.Counts["succeeded"], r.Counts)
		for _, id := range machines {
			require.True(t, m.Has(id, string(payload)), id)
		}
	}

	first := harness.Random(1, 1<<20)
	m.Publish("1.0.0", first)
	requireInstalled(m.RollOut("--version", "1.0.0", "--to", "all"), first)

	second := slices.Concat(first, []byte("a fix"))
	m.Publish("2.0.0", second)
	update := m.RollOut("--version", "2.0.0", "--to", "all", "--wave", "1")
	requireInstalled(update, second)

	requireInstalled(m.Finish("rollout", "rollback", update.ID), first)
}
