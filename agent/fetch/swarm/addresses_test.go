package swarm

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestOwnAddresses(t *testing.T) {
	var a addresses
	require.Equal(t, []string{"127.0.0.1"}, a.get(t.Context(), net.IPv4(127, 0, 0, 1), nil), "it listens there only")
	for _, addr := range a.get(t.Context(), net.IPv6unspecified, []api.NodeAddr{{Addr: "127.0.0.1:1"}}) {
		require.False(t, net.ParseIP(addr).IsLoopback())
	}
}

func TestAddressesThatEveryMachineHasAreLeftOut(t *testing.T) {
	peers := []api.SwarmPeer{{Local: []string{"172.17.0.1:7", "192.168.1.9:7", "?"}}}
	withoutOwn(peers, []string{"192.168.1.8", "172.17.0.1"})
	require.Equal(t, []string{"192.168.1.9:7"}, peers[0].Local)
}
