package rollouts

import (
	"encoding/json"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestDemo is the main job end to end, with the leader and an agent killed on
// the way: three regions, twelve agents, every process real. The time of a scan depends on the
// packages of the host, so TestDemoScansItsMachine covers it on a machine with known sources.
func TestDemo(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	var s struct {
		Agents, Installed, Verified int
		FromPeers                   int64              `json:"bytes_from_peers"`
		FromNodes                   int64              `json:"bytes_from_nodes"`
		WAN                         map[string]float64 `json:"wan_copies"`
		LeaderKilled                bool               `json:"leader_killed"`
		LeaderCaughtUp              bool               `json:"leader_caught_up"`
		AgentKilled                 bool               `json:"agent_killed"`
		Failures                    []string
		Payload                     int64 `json:"payload_bytes"`
		Sites                       []api.Site
		Update                      struct {
			Installed int
			Fetched   int64 `json:"fetched_bytes"`
		}
		Election   struct{ Killed, Elected string }
		BadVersion struct {
			Canary string
			RanOn  []string `json:"ran_on"`
			Good   int
		} `json:"bad_version"`
	}
	args := []string{"demo", "--json", "--chaos", "--no-scan"}
	if !tier.Long() { // a small payload, under a cap that leaves time for the faults
		require.NoError(t, os.WriteFile(m.Path("app.bin"), harness.Random(1, 4<<20), 0o600))
		args = append(args, "--payload", m.Path("app.bin"), "--limit", "4mbit")
	}
	demo := m.Start("demo", args...)
	t.Cleanup(func() { // after a failure too, so that it removes its networks
		_ = demo.Cmd.Process.Signal(os.Interrupt)
		<-demo.Done
	})
	var progress string
	m.Within(15*time.Minute, "the demo has told its story", func() bool { // it limits each step, and names the one that hangs
		progress = m.Log("demo")
		select {
		case <-demo.Done:
			require.FailNow(t, "the demo has ended", progress)
		default:
		}
		return strings.Contains(progress, "For a new link") || strings.Contains(progress, "has no dashboard")
	})
	out := regexp.MustCompile(`(?m)^\{.*`).FindString(progress)
	require.NoError(t, json.Unmarshal([]byte(out), &s), out)
	require.Equal(t, []int{12, 12, 12}, []int{s.Agents, s.Installed, s.Verified}, "%v\n%s", s.Failures, progress)
	require.Greater(t, s.FromPeers, s.FromNodes, progress)
	require.True(t, s.LeaderKilled, progress)
	require.True(t, s.LeaderCaughtUp, progress)
	require.True(t, s.AgentKilled, progress)
	require.Len(t, s.WAN, 3)
	require.NotContains(t, progress, harness.DemoScan)

	require.Equal(t, 4, s.Update.Installed)
	require.Less(t, s.Update.Fetched, s.Payload/10, "the second version travels as a delta")
	require.Len(t, s.Sites, 3, out)
	for i, name := range []string{"airport-kiosks", "harbour-shop", "island-ferry"} {
		require.Equal(t, name, s.Sites[i].Name)
		require.Greater(t, s.Sites[i].Bill.Traffic.Payloads.Down, s.Payload/2, out) // a killed agent forgets its last bytes
	}
	require.InDelta(t, 0.9, float64(s.Sites[2].Bill.Total)/float64(s.Sites[2].MonthlyLimit), 0.1, out)

	require.NotEqual(t, s.Election.Killed, s.Election.Elected)
	require.Equal(t, []string{s.BadVersion.Canary}, s.BadVersion.RanOn)
	require.Equal(t, 12, s.BadVersion.Good)

	visitDemo(m, progress)
	require.Zero(t, demo.Stop())
}

// visitDemo looks at what the demo has left for a visitor, and types the commands that it suggests.
func visitDemo(m *harness.Mesh, progress string) {
	t := m.T
	suggested := regexp.MustCompile(`(?s)In another terminal:\n(.*?)\n(.*?)\n\n`).FindStringSubmatch(progress)
	require.NotNil(t, suggested, progress)
	inTerminal := func(commands string) string { return m.Sh(suggested[1] + "\n" + commands) }
	require.Contains(t, inTerminal("redflag upcoming"), "demo-app 1.0.1")
	require.Contains(t, inTerminal("redflag pools tasks"), "succeeded")
	require.Contains(t, inTerminal("redflag mirror"), "demo-app-1.0.0")
	m.Eventually("no critical event is left", func() bool { return !strings.Contains(inTerminal("redflag events"), "critical") })
	require.Contains(t, inTerminal(suggested[2]), "4 succeeded of 4")

	link := regexp.MustCompile(`Dashboard: open (\S+)#code=(\w+)`).FindStringSubmatch(progress)
	if link == nil {
		require.Contains(t, progress, "has no dashboard")
		return
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, link[1]+"local/session", strings.NewReader(`{"code":"`+link[2]+`"}`))
	require.NoError(t, err)
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Equal(t, http.StatusOK, res.StatusCode, "the link signs in")
}
