package cli

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// An admin in Los Angeles types no zone, and the node runs in another one.
func TestTimesAreInTheAdminsZone(t *testing.T) {
	t.Parallel()
	const zone = "America/Los_Angeles"
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Agent("a1", "eu", n1)
	m.Env = append(m.Env, "TZ="+zone)

	require.Contains(t, m.Run("settings", "set", "maintenance.windows=daily 02:00-05:00"), "window daily 02:00-05:00 "+zone)
	var settings api.SettingsView
	m.RunJSON(&settings, "settings")
	require.Equal(t, "daily 02:00-05:00 "+zone, settings.Get(api.SettingWindows))

	m.Publish("1.0.0", harness.Random(1, 1<<10))
	var r api.Rollout
	m.RunJSON(&r, "rollout", "create", "app", "--version", "1.0.0", "--to", "all", "--window", "sat 2am-5am", "--fetch-window", "fri 2am-5am")
	require.Equal(t, []string{zone, zone}, []string{r.Plan.Windows[0].Zone, r.Plan.FetchWindows[0].Zone})

	there, err := time.LoadLocation(zone)
	require.NoError(t, err)
	lastDay := time.Now().AddDate(0, 0, 9).Format(time.DateOnly)
	require.Contains(t, m.Run("patches", "exclude", "curl", "--to", "all", "--until", lastDay, "--reason", "a test"), lastDay+" 23:59 P")

	// Read as UTC, this time would be hours ago.
	soon := time.Now().Add(2 * time.Hour).In(there).Format("2006-01-02 15:04")
	if _, err := api.ParseTimeIn(soon, time.Now(), there); err != nil { // the clocks repeat it
		soon = time.Now().Add(4 * time.Hour).In(there).Format("2006-01-02 15:04")
	}
	for _, listing := range []string{"logs", "audit", "commands"} {
		lists := func(since string) bool { return strings.Contains(m.Run(listing, "--since", since, "--json"), "{") }
		m.Eventually(listing+" has something", func() bool { return lists(soon + " UTC") })
		require.False(t, lists(soon), listing)
	}
}

// What is in a configuration file, or in the unit of an agent that has enrolled, was valid when it was written.
func TestInstalledValuesOfAnAgentKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	config := m.Path("agent.yaml")
	require.NoError(t, os.WriteFile(config, []byte("download-limit: 0\nwindow: [daily 02:00-05:00]"), 0o600))
	reports := func(window string) {
		m.Eventually("the agent reports "+window, func() bool {
			seen := m.AgentView("a1").Presence
			return seen != nil && strings.HasSuffix(seen.Machine.Windows, window)
		})
	}
	first := m.Agent("a1", "eu", n1, "--config", config)
	reports("02:00-05:00 UTC")
	first.Stop()
	m.Agent("a1", "eu", n1, "--upload-limit", "0", "--window", "daily 03:00-06:00")
	reports("03:00-06:00 UTC")
}
