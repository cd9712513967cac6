package tracker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestOneMemberOfARegionCrosses(t *testing.T) {
	const wait = 10 * time.Second
	tr, start := New(), time.Now()
	cross := func(id string, left int64, after time.Duration) bool {
		m := Member{ID: id, Region: "us", Addr: id + ":1", Left: left}
		tr.Announce("hash", m, start.Add(after))
		return tr.WANFetcher("hash", "us", id, false, wait, start.Add(after)) == id
	}
	require.False(t, cross("a", 100, 0), "the region's node may come back")
	require.False(t, cross("b", 100, time.Second))
	require.True(t, cross("a", 100, wait))
	require.False(t, cross("b", 100, wait+time.Second), "one is enough")
	require.False(t, cross("b", 100, wait+fetcherExpiry-time.Second))
	require.True(t, cross("b", 100, wait+fetcherExpiry+2*time.Second), "it took the place of the silent one")
	require.False(t, cross("c", 0, wait+fetcherExpiry+3*time.Second))
	require.False(t, cross("b", 100, wait+fetcherExpiry+4*time.Second), "a whole copy is in the region")
	for later := 5 * time.Second; later < wait+seedInterval; later += leechInterval {
		require.False(t, cross("b", 100, wait+fetcherExpiry+later), "who has it all announces rarely, and is still there")
	}
}

func TestEachSiteOfARegionWithoutANodeHasItsFetcher(t *testing.T) {
	tr, now := New(), time.Now()
	fetches := func(id, site string, neighbours int) bool {
		tr.Announce("hash", Member{ID: id, Region: "us", Site: site, Left: 100, Divides: true, Neighbours: neighbours}, now)
		return tr.WANFetcher("hash", "us", id, false, 0, now) == id
	}
	require.True(t, fetches("b", "shop", 0))
	require.False(t, fetches("a", "shop", 0), "its neighbour fetches for it")
	require.False(t, fetches("c", "shop", 0))
	require.True(t, fetches("x", "ship", 0), "no machine of the shop can reach it")
	for range isolationTime / leechInterval {
		now = now.Add(leechInterval)
		require.True(t, fetches("b", "shop", 1))
		require.False(t, fetches("a", "shop", 1))
		fetches("c", "shop", 0)
	}
	require.True(t, fetches("c", "shop", 0), "it has reached no neighbour")
}

// In a region with a living node, members that receive pieces slowly need no WAN
// fetcher. Later they cannot reach that node.
func TestRegionWithANodeCrossesOnlyWhenNothingComes(t *testing.T) {
	const wait = 10 * time.Second
	tr, start := New(), time.Now()
	at, left := time.Duration(0), map[string]int64{"a": 100, "b": 100}
	step := func(got int64) {
		at += leechInterval
		for _, id := range []string{"a", "b"} {
			left[id] -= got
			tr.Announce("hash", Member{ID: id, Region: "us", Addr: id + ":1", Left: left[id]}, start.Add(at))
		}
	}
	fetcher := func(withNodes bool) string { return tr.WANFetcher("hash", "us", "a", withNodes, wait, start.Add(at)) }
	for range 10 {
		step(5)
		require.Empty(t, fetcher(true), "their node serves them, however slowly")
	}
	step(0)
	require.Empty(t, fetcher(true))
	for range 3 {
		step(0)
	}
	require.Equal(t, "a", fetcher(true), "nothing has come for a while")
	step(5)
	require.Equal(t, "a", fetcher(true), "what it fetches itself is no reason to stop")
	require.Equal(t, "a", fetcher(false))

	tr.swarms["hash"].fetchers[location{region: "us"}] = wanFetcher{"a", true}
	require.Equal(t, "a", fetcher(false))
	step(5)
	require.Empty(t, fetcher(true), "the region's node is back")
}

func TestTracker(t *testing.T) {
	tr, now := New(), time.Now()
	join := func(id, region string, left int64) api.AnnounceResponse {
		return tr.Announce("hash", Member{ID: id, Region: region, Addr: id + ":1", Left: left}, now)
	}
	join("a", "eu", 100)
	join("x", "us", 100)
	b := join("b", "eu", 100)
	require.Equal(t, []api.SwarmPeer{{ID: "a", Addr: "a:1"}}, b.Peers, "agents of other regions are no peers")
	require.Equal(t, []int{1, 2}, []int{b.Rank, b.Size}, "each has a rank of its own")
	require.Less(t, time.Duration(b.Interval), seedInterval, "who misses pieces asks again soon")

	join("a", "eu", 0)
	b = join("b", "eu", 50)
	require.Equal(t, []int{0, 1}, []int{b.Rank, b.Size}, "who is complete needs no rank")
	require.Len(t, b.Peers, 1, "and still serves")
	require.Empty(t, join("b", "eu", 0).Peers, "two seeds have nothing to say to each other")

	now = now.Add(memberExpiry + time.Second)
	require.Empty(t, join("c", "eu", 1).Peers, "the silent are forgotten")
	now = now.Add(memberExpiry + time.Second)
	tr.Sweep(now)
	require.Empty(t, tr.swarms)
}

func TestTrackerOfManyMembers(t *testing.T) {
	const agents, sites = 3000, 2
	tr, now := New(), time.Now()
	member := func(i int, left int64) Member {
		id := fmt.Sprintf("agent-%04d", i)
		return Member{ID: id, Region: "eu", Site: fmt.Sprint(i % sites), Addr: id + ":1", Left: left}
	}
	for i := range agents {
		tr.Announce("hash", member(i, 1), now)
	}
	ranks := map[int]bool{}
	for i := range agents {
		resp := tr.Announce("hash", member(i, 1), now)
		require.Equal(t, agents, resp.Size)
		ranks[resp.Rank] = true
	}
	require.Len(t, ranks, agents, "each has a rank of its own")

	resp := tr.Announce("hash", member(7, 1), now)
	seen, near := map[string]bool{}, 0
	for _, p := range resp.Peers {
		require.NotEqual(t, "agent-0007", p.ID)
		seen[p.ID] = true
		if p.SameSite {
			near++
		}
	}
	require.Len(t, seen, maxPeers, "nobody is named twice")
	require.Equal(t, maxPeers-minOtherSites, near, "the site comes first, and is no island")

	for i := range agents - 1 {
		resp := tr.Announce("hash", member(i, 0), now)
		require.Equal(t, []int{0, 1}, []int{resp.Rank, resp.Size})
	}
	resp = tr.Announce("hash", member(agents-1, 1), now)
	require.Equal(t, []int{0, 1}, []int{resp.Rank, resp.Size}, "the last one that misses pieces")
	require.Equal(t, "agent-2999", tr.Announce("hash", member(0, 0), now).Peers[0].ID, "the seeds know it")
	moved := member(agents-1, 1)
	moved.Site = "elsewhere"
	for _, p := range tr.Announce("hash", moved, now).Peers {
		require.False(t, p.SameSite)
	}
}

func BenchmarkAnnounce(b *testing.B) {
	for _, members := range []int{50, 5000} {
		b.Run(fmt.Sprint(members), func(b *testing.B) {
			tr, now := New(), time.Now()
			m := make([]Member, members)
			for i := range m {
				m[i] = Member{ID: fmt.Sprint("agent-", i), Region: "eu", Addr: "a:1", Left: 1}
				tr.Announce("hash", m[i], now)
			}
			for i := 0; b.Loop(); i++ {
				tr.Announce("hash", m[i%members], now)
			}
		})
	}
}

// The cost grows with the region, which is why nodes cache the answer.
func BenchmarkCrosser(b *testing.B) {
	for _, members := range []int{50, 50_000} {
		b.Run(fmt.Sprint(members), func(b *testing.B) {
			tr, now := New(), time.Now()
			for i := range members {
				tr.Announce("hash", Member{ID: fmt.Sprint("agent-", i), Region: "eu", Addr: "a:1", Left: 1}, now)
			}
			for b.Loop() {
				tr.WANFetcher("hash", "eu", "", true, time.Minute, now)
			}
		})
	}
}

// A node answers its whole region, so a large region announces less often.
func TestLargeSwarmsAnnounceLessOften(t *testing.T) {
	tr, now := New(), time.Now()
	var last api.AnnounceResponse
	for i := range 20_000 {
		id := fmt.Sprint(i)
		last = tr.Announce("hash", Member{ID: id, Region: "eu", Addr: id + ":1", Left: 100}, now)
		if i == 1000 {
			require.Equal(t, api.Duration(leechInterval), last.Interval)
		}
	}
	require.Equal(t, api.Duration(maxLeechInterval), last.Interval)
	require.Less(t, maxLeechInterval*11/10, fetcherExpiry, "nobody is taken for silent in between")
	other := tr.Announce("hash", Member{ID: "x", Region: "us", Addr: "x:1", Left: 100}, now)
	require.Equal(t, api.Duration(leechInterval), other.Interval, "each region for itself")
}

// ids returns the IDs of listed peers in order.
func ids(list []api.SwarmPeer) (ids []string) {
	for _, p := range list {
		ids = append(ids, p.ID)
	}
	slices.Sort(ids)
	return ids
}

func TestASiteNeedsNoOtherSites(t *testing.T) {
	tr, now := New(), time.Now()
	join := func(id, site string, neighbours int, change func(*Member)) api.AnnounceResponse {
		m := Member{ID: id, Region: "eu", Site: site, Addr: "203.0.113.5:1", Left: 100, Local: []string{id + ":1"}, Divides: true, Neighbours: neighbours}
		if change != nil {
			change(&m)
		}
		return tr.Announce("hash", m, now)
	}
	require.False(t, join("alone", "", 0, nil).SiteOnly)
	require.Equal(t, []string{"alone"}, ids(join("b1", "berlin", 0, nil).Peers), "nothing is known of a second machine")
	resp := join("b2", "berlin", 0, nil)
	require.True(t, resp.SiteOnly)
	require.Equal(t, []api.SwarmPeer{{ID: "b1", Addr: "203.0.113.5:1", SameSite: true, Local: []string{"b1:1"}}}, resp.Peers)
	require.Equal(t, []string{"b2"}, ids(join("b1", "berlin", 0, nil).Peers))
	require.Empty(t, join("alone", "", 0, nil).Peers)

	old := join("b3", "berlin", 0, func(m *Member) { m.Local, m.Divides = nil, false })
	require.False(t, old.SiteOnly)
	require.Contains(t, ids(old.Peers), "alone", "old versions exchange pieces with other sites as before")
	require.Contains(t, old.Peers, api.SwarmPeer{ID: "b1", Addr: "b1:1", SameSite: true}, "and know one address of a peer only")

	require.False(t, join("b1", "berlin", 0, func(m *Member) { m.Exchange = true }).SiteOnly)
	require.True(t, join("b1", "berlin", 0, func(m *Member) { m.Left = 0 }).SiteOnly, "a complete machine spares the uplink, too")
}

func TestAMachineThatReachesNoNeighbourCountsAsAlone(t *testing.T) {
	tr, now := New(), time.Now()
	join := func(id string, neighbours int) bool {
		return tr.Announce("hash", Member{ID: id, Region: "eu", Site: "berlin", Left: 100, Divides: true, Neighbours: neighbours}, now).SiteOnly
	}
	join("a", 0)
	require.True(t, join("b", 0))
	for range 6 {
		now = now.Add(leechInterval)
		join("a", 0)
	}
	require.False(t, join("a", 0))
	require.True(t, join("a", 1))
	now = now.Add(leechInterval)
	require.True(t, join("a", 0), "neighbours may come back")

	require.True(t, tr.Announce("hash", Member{ID: "c", Region: "eu", Site: "::/64", Left: 1, Divides: true, Neighbours: 2}, now).SiteOnly,
		"a machine may know neighbours that the tracker has in another site")
}

func TestOnlySitesThatExchangeAreListedToOthers(t *testing.T) {
	tr, now := New(), time.Now()
	join := func(id string, exchange bool) []string {
		return ids(tr.Announce("hash", Member{ID: id, Region: "eu", Site: id, Left: 1, Divides: true, Neighbours: 1, Exchange: exchange}, now).Peers)
	}
	join("ship", false)
	join("office", true)
	require.Equal(t, []string{"office"}, join("plant", true))
	require.Empty(t, join("ship", false))
}

func TestLastingMembersAnnounceRarely(t *testing.T) {
	tr, now := New(), time.Now()
	interval := time.Duration(tr.Announce("hash", Member{ID: "seed", Region: "eu", Lasting: true}, now).Interval)
	require.Greater(t, interval, memberExpiry)
	for _, want := range []int{1, 0} {
		now = now.Add(2 * interval)
		tr.Sweep(now)
		require.Len(t, tr.Announce("hash", Member{ID: "late", Region: "eu", Left: 1}, now).Peers, want)
	}
}
