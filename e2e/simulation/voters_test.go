package simulation

import (
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/cluster/identity"
	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

// The three servers and a till are in four sites, and are clones with one machine ID.
func TestServersOfVotersRebootInTurn(t *testing.T) {
	tier.CI(t, "simulates three voters for half an hour")
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		f.AddNode(false)
		third := f.AddNode(false)
		f.Set("", api.SettingHealthPending, "2m")
		var servers []*simtest.Machine
		for _, n := range f.Nodes {
			n.Config.Machine = identity.MachineID() // from its next start
			m := f.NewMachine("server-"+n.Config.ID, "site-"+n.Config.ID)
			ip, _, _ := net.SplitHostPort(n.Config.MeshListen)
			m.Host = f.Net.Host(ip)
			m.SetUp(nil)
			servers = append(servers, m)
		}
		till := f.NewMachine("till", "shop")
		till.SetUp(nil)

		third.Stop()
		_, output, ok := f.Type("rollout", "create", "--kind", "reboot", "--to", "all", "--wave", "100%", "--rollout-id", "boot", "--yes")
		require.True(f.T, ok, output)
		time.Sleep(10 * time.Minute)
		require.Len(f.T, till.Record().Reboots, 1)
		require.Len(f.T, servers[2].Record().Reboots, 1, "the cluster loses nothing with the server of the dead node")
		require.Empty(f.T, servers[0].Record().Reboots)
		require.Empty(f.T, servers[1].Record().Reboots)
		_, output, _ = f.Type("rollout", "show", "boot")
		require.Contains(f.T, output, "redflag nodes remove n3")
		var events api.EventList
		f.Node.Do(http.MethodGet, "/v1/events", nil, &events)
		require.True(f.T, slices.ContainsFunc(events.Items, func(e api.FleetEvent) bool { return e.Kind == api.EventRolloutWaiting }), "%+v", events)

		// A node stops with its server, and is back long after the agent, when the server's turn has ended.
		const slowStart = 3 * time.Minute
		for end := time.Now().Add(15 * time.Minute); time.Now().Before(end); time.Sleep(time.Second) {
			down := 0
			for i, n := range f.Nodes {
				if servers[i].Record().Off.Touch(time.Now().Add(-slowStart), time.Now()) {
					n.Stop()
					down++
				} else {
					n.Start()
				}
			}
			require.LessOrEqual(f.T, down, 1)
		}
		var rollout api.Rollout
		f.Node.Do(http.MethodGet, "/v1/rollouts/boot", nil, &rollout)
		require.Equal(f.T, len(f.Machines), rollout.Counts[api.StateSucceeded])
		var nodes []api.Node
		f.Node.Do(http.MethodGet, "/v1/nodes", nil, &nodes)
		for _, n := range nodes {
			require.Equal(f.T, identity.MachineID(), n.Machine, n.ID)
		}
	})
}
