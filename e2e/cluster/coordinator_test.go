package cluster

import (
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// region is what redflag regions prints of one.
type region struct {
	Name        string `json:"name"`
	Policy      string `json:"policy"`
	Acting      string `json:"acting"`
	StandIn     bool   `json:"stand_in"`
	Coordinator *struct {
		Node    string `json:"node"`
		Changes int    `json:"changes"`
	} `json:"coordinator"`
}

// TestCoordinators pins a region's coordinator while everything runs, kills the
// one that has it, and at last the whole region.
func TestCoordinators(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	first := m.Found() // n1, in eu
	join := func(id, region string) *harness.Proc {
		return m.Node(id, region, "--non-voter", "--join", first.Runtime.Mesh, "--token", m.Run("token", "create", "--kind", "node"))
	}
	nodes := map[string]*harness.Proc{"us1": join("us1", "us"), "us2": join("us2", "us")}
	m.Agent("kiosk", "us", nodes["us1"])
	m.Run("settings", "set", "region.coordinator_lease=2s")
	us := func() (r region) {
		var all []region
		m.RunJSON(&all, "regions")
		for _, r := range all {
			if r.Name == "us" {
				return r
			}
		}
		return region{}
	}
	holds := func(what, node string) region {
		t.Helper()
		var r region
		m.Eventually(what, func() bool {
			r = us()
			return r.Coordinator != nil && r.Coordinator.Node == node && r.Acting == node
		})
		return r
	}
	m.Eventually("the region gets a coordinator", func() bool { return us().Coordinator != nil })
	changes := us().Coordinator.Changes

	m.Run("settings", "set", "--region", "us", "region.coordinator=pinned:us2")
	r := holds("the pinned node takes over while all run", "us2")
	require.Equal(t, "pinned:us2", r.Policy)
	m.Run("settings", "set", "--region", "us", "region.coordinator=pinned:us1")
	r = holds("and the next pinned one", "us1")
	require.Greater(t, r.Coordinator.Changes, changes)
	require.False(t, r.StandIn)
	payload := make([]byte, 2<<20)
	_, _ = rand.Read(payload)
	m.Publish("1.0.0", payload)
	copies := func(id string) (across, whole bool) {
		h := m.HealthOf(id)
		for _, b := range h.WANBytes {
			across = across || b > 0
		}
		return across, len(h.Seeding) > 0
	}
	m.Eventually("both nodes have the payload", func() bool {
		_, one := copies("us1")
		_, two := copies("us2")
		return one && two
	})
	across, _ := copies("us1")
	require.True(t, across, "the coordinator fetches across regions")
	across, whole := copies("us2")
	require.True(t, whole)
	require.False(t, across, "and nobody else of its region")

	nodes["us1"].Kill()
	r = holds("another of the region takes over from a dead one", "us2")
	require.False(t, r.StandIn)
	nodes["us2"].Kill()
	r = holds("another region stands in for one without a node", "n1")
	require.True(t, r.StandIn)
	var got harness.Rollout
	m.RunJSON(&got, harness.AllAtOnce("rollout", "create", "app", "--version", "1.0.0", "--to", "all")...)
	m.Eventually("an agent without a node of its own is served", func() bool {
		m.RunJSON(&got, "rollout", "show", got.ID)
		return got.Counts["succeeded"] == 1
	})
	nodes["us2"].Start()
	r = holds("who stands in gives the region back", "us2")
	require.False(t, r.StandIn)
}
