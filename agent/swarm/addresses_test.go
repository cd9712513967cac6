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

func TestVPNAdaptersOfWindows(t *testing.T) {
	const ethernet, virtual = 6, 53
	require.False(t, isVPNAdapter(ethernet, true, "Intel(R) Ethernet Connection I219-LM"))
	require.True(t, isVPNAdapter(virtual, true, "TAP-Windows Adapter V9"))
	for description, vpn := range map[string]bool{
		"ZeroTier Virtual Port": true, "PANGP Virtual Ethernet Adapter": true, "TeamViewer VPN Adapter": true,
		"Hyper-V Virtual Ethernet Adapter #2": false, "Microsoft Network Adapter Multiplexor Driver": false,
	} {
		require.Equal(t, vpn, isVPNAdapter(ethernet, false, description), description)
	}
}
