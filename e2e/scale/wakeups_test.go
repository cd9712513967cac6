//go:build linux

package scale

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestIdleAgentRarelyWakes compares an idle agent with one of the last version that worked by timers. Both run at
// the same time with the default settings. Only this version seeds a payload, because the old agent gets no install.
func TestIdleAgentRarelyWakes(t *testing.T) {
	tier.Release(t, "watches idle agents for minutes")
	t.Parallel()
	const (
		version = "b90709c"
		settle  = 3 * time.Minute // until the connections of the download are closed
		span    = 5 * time.Minute
	)
	m := harness.NewMesh(t)
	n1 := m.Node("n1", "eu")
	m.First = n1
	m.Retry("the first node founds a cluster", "keys", "init")
	today, own := m.Agent("today", "eu", n1), m.Bin
	token := m.Run("token", "create")
	m.Bin = harness.ReleasedBinary(t, version)
	old := m.Start("old", "agent", "--id", "old", "--region", "eu", "--data-dir", m.Path("old"), "--node", n1.Runtime.Mesh, "--swarm-listen", "127.0.0.1:0", "--token", token)
	m.Bin = own
	payload := harness.Random(1, 4<<20)
	m.Publish("1.0.0", payload)
	m.AwaitIdle(2)
	m.Run("rollout", "create", "app", "--version", "1.0.0", "--to", "agent:today")
	time.Sleep(time.Minute + settle) // the agent gets the command with its next poll
	require.True(t, m.Has("today", string(payload)))

	before, now := -old.ContextSwitches(), -today.ContextSwitches()
	time.Sleep(span)
	before, now = before+old.ContextSwitches(), now+today.ContextSwitches()
	t.Logf("context switches in %s: %d of %s, %d of this version", span, before, version, now)
	require.LessOrEqual(t, 5*now, before)
}
