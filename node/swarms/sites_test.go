package swarms

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestLocalAddrs(t *testing.T) {
	require.Equal(t, []string{"192.168.1.7:70", "[fd00::7]:70"},
		localAddrs([]string{"192.168.1.7", "fd00::7", "8.8.8.8", "127.0.0.1", "10.0.0.1"}, 70), "private ones, of the first four")
	require.Empty(t, localAddrs([]string{"169.254.169.254", "224.0.0.1", "0.0.0.0", "host"}, 70))
}

func TestSitesOf(t *testing.T) {
	member := func(site string, fromNodes, fromPeers, fromSite int64) api.SwarmMember {
		return api.SwarmMember{Region: "eu", Site: site, FromSite: fromSite, Transfer: api.Transfer{
			Done: fromNodes + fromPeers, Total: 100, FromNodes: fromNodes, FromPeers: fromPeers,
		}}
	}
	sites := sitesOf([]api.SwarmMember{
		{Node: true, Region: "eu"},
		member("berlin", 60, 40, 40), member("berlin", 45, 55, 50),
		member("kiosk", 100, 0, 0), member("kiosk", 100, 0, 0),
	})
	require.Len(t, sites, 2)
	require.Equal(t, api.SwarmSite{Region: "eu", Site: "berlin", Agents: 2, Complete: 2, Down: 110, DownCopies: 1.1}, sites[0])
	require.InDelta(t, 2, sites[1].DownCopies, 0.001)
	const apart = "cannot reach the others"
	require.Contains(t, sites[1].Warning, "2 of its 2 machines "+apart)

	wary := member("kiosk", 100, 0, 0)
	wary.Banned = []string{"till-1"}
	warning := sitesOf([]api.SwarmMember{member("kiosk", 100, 0, 0), wary})[0].Warning
	require.Contains(t, warning, "corrupt data from till-1, and avoid")
	require.NotContains(t, warning, apart)
	require.Contains(t, sitesOf([]api.SwarmMember{wary, wary, wary, wary})[0].Warning, "4 of its 4 machines cannot reach", "one ban does not explain that")
}

func TestSaturation(t *testing.T) {
	const limit = 8_000_000 // a megabyte a second
	var s saturation
	at := func(seconds int64) time.Time { return time.Unix(1e9+seconds, 0) }
	require.False(t, s.observe(50e6, limit, at(0)))
	require.False(t, s.observe(55e6, limit, at(10)))
	require.True(t, s.observe(65e6, limit, at(20)))
	require.True(t, s.observe(66e6, limit, at(30)), "sites help now")
	require.False(t, s.observe(1e12, api.Unlimited, at(90)))
}
