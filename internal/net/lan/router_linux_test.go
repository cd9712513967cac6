package lan

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRouterBeneathAVPN(t *testing.T) {
	const (
		vpn = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n" +
			"tun0\t00000000\t0100080A\t0003\t0\t0\t50\t00000000\t0\t0\t0\n"
		lte  = "wwan0\t00000000\t00000000\t0001\t0\t0\t700\t00000000\t0\t0\t0\n"
		wifi = "wlan0\t0001A8C0\t00000000\t0001\t0\t0\t600\t00FFFFFF\t0\t0\t0\nwlan0\t00000000\t0101A8C0\t0003\t0\t0\t600\t00000000\t0\t0\t0\n"
	)
	kinds := func(device string) kind { return map[string]kind{"tun0": tunnel, "wwan0": modem}[device] }
	behind := func(flags, hardware string) Router {
		return routerIn(vpn+lte+wifi, "192.168.1.1      0x1         "+flags+"         "+hardware+"     *        wlan0\n", kinds)
	}
	shop := behind("0x2", "3c:a6:2f:01:02:03")
	require.NotEmpty(t, shop.Name("a"))
	require.Equal(t, shop.Name("a"), Router{Addr: netip.MustParseAddr("192.168.2.1"), Hardware: shop.Hardware}.Name("b"), "a second VLAN")
	virtual := behind("0x2", "00:00:5e:00:01:01")
	require.NotEqual(t, virtual.Name("a"), Router{Addr: netip.MustParseAddr("192.168.2.1"), Hardware: virtual.Hardware}.Name("b"), "another shop with VRRP")
	require.Empty(t, behind("0x0", "00:00:00:00:00:00").Name("a"))
	require.Empty(t, routerIn(vpn, "", kinds).Name("a"))
	alone := routerIn(vpn+lte, "", kinds)
	require.True(t, shop.HasSpare)
	require.False(t, alone.HasSpare, "a VPN is no link")
	require.NotEqual(t, alone.Name("a"), alone.Name("b"))
}

func TestVPNOverPPPIsNoModem(t *testing.T) {
	const (
		overPPP = "ppp0\t00000000\t00000000\t0001\t0\t0\t50\t00000000\t0\t0\t0\nppp0\t0100000A\t00000000\t0005\t0\t0\t50\tFFFFFFFF\t0\t0\t0\n"
		server  = "eth0\t077100CB\t0101A8C0\t0007\t0\t0\t100\tFFFFFFFF\t0\t0\t0\n"
		cable   = "eth0\t00000000\t0101A8C0\t0003\t0\t0\t100\t00000000\t0\t0\t0\n"
	)
	router := func(routes string) Router {
		return routerIn(routes, "192.168.1.1 0x1 0x2 3c:a6:2f:01:02:03 * eth0\n", func(device string) kind { return map[string]kind{"ppp0": ppp}[device] })
	}
	require.Equal(t, router(cable), router(overPPP+cable+server))
	require.Equal(t, router(cable), router(overPPP+server), "the VPN has replaced the default route")
	require.True(t, router(overPPP+cable).None, "a modem that is preferred to the cable")
}
