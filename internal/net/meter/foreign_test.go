package meter

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestForeignDownloadsCountOnlyBeyondTheLink(t *testing.T) {
	m := New(nil, func(a net.Addr) bool { return a.String() == "192.168.1.5:0" })
	m.SetNetworks([]netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")})
	local := netip.MustParseAddr("10.1.0.7")
	m.CountForeign(Packages, local, netip.MustParseAddr("192.168.1.5"), 1e6)
	m.CountForeign(Packages, local, netip.MustParseAddr("10.1.2.3"), 1e6)
	require.Zero(t, m.Read().Bytes[Packages][Down])

	m.CountForeign(Packages, local, netip.MustParseAddr("192.0.2.1"), 1e6)
	m.CountForeign(Packages, local, netip.Addr{}, 1e6)
	require.InEpsilon(t, 2e6*1500/1448, m.Read().Bytes[Packages][Down], 0.001)
}
