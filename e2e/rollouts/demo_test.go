package rollouts

import (
	"encoding/json"
	"os"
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
	m.CommandTime = 15 * time.Minute // the demo limits each of its steps, and names the one that hangs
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
	}
	args := []string{"demo", "--once", "--json", "--chaos", "--no-scan"}
	if !tier.Long() { // a small payload, under a cap that leaves time for the faults
		require.NoError(t, os.WriteFile(m.Path("app.bin"), harness.Random(1, 4<<20), 0o600))
		args = append(args, "--payload", m.Path("app.bin"), "--limit", "4mbit")
	}
	out, progress, err := m.Try(args...)
	require.NoError(t, err, progress)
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
}
