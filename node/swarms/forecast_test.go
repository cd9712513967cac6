package swarms

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

const mbit = api.Rate(1_000_000)

// at returns an agent that has a part of a payload of 60 MB.
func at(id, region string, done int64, down, up api.SwarmRate) api.SwarmMember {
	return api.SwarmMember{
		ID: id, Region: region, Seen: time.Now(), Download: down, Upload: up,
		Transfer: api.Transfer{Done: done * 1_000_000, Total: 60_000_000},
	}
}

func TestForecast(t *testing.T) {
	site := func(agent string) string { return map[string]string{"b1": "berlin", "b2": "berlin"}[agent] }
	node := api.SwarmMember{ID: "n1", Region: "eu", Node: true, Upload: api.SwarmRate{Cap: 8 * mbit}}
	now := func(r api.Rate) api.SwarmRate { return api.SwarmRate{Now: r} }
	rateLimited := func(r, c api.Rate) api.SwarmRate { return api.SwarmRate{Now: r, Cap: c} }
	old := at("a9", "eu", 0, now(mbit), now(0))
	old.Seen = time.Now().Add(-time.Hour)
	for name, c := range map[string]struct {
		members []api.SwarmMember
		want    *api.SwarmForecast
	}{
		"nobody downloads": {[]api.SwarmMember{node, old, at("a1", "eu", 60, now(0), now(0))}, nil},
		"nothing is known": {[]api.SwarmMember{node, at("a1", "eu", 0, now(0), now(0))}, nil},
		"the slowest site": {
			[]api.SwarmMember{node, at("a1", "eu", 30, now(8*mbit), now(0)), at("b1", "eu", 30, now(2*mbit), now(0)), at("b2", "eu", 0, now(4*mbit), now(0))},
			&api.SwarmForecast{Agents: 3, Left: api.Duration(120 * time.Second), Limit: "the links of site berlin", Summary: "3 agents download now: done in about 2 min, limited by the links of site berlin"},
		},
		"download caps": {
			[]api.SwarmMember{node, at("a1", "eu", 30, now(8*mbit), now(0)), at("b1", "eu", 0, rateLimited(3*mbit, 4*mbit), now(0))},
			&api.SwarmForecast{Agents: 2, Left: api.Duration(160 * time.Second), Limit: "the download limits of site berlin", Summary: "2 agents download now: done in about 3 min, limited by the download limits of site berlin"},
		},
		"upload caps, before the first rate": {
			[]api.SwarmMember{node, at("a1", "eu", 0, now(0), rateLimited(0, 4*mbit)), at("a2", "eu", 0, now(0), rateLimited(0, 4*mbit))},
			&api.SwarmForecast{Agents: 2, Left: api.Duration(60 * time.Second), Limit: "the upload limits of region eu", Summary: "2 agents download now: done in about 1 min, limited by the upload limits of region eu"},
		},
	} {
		require.Equal(t, c.want, forecast(c.members, site, time.Now()), name)
	}
}

// The bound is that of the slowest region, and nodes do not send more copies than they
// are meant to.
func TestBoundOfRegions(t *testing.T) {
	link := api.SwarmRate{Cap: 8 * mbit}
	var members []api.SwarmMember
	for _, region := range []string{"eu", "us"} {
		members = append(members, api.SwarmMember{Region: region, Node: true})
		for range 4 {
			members = append(members, api.SwarmMember{Region: region, Upload: link})
		}
	}
	require.EqualValues(t, 675*time.Millisecond, boundOf(1_000_000, members, 1.3), "(4 - 1.3) copies through four uplinks")
	for i := range members {
		members[i].Upload.Cap = api.Unlimited
	}
	require.Zero(t, boundOf(1_000_000, members, 1.3))
}

// The machines of a site get one copy together.
func TestForecastCountsSites(t *testing.T) {
	var members []api.SwarmMember
	members = append(members, api.SwarmMember{Region: "eu", Node: true, Upload: api.SwarmRate{Cap: 80 * mbit}})
	for _, id := range []string{"b1", "b2", "b3", "b4"} {
		m := at(id, "eu", 0, api.SwarmRate{Now: mbit, Cap: 2 * mbit}, api.SwarmRate{Cap: mbit})
		m.Site, m.Neighbours = "berlin", 3
		members = append(members, m)
	}
	f := forecast(members, func(string) string { return "berlin" }, time.Now())
	require.Equal(t, api.Duration(120*time.Second), f.Left, "60 MB at 4 Mbit/s")
	require.Equal(t, api.Duration(60*time.Second), boundOf(60_000_000, members, 1.3), "60 MB at 8 Mbit/s")
}

func TestAbout(t *testing.T) {
	for d, want := range map[time.Duration]string{
		time.Second: "5 s", 41 * time.Second: "45 s", 59 * time.Second: "1 min", 350 * time.Second: "6 min",
		100 * time.Minute: "2 h", 1400 * time.Minute: "24 h",
	} {
		require.Equal(t, want, about(d))
	}
}
