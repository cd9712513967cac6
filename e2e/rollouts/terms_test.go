//go:build unix

package rollouts

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// TestFetchAheadHoldAndReplace lets a machine fetch in a freeze and under a hold, until a newer version arrives.
func TestFetchAheadHoldAndReplace(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Agents(m.Found(), 1, "role=till")
	hold := func(args ...string) string {
		return m.Run(append([]string{"agent", "hold", "--data-dir", m.Path("a1")}, args...)...)
	}
	shows := func(text string, args ...string) {
		t.Helper()
		m.Eventually(strings.Join(args, " ")+" shows "+text, func() bool { return strings.Contains(m.Run(args...), text) })
	}
	require.Regexp(t, "^held by an administrator since .* until .*: stocktaking", hold("--for", "2h", "--reason", "stocktaking"))
	today := time.Now().UTC()
	m.Run("settings", "set", "maintenance.freeze="+today.AddDate(0, 0, -1).Format(time.DateOnly)+".."+today.AddDate(0, 0, 1).Format(time.DateOnly))
	m.Publish("1", []byte("one"))
	m.Publish("2", []byte("two"))

	m.Run("rollout", "create", "app@1", "--to", "all", "--fetch-ahead", "--rollout-id", "r1")
	shows("ready to change: 1 of 1 agent", "rollout", "show", "r1")
	shows("(changes are frozen through ", "rollout", "show", "r1")

	m.Run("rollout", "create", "app@2", "--to", "all", "--urgent", "--per-label", "role=1", "--override-holds-after", "3d", "--rollout-id", "r2")
	awaitRollout(m, "the earlier rollout ends well", func(r *api.Rollout) bool { return r.Outcome() == "done" })
	shows("replaced by 2", "commands", "--rollout", "r1")
	shows("replaced by 2", "rollout", "show", "r1")
	shows("(held by an administrator since ", "rollout", "show", "r2")
	shows("stocktaking", "agents", "show", "a1")
	require.NoDirExists(t, m.Path("a1", "artifacts", "app", "current"))

	require.Equal(t, "nothing holds this machine", hold("--release"))
	require.Equal(t, 1, m.AwaitRollout("r2").Counts["succeeded"])
	require.Equal(t, "two", m.Installed("a1"))
}

// A machine that was away gets the newest version, and the one that the newest needs.
func TestNewestVersionWins(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	agents, _ := m.Agents(m.Found(), 1, "role=ship")
	m.Publish("1", []byte("1"))
	m.RollOut("--version", "1", "--to", "all")
	agents["a1"].Kill()
	m.Publish("2", []byte("2"))
	m.Publish("3", []byte("3"))
	m.Run("publish", m.Path("app.bin"), "--name", "app", "--version", "4", "--min-installed", "3")
	for _, v := range []string{"2", "3", "4"} {
		m.Run("rollout", "create", "app@"+v, "--to", "all", "--rollout-id", "r"+v)
	}
	agents["a1"].Start()
	for id, state := range map[string]string{"r2": "cancelled", "r3": "succeeded", "r4": "succeeded"} {
		require.Equal(t, map[string]int{state: 1}, m.AwaitRollout(id).Counts, id)
	}
}
