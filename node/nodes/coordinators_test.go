package nodes

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/regions/gossip"
)

func TestSilentCoordinatorKeepsHalfOfItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lease = 16 * time.Second
		seen := lastSeen{}
		require.Equal(t, lease/2, seen.left("us", false, lease), "a new leader has not seen it yet")
		require.Equal(t, lease, seen.left("eu", true, lease))
		time.Sleep(time.Hour)
		require.Equal(t, lease, seen.left("eu", true, lease))
		time.Sleep(time.Hour) // the leader does not look while nothing changes
		require.Equal(t, lease/2, seen.left("eu", false, lease), "gossip has just declared it dead")
		time.Sleep(lease / 2)
		require.Zero(t, seen.left("eu", false, lease))
	})
}

func TestChooseCoordinator(t *testing.T) {
	node := func(id, region string, load int) gossip.Member {
		return gossip.Member{ID: id, Region: region, Load: load, Alive: true}
	}
	dead := func(m gossip.Member) gossip.Member { m.Alive = false; return m }
	far := map[string]time.Duration{"us1": 90 * time.Millisecond, "uk1": 10 * time.Millisecond}
	for name, c := range map[string]struct {
		policy, held, want string
		members            []gossip.Member
	}{
		"the first of the region":           {"nearest", "", "eu1", []gossip.Member{node("eu2", "eu", 0), node("eu1", "eu", 90), node("as1", "as", 0)}},
		"the coordinator remains":           {"nearest", "eu2", "eu2", []gossip.Member{node("eu1", "eu", 0), node("eu2", "eu", 0)}},
		"another when it is dead":           {"nearest", "eu2", "eu1", []gossip.Member{node("eu1", "eu", 0), dead(node("eu2", "eu", 0))}},
		"a node of the nearest region":      {"nearest", "eu1", "uk1", []gossip.Member{dead(node("eu1", "eu", 0)), node("us1", "us", 0), node("uk1", "uk", 99)}},
		"the stand-in remains":              {"nearest", "us1", "us1", []gossip.Member{dead(node("eu1", "eu", 0)), node("us1", "us", 0), node("uk1", "uk", 0)}},
		"until the region has a node":       {"nearest", "us1", "eu1", []gossip.Member{node("eu1", "eu", 99), node("us1", "us", 0)}},
		"the least loaded":                  {"least_loaded", "", "eu2", []gossip.Member{node("eu1", "eu", 50), node("eu2", "eu", 20), node("us1", "us", 0)}},
		"a little less load moves nothing":  {"least_loaded", "eu1", "eu1", []gossip.Member{node("eu1", "eu", 40), node("eu2", "eu", 20)}},
		"much less load does":               {"least_loaded", "eu1", "eu2", []gossip.Member{node("eu1", "eu", 45), node("eu2", "eu", 20)}},
		"the pinned one":                    {"pinned:eu2", "eu1", "eu2", []gossip.Member{node("eu1", "eu", 0), node("eu2", "eu", 99)}},
		"the pinned one, of another region": {"pinned:us1", "eu1", "us1", []gossip.Member{node("eu1", "eu", 0), node("us1", "us", 0)}},
		"another while the pinned is dead":  {"pinned:eu2", "eu2", "eu1", []gossip.Member{node("eu1", "eu", 0), dead(node("eu2", "eu", 0)), node("us1", "us", 0)}},
		"none is alive":                     {"nearest", "eu1", "", []gossip.Member{dead(node("eu1", "eu", 0))}},
		"a known distance wins":             {"nearest", "", "us1", []gossip.Member{node("as1", "as", 0), node("us1", "us", 0)}},
		"the lowest ID, without distances":  {"nearest", "", "as1", []gossip.Member{node("au1", "au", 0), node("as1", "as", 0)}},
	} {
		require.Equal(t, c.want, chooseCoordinator("eu", c.policy, c.held, c.members, far), name)
	}
}
