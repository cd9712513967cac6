package swarm

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestWhoIsANeighbour(t *testing.T) {
	var n site
	now, far := time.Now(), api.SwarmPeer{ID: "b", Addr: "203.0.113.9:7"}
	listed := api.SwarmPeer{ID: "a", Addr: "203.0.113.5:7", SameSite: true}
	n.see([]api.SwarmPeer{{ID: "n1", Node: true, SameSite: true}, far, listed}, now)
	lan := []api.SwarmPeer{{ID: "a", Addr: "10.0.0.2:7", SameSite: true}, {ID: "b", Addr: "10.0.0.3:7", SameSite: true}}
	listed.Local = []string{"10.0.0.2:7"}
	require.Equal(t, []api.SwarmPeer{listed, lan[1]}, n.with(lan))
	require.True(t, markLAN([]api.SwarmPeer{far}, lan, false)[0].SameSite, "it may call the node by IPv6")

	n.labelled = true
	require.Equal(t, []api.SwarmPeer{listed}, n.with(lan), "the network spans two sites")
	require.False(t, markLAN([]api.SwarmPeer{far}, lan, true)[0].SameSite)

	n.see([]api.SwarmPeer{far}, now.Add(neighbourTTL+time.Second))
	require.Empty(t, n.with(nil))
}
