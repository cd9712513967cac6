//go:build linux

package network

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/testwait"
)

// lastPolls tells where and when each agent polled last.
func lastPolls(m *harness.WideMesh) map[string]harness.LastPoll {
	m.T.Helper()
	var list []struct {
		ID       string           `json:"id"`
		Presence harness.LastPoll `json:"presence"`
	}
	m.RunJSON(&list, "agents")
	out := map[string]harness.LastPoll{}
	for _, a := range list {
		out[a.ID] = a.Presence
	}
	return out
}

func pollAt(m *harness.WideMesh, agents []string, node string) bool {
	m.T.Helper()
	polls := lastPolls(m)
	for _, id := range agents {
		if polls[id].Node != node {
			return false
		}
	}
	return true
}

// leftRegion returns when a node outside a region first answered an agent after a time, or the zero time.
func leftRegion(m *harness.WideMesh, agent, region string, after time.Time) time.Time {
	for line := range strings.Lines(m.Log(agent)) {
		var entry struct {
			Message string    `json:"@message"`
			At      time.Time `json:"@timestamp"`
			Region  string    `json:"node_region"`
		}
		if json.Unmarshal([]byte(line), &entry) != nil {
			continue
		}
		if entry.Message == "node chosen" && entry.Region != region && entry.At.After(after) {
			return entry.At
		}
	}
	return time.Time{}
}

// TestRegionOutage cuts off the node of a region, then a whole region from the
// others, each time with a rollout under way.
func TestRegionOutage(t *testing.T) {
	t.Parallel()
	m := harness.NewWideMesh(t, 3, nil)

	// The next poll is due after 1.5 intervals at most. It may then take 5 s to find its connection dead, and 5 s
	// to fail on a new one. So two intervals suffice only if one is longer than 20 s.
	const interval = 24 * time.Second
	m.Run("settings", "set", "poll.idle="+interval.String())
	m.Eventually("all agents poll at the long interval", func() bool {
		for _, a := range lastPolls(m) {
			if time.Since(a.At) < 2*time.Second {
				return false
			}
		}
		return true
	})
	m.Publish("1.0.0", []byte("one"))
	var first harness.Rollout
	m.RunJSON(&first, harness.AllAtOnce("rollout", "create", "app", "--version", "1.0.0", "--to", "all")...)
	cut := time.Now()
	require.NoError(t, m.Hosts["ap"].Cut(true))
	for _, id := range m.Agents["ap"] {
		m.Eventually(id+" polls another region", func() bool { return !leftRegion(m, id, "ap", cut).IsZero() })
		d := leftRegion(m, id, "ap", cut).Sub(cut)
		t.Logf("%s polled another region %.2f poll intervals after the cut", id, d.Seconds()/interval.Seconds())
		require.Less(t, d, 2*interval)
	}
	// A region whose node is gone waits a while for it before it fetches from
	// another region.
	m.Within(2*testwait.Patience, "the rollout ends", func() bool {
		m.RunJSON(&first, "rollout", "show", first.ID)
		return first.State == "done"
	})
	t.Logf("all commands of the rollout were done %.1f s after the cut", time.Since(cut).Seconds())
	require.Equal(t, 9, first.Counts["succeeded"], first.Counts)
	m.RequireInstalled([]byte("one"))

	m.Run("settings", "set", "poll.idle=2s")
	require.NoError(t, m.Hosts["ap"].Cut(false))
	m.Eventually("the agents of ap are back at their own node", func() bool { return pollAt(m, m.Agents["ap"], "n3") })

	m.Publish("2.0.0", []byte("two"))
	require.NoError(t, m.Cables["us"].Cut(true))
	var second harness.Rollout
	m.RunJSON(&second, harness.AllAtOnce("rollout", "create", "app", "--version", "2.0.0", "--to", "all")...)
	m.Eventually("the other regions are done", func() bool {
		m.RunJSON(&second, "rollout", "show", second.ID)
		return second.Counts["succeeded"] == 6
	})
	require.NoError(t, m.Cables["us"].Cut(false))
	second = m.AwaitRollout(second.ID)
	require.Equal(t, 9, second.Counts["succeeded"], second.Counts)
	m.RequireInstalled([]byte("two"))
}
