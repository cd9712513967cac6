package idle

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus"
	"redflag/e2e/simtest"
	"redflag/internal/testing/memnet"
	"redflag/internal/testing/tier"
	"redflag/node"
	"redflag/node/replica"
)

// use returns what crosses the link of each node in a period.
func use(period time.Duration, nodes ...*simtest.Node) (used []memnet.Usage) {
	for _, n := range nodes {
		used = append(used, n.Host.Usage())
	}
	time.Sleep(period)
	for i, n := range nodes {
		used[i] = n.Host.Usage().Sub(used[i])
	}
	return used
}

// monthly returns MB in 30 days.
func monthly(u memnet.Usage, period time.Duration) int {
	return int(float64(u.Bytes) * float64(30*24*time.Hour) / float64(period) / 1e6)
}

const day = simtest.Day

// forAWholeDay prepares a test that simulates a day.
func forAWholeDay(t *testing.T) {
	t.Helper()
	tier.CI(t, "simulates a whole day")
	if tier.Race {
		t.Skip("a day takes minutes with the race detector")
	}
	t.Cleanup(simtest.Quickly())
}

// If this test fails, some part of a node talks to other nodes by a timer. Let it use nodes.Watch instead.
func TestIdleDayOfNodeWithoutVote(t *testing.T) {
	tier.Release(t, "simulates every message of a cluster for a day")
	forAWholeDay(t)
	simulate(t, node.NetworkWAN, 1, func(s *simtest.Cluster) {
		t := s.T
		used := use(day, s.Nodes[1])[0]
		others := used.Messages - 2*int64(day/consensus.IdleTick)
		t.Logf("%d MB a month; %d connections, and %d messages besides ticks", monthly(used, day), used.Connections, others)
		// Each hour, three held requests are renewed twice, and each node exchanges the membership once. Probes and
		// pings follow every six hours. An hourly request would add 24 connections, or at least 48 messages.
		require.LessOrEqual(t, others, int64(730))
		require.LessOrEqual(t, used.Connections, int64(70))
		require.LessOrEqual(t, monthly(used, day), 124)
	})
}

func TestIdleCluster(t *testing.T) {
	for network, most := range map[string]int{node.NetworkLAN: 4200, node.NetworkWAN: 1600} {
		t.Run(network, func(t *testing.T) {
			simulate(t, network, 3, func(s *simtest.Cluster) {
				t := s.T
				voters, ship := s.Nodes[:3], s.Nodes[3]
				const period = 5 * time.Minute
				used := use(period, voters[1], voters[2], ship)
				t.Log("MB a month:", monthly(used[0], period), monthly(used[1], period), monthly(used[2], period))
				require.Equal(t, "n1", health(ship).Leader)
				require.LessOrEqual(t, monthly(used[0], period), most)
				require.LessOrEqual(t, monthly(used[1], period), most)
				require.LessOrEqual(t, monthly(used[2], period), 250, "with an hourly exchange of the membership")
				for _, n := range s.Nodes {
					for _, name := range []string{"raft", "gossip", "clock", "config", "address"} {
						require.Equal(t, api.StatusOK, check(n, name).Status, "%s: %+v", n.Config.ID, check(n, name))
					}
				}
			})
		})
	}
}

// The delays are those of "How soon nodes notice" in docs/reference/timings.md.
func TestQuietNodesStillNotice(t *testing.T) {
	simulate(t, node.NetworkWAN, 3, func(s *simtest.Cluster) {
		t := s.T
		voters, ship := s.Nodes[:3], s.Nodes[3]
		leader, other := voters[0], voters[1]
		serves := func() bool { return check(ship, "raft").Status != api.StatusCritical }
		coordinator := func(of string) string {
			var all []api.Region
			other.Do(http.MethodGet, "/v1/regions", nil, &all)
			if c := all[slices.IndexFunc(all, func(r api.Region) bool { return r.Name == of })].Coordinator; c != nil {
				return c.Node
			}
			return ""
		}
		changes := func() { // which returns once the ship has applied the change
			began := time.Now()
			ship.Do(http.MethodPost, "/v1/tokens", api.CreateTokenRequest{Kind: api.TokenAgent, Seats: 1, TTL: api.Duration(time.Hour)}, nil)
			require.Less(t, time.Since(began), 200*time.Millisecond)
		}
		for range 4 {
			time.Sleep(consensus.IdleTick / 3)
			changes()
		}
		require.Equal(t, "n4", coordinator("r4"))

		ship.Stop()
		ship.Start()
		time.Sleep(time.Second)
		require.True(t, serves(), "a restarted node needs a tick")
		time.Sleep(3 * time.Minute)

		ship.Host.Cut(true)
		cut := time.Now()
		within(t, replica.MaxStale+time.Second, "the ship misses its leader", func() bool { return health(ship).Leader == "" })
		within(t, 40*time.Second-time.Since(cut), "the others miss the ship", func() bool { return !sees(leader, "n4") && !sees(other, "n4") })
		t.Log("since the cut:", time.Since(cut))
		within(t, 10*time.Second, "another node stands in", func() bool { return coordinator("r4") != "n4" })
		within(t, 90*time.Second, "the ship knows that it is cut off", func() bool { return strings.HasPrefix(check(ship, "raft").Detail, "cut off") })
		ship.Host.Cut(false)
		within(t, time.Minute, "the ship is back", func() bool { return serves() && sees(other, "n4") && coordinator("r4") == "n4" })
		time.Sleep(3 * time.Minute)

		leader.Host.Cut(true)
		cut = time.Now()
		within(t, 15*time.Second, "the ship has a new leader", func() bool { return !slices.Contains([]string{"", "n1"}, health(ship).Leader) })
		changes()
		within(t, 30*time.Second, "the ship misses the old one", func() bool { return !sees(ship, "n1") })
		t.Log("since the cut:", time.Since(cut))
		require.True(t, sees(other, "n4"))
		leader.Host.Cut(false)

		ship.Stop()
		ship.Config.NonVoter = false
		ship.Start()
		within(t, time.Minute, "the ship votes", func() bool { return health(other).Voters == 4 })
		time.Sleep(10 * time.Second)
		ship.Host.Cut(true)
		within(t, 10*time.Second, "as a voter it has the usual timeout", func() bool { return health(ship).Leader == "" })
		ship.Host.Cut(false)
	})
}

// Followers do not ping each other, so the leader must tell them.
func TestFollowersLearnThatOneHasFailed(t *testing.T) {
	simulate(t, node.NetworkLAN, 3, func(s *simtest.Cluster) {
		t := s.T
		s.Nodes[2].Host.Cut(true)
		cut := time.Now()
		within(t, 25*time.Second, "the others miss it", func() bool { return !sees(s.Nodes[1], "n3") && !sees(s.Nodes[3], "n3") })
		t.Log("since the cut:", time.Since(cut))
		s.Nodes[2].Host.Cut(false)
	})
}

// Idle nodes keep no connection for requests, and over a geostationary link a new one takes longer than a second.
func TestProbesReachADistantNode(t *testing.T) {
	simulate(t, node.NetworkWAN, 1, func(s *simtest.Cluster) {
		t := s.T
		shore, ship := s.Nodes[0], s.Nodes[1]
		ship.Stop()
		ship.Host.Delay(300 * time.Millisecond)
		ship.Config.Clock = func() time.Time { return time.Now().Add(10 * time.Second) }
		ship.Start()
		time.Sleep(30 * time.Minute) // the pauses between probes have outgrown the idle timeout
		clock := check(shore, "clock")
		require.NotEqual(t, api.StatusOK, clock.Status)
		require.Contains(t, clock.Detail, "differs by 10s ")

		var all []api.Node
		shore.Do(http.MethodGet, "/v1/nodes", nil, &all)
		require.Equal(t, api.Duration(600*time.Millisecond), all[1].RTT, "measured again after the restart")
	})
}

func TestHeartbeatsQuickenWhileAVoterIsMissing(t *testing.T) {
	simulate(t, node.NetworkLAN, 3, func(s *simtest.Cluster) {
		t := s.T
		before := use(time.Minute, s.Nodes[1])[0]
		s.Nodes[2].Stop()
		time.Sleep(time.Minute)
		after := use(time.Minute, s.Nodes[1], s.Nodes[3])
		t.Log(before, after)
		require.Greater(t, after[0].Messages, int64(2*time.Minute/(200*time.Millisecond)), "Raft's pace, not one in 250 ms")
		require.Less(t, after[1].Messages, int64(60), "a node without a vote still gets none")
	})
}
