package lan

import (
	"testing"

	"github.com/stretchr/testify/require"
)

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
