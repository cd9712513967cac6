package upgrade

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// An agent of b90709c takes a window that it cannot read as always open. Each window here is closed, while the weekly
// one that the agent gets for it is open.
func TestReleasedAgentKeepsNewKindsOfWindows(t *testing.T) {
	t.Parallel()
	released := harness.ReleasedBinary(t, "b90709c")
	m := harness.NewMesh(t)
	agent := m.Agent("a1", "eu", m.Found())
	agent.Stop()
	agent.Bin = released
	agent.Start()
	m.Publish("1.0.0", harness.Random(1, 1000))
	show := func() (a api.Agent) { m.RunJSON(&a, "agents", "show", "a1"); return a }
	m.Eventually("the released agent polls", func() bool {
		p := show().Presence
		return p != nil && p.Protocol == 2
	})

	// staysPut requires that the command waits with a code for some polls.
	staysPut := func(code api.WaitCode, why string) {
		t.Helper()
		polls := map[time.Time]bool{}
		m.Eventually("it waits for "+why, func() bool {
			a := show()
			require.Empty(t, a.Presence.Installed, why)
			if len(a.Commands) == 1 && a.Commands[0].Wait != nil && a.Commands[0].Wait.Code == code {
				polls[a.Presence.LastPoll] = true
			}
			return len(polls) > 2
		})
	}
	start := time.Now().UTC().Add(-2 * time.Hour)
	hours, other := start.Format(" 15:04-")+start.Add(4*time.Hour).Format("15:04"), start.AddDate(0, 0, -3)
	week := map[bool]string{true: "third", false: "first"}[other.Day() <= 7]
	closed := map[string]api.WaitCode{
		start.AddDate(0, 0, 7).Format(time.DateOnly) + hours: "window",
		fmt.Sprint(week, " ", other.Weekday(), " +3", hours): "window",
		"00:00-24:00 local": "unsupported",
	}
	for window, code := range closed {
		var r harness.Rollout
		m.RunJSON(&r, "rollout", "create", "app@1.0.0", "--to", "all", "--fetch-ahead", "--window", window)
		staysPut(api.WaitCode(strings.Replace(string(code), "window", "rollout_window", 1)), window)
		m.Run("rollout", "abort", r.ID)
	}

	t.Log("the setting changes while the agent has its command")
	m.Run("settings", "set", "maintenance.windows="+start.AddDate(0, 0, 3).Weekday().String()+hours)
	m.Run("rollout", "create", "app@1.0.0", "--to", "all", "--fetch-ahead", "--rollout-id", "ahead")
	m.Eventually("it is ready", func() bool { return strings.Contains(m.Run("rollout", "show", "ahead"), "ready to change: 1 of 1") })
	for window, code := range closed {
		m.Run("settings", "set", "maintenance.windows="+window)
		staysPut(code, window)
	}
	m.Run("settings", "set", "maintenance.windows="+start.Format(time.DateOnly)+hours)
	require.Equal(t, 1, m.AwaitRollout("ahead").Counts["succeeded"])
}
