package idle

import (
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus"
	"redflag/internal/durable"
	"redflag/internal/memnet"
	"redflag/internal/tier"
	"redflag/node"
	"redflag/node/replica"
)

// use returns what crosses the link of each node in a period.
func use(period time.Duration, nodes ...*simulatedNode) (used []memnet.Usage) {
	for _, n := range nodes {
		used = append(used, n.host.Usage())
	}
	time.Sleep(period)
	for i, n := range nodes {
		used[i] = n.host.Usage().Sub(used[i])
	}
	return used
}

// monthly returns MB in 30 days.
func monthly(u memnet.Usage, period time.Duration) int {
	return int(float64(u.Bytes) * float64(30*24*time.Hour) / float64(period) / 1e6)
}

const day = 24 * time.Hour

// forAWholeDay prepares a test that simulates a day. That is millions of short wake-ups and thousands of synced
// writes, which are quicker on one thread, and in memory.
func forAWholeDay(t *testing.T) {
	t.Helper()
	tier.CI(t, "simulates a whole day")
	if tier.Race {
		t.Skip("a day takes minutes with the race detector")
	}
	threads := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(threads) })
	if free, _, err := durable.DiskSpace("/dev/shm"); err == nil && free > 4<<30 {
		t.Setenv("GOTMPDIR", "/dev/shm")
	}
}

// If this test fails, some part of a node talks to other nodes by a timer. Let it use nodes.Watch instead.
func TestIdleDayOfNodeWithoutVote(t *testing.T) {
	forAWholeDay(t)
	simulate(t, node.NetworkWAN, 1, func(s *simulated) {
		t := s.t
		used := use(day, s.nodes[1])[0]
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
			simulate(t, network, 3, func(s *simulated) {
				t := s.t
				voters, ship := s.nodes[:3], s.nodes[3]
				const period = 5 * time.Minute
				used := use(period, voters[1], voters[2], ship)
				t.Log("MB a month:", monthly(used[0], period), monthly(used[1], period), monthly(used[2], period))
				require.Equal(t, "n1", ship.health(t).Leader)
				require.LessOrEqual(t, monthly(used[0], period), most)
				require.LessOrEqual(t, monthly(used[1], period), most)
				require.LessOrEqual(t, monthly(used[2], period), 250, "with an hourly exchange of the membership")
				for _, n := range s.nodes {
					for _, check := range []string{"raft", "gossip", "clock", "config", "address"} {
						require.Equal(t, api.StatusOK, n.check(t, check).Status, "%s: %+v", n.cfg.ID, n.check(t, check))
					}
				}
			})
		})
	}
}

// The delays are those of docs/cluster.md.
func TestQuietNodesStillNotice(t *testing.T) {
	simulate(t, node.NetworkWAN, 3, func(s *simulated) {
		t := s.t
		voters, ship := s.nodes[:3], s.nodes[3]
		leader, other := voters[0], voters[1]
		serves := func() bool { return ship.check(t, "raft").Status != api.StatusCritical }
		coordinator := func(of string) string {
			var all []api.Region
			other.do(t, http.MethodGet, "/v1/regions", nil, &all)
			if c := all[slices.IndexFunc(all, func(r api.Region) bool { return r.Name == of })].Coordinator; c != nil {
				return c.Node
			}
			return ""
		}
		changes := func() { // which returns once the ship has applied the change
			began := time.Now()
			ship.do(t, http.MethodPost, "/v1/tokens", api.CreateTokenRequest{Kind: api.TokenAgent, Seats: 1, TTL: api.Duration(time.Hour)}, nil)
			require.Less(t, time.Since(began), 200*time.Millisecond)
		}
		for range 4 {
			time.Sleep(consensus.IdleTick / 3)
			changes()
		}
		require.Equal(t, "n4", coordinator("r4"))

		ship.stop()
		ship.start(t)
		time.Sleep(time.Second)
		require.True(t, serves(), "a restarted node needs a tick")
		time.Sleep(3 * time.Minute)

		ship.host.cut.Store(true)
		cut := time.Now()
		within(t, replica.MaxStale+time.Second, "the ship misses its leader", func() bool { return ship.health(t).Leader == "" })
		within(t, 40*time.Second-time.Since(cut), "the others miss the ship", func() bool { return !leader.sees(t, "n4") && !other.sees(t, "n4") })
		t.Log("since the cut:", time.Since(cut))
		within(t, 10*time.Second, "another node stands in", func() bool { return coordinator("r4") != "n4" })
		within(t, 90*time.Second, "the ship knows that it is cut off", func() bool { return strings.HasPrefix(ship.check(t, "raft").Detail, "cut off") })
		ship.host.cut.Store(false)
		within(t, time.Minute, "the ship is back", func() bool { return serves() && other.sees(t, "n4") && coordinator("r4") == "n4" })
		time.Sleep(3 * time.Minute)

		leader.host.cut.Store(true)
		cut = time.Now()
		within(t, 15*time.Second, "the ship has a new leader", func() bool { return !slices.Contains([]string{"", "n1"}, ship.health(t).Leader) })
		changes()
		within(t, 30*time.Second, "the ship misses the old one", func() bool { return !ship.sees(t, "n1") })
		t.Log("since the cut:", time.Since(cut))
		require.True(t, other.sees(t, "n4"))
		leader.host.cut.Store(false)

		ship.stop()
		ship.cfg.NonVoter = false
		ship.start(t)
		within(t, time.Minute, "the ship votes", func() bool { return other.health(t).Voters == 4 })
		time.Sleep(10 * time.Second)
		ship.host.cut.Store(true)
		within(t, 10*time.Second, "as a voter it has the usual timeout", func() bool { return ship.health(t).Leader == "" })
		ship.host.cut.Store(false)
	})
}

// Followers do not ping each other, so the leader must tell them.
func TestFollowersLearnThatOneHasFailed(t *testing.T) {
	simulate(t, node.NetworkLAN, 3, func(s *simulated) {
		t := s.t
		s.nodes[2].host.cut.Store(true)
		cut := time.Now()
		within(t, 25*time.Second, "the others miss it", func() bool { return !s.nodes[1].sees(t, "n3") && !s.nodes[3].sees(t, "n3") })
		t.Log("since the cut:", time.Since(cut))
		s.nodes[2].host.cut.Store(false)
	})
}

// Idle nodes keep no connection for requests, and over a geostationary link a new one takes longer than a second.
func TestProbesReachADistantNode(t *testing.T) {
	simulate(t, node.NetworkWAN, 1, func(s *simulated) {
		t := s.t
		shore, ship := s.nodes[0], s.nodes[1]
		ship.stop()
		ship.host.Delay(300 * time.Millisecond)
		ship.cfg.Clock = func() time.Time { return time.Now().Add(10 * time.Second) }
		ship.start(t)
		time.Sleep(30 * time.Minute) // the pauses between probes have outgrown the idle timeout
		clock := shore.check(t, "clock")
		require.NotEqual(t, api.StatusOK, clock.Status)
		require.Contains(t, clock.Detail, "differs by 10s ")

		var all []api.Node
		shore.do(t, http.MethodGet, "/v1/nodes", nil, &all)
		require.Equal(t, api.Duration(600*time.Millisecond), all[1].RTT, "measured again after the restart")
	})
}

func TestHeartbeatsQuickenWhileAVoterIsMissing(t *testing.T) {
	simulate(t, node.NetworkLAN, 3, func(s *simulated) {
		t := s.t
		before := use(time.Minute, s.nodes[1])[0]
		s.nodes[2].stop()
		time.Sleep(time.Minute)
		after := use(time.Minute, s.nodes[1], s.nodes[3])
		t.Log(before, after)
		require.Greater(t, after[0].Messages, int64(2*time.Minute/(200*time.Millisecond)), "Raft's pace, not one in 250 ms")
		require.Less(t, after[1].Messages, int64(60), "a node without a vote still gets none")
	})
}
